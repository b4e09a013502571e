package setup

import (
	"strings"
	"testing"
)

// These are the topics that ESPHome 2026.12 uses with the settings of the guide, according to its
// source code, and the topics through which Home Assistant talks to such a device.
func TestHomeAutomationGuideAllowsESPHome(t *testing.T) {
	rules := homeAutomationRules(t)
	for user, uses := range map[string]struct{ topics, filters, denied string }{
		"garage": {
			topics: "esphome/garage/status esphome/garage/debug esphome/garage/switch/door/state " +
				"esphome/discover/garage homeassistant/switch/garage/door/config",
			filters: "esphome/garage/switch/door/command esphome/discover esphome/ping/garage esphome/logs/garage",
			denied:  "esphome/porch/switch/lamp/command esphome/discover/porch homeassistant/switch/porch/lamp/config",
		},
		"homeassistant": {
			topics:  "esphome/garage/switch/door/command",
			filters: "esphome/discover/# esphome/garage/status esphome/garage/switch/door/state",
		},
	} {
		p := rules.For("garage-a4cf12b3c4d5", user, nil)
		for name := range strings.FieldsSeq(uses.topics) {
			if !p.MayPublish(name).Allowed {
				t.Errorf("%s may not publish to %s", user, name)
			}
		}
		for filter := range strings.FieldsSeq(uses.filters) {
			if d, only := p.MaySubscribe(filter); !d.Allowed || only != nil {
				t.Errorf("%s may not read all of %s", user, filter)
			}
		}
		for name := range strings.FieldsSeq(uses.denied) {
			if p.MayPublish(name).Allowed || p.MayRead(name).Allowed {
				t.Errorf("%s may use %s", user, name)
			}
		}
	}
}
