package mosquitto

import (
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Whatever a hint of a bridge names is a directive or a flag that sets the key in question.
func TestHintsOfABridgeCanBeFollowed(t *testing.T) {
	got, err := translateLines(bridged, Flags{})
	testutil.Must(t, err)
	cfg, _, err := config.Load(config.Options{Base: got.Settings})
	testutil.Must(t, err)
	spelling := cfg.Bridges["b"].Spelling
	if line := spelling.Of("notifications=local"); line != "notifications_local_only true" {
		t.Errorf("got %q", line)
	}

	for setting, line := range spelling {
		key, value, _ := strings.Cut("bridge.b."+setting, "=")
		if flag, isFlag := strings.CutPrefix(line, "--set "); isFlag {
			if flag != key || config.Declaration(key) == nil {
				t.Errorf("%s is spelled %q", setting, line)
			}
			continue
		}
		if value == "" {
			line += " 7"
		}
		got, err := translateLines(bridged+line, Flags{})
		if err != nil || !strings.Contains(got.Properties(""), "\n"+key+"="+value) {
			t.Errorf("%q does not set %s: %v", line, setting, err)
		}
	}
}
