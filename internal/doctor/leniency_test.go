package doctor

import (
	"strings"
	"testing"
)

func TestExamineLeniency(t *testing.T) {
	if f := ExamineLeniency(configWithFreePorts(t)); f.Level != Doubtful || !strings.Contains(f.Hint, "lenientMqtt=true") {
		t.Errorf("without the key: %+v", f)
	}
	if f := ExamineLeniency(configWithFreePorts(t, "lenientMqtt=true")); f.Level != Fine || f.Hint != "" {
		t.Errorf("with the key: %+v", f)
	}
}
