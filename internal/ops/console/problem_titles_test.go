package console

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
)

func TestEveryProblemHasATitle(t *testing.T) {
	for _, name := range health.Names() {
		if problemTitles[name] == "" {
			t.Errorf("%s is missing from problemTitles", name)
		}
	}
}
