package setup

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// homeAutomationRules returns the ACL file of init with the lines that the guide appends to it.
func homeAutomationRules(t *testing.T) *acl.Rules {
	t.Helper()
	guide, err := os.ReadFile("../../docs/guides/home-automation.md")
	testutil.Must(t, err)

	text := fmt.Appendf(nil, aclTemplate, "app")
	for _, match := range regexp.MustCompile(`(?s)/acl <<'END'\n(.*?)END\n`).FindAllSubmatch(guide, -1) {
		text = append(text, match[1]...)
	}
	rules, err := acl.Parse(ACLFile, text)
	testutil.Must(t, err)
	if warnings := rules.Warnings(); len(warnings) > 0 {
		t.Errorf("the ACL file has warnings: %q", warnings)
	}
	return rules
}

// These are the topics that each program uses with the settings of the guide, according to its
// source code.
func TestHomeAutomationGuideAllowsThePrograms(t *testing.T) {
	rules := homeAutomationRules(t)
	for user, uses := range map[string]struct {
		will            string
		topics, filters []string
	}{
		"homeassistant": {
			will: "homeassistant/status",
			topics: []string{
				"cmnd/plug-1/Power1", "cmnd/plug-1/STATE", "cmnd/tasmotas/POWER",
				"zigbee2mqtt/lamp/set", "zigbee2mqtt/bridge/request/permit_join",
				// Deleting a device clears its retained discovery messages.
				"homeassistant/light/0x00158d0001/light/config", "tasmota/discovery/A4CF12B3C4D5/config",
			},
			filters: []string{
				"homeassistant/+/+/config", "homeassistant/+/+/+/config", "tasmota/discovery/#",
				"tele/plug-1/LWT", "tele/plug-1/STATE", "tele/plug-1/SENSOR", "stat/plug-1/RESULT", "stat/plug-1/STATUS11",
				"zigbee2mqtt/bridge/state", "zigbee2mqtt/lamp", "zigbee2mqtt/lamp/availability",
			},
		},
		"zigbee2mqtt": {
			will:    "zigbee2mqtt/bridge/state",
			topics:  []string{"zigbee2mqtt/bridge/devices", "zigbee2mqtt/lamp", "homeassistant/light/0x00158d0001/light/config"},
			filters: []string{"zigbee2mqtt/#", "homeassistant/status", "homeassistant/#"},
		},
		"plug-1": {
			will: "tele/plug-1/LWT",
			topics: []string{
				"tele/plug-1/INFO1", "tele/plug-1/STATE", "stat/plug-1/RESULT", "stat/plug-1/POWER", "stat/plug-1_fb/RESULT",
				"tasmota/discovery/A4CF12B3C4D5/config", "tasmota/discovery/A4CF12B3C4D5/sensors",
				// Tasmota sends itself an empty command whenever it connects.
				"cmnd/plug-1/POWER",
			},
			filters: []string{"cmnd/plug-1/#", "cmnd/tasmotas/#", "cmnd/plug-1_fb/#"},
		},
	} {
		p := rules.For("any-id", user, nil)
		for _, name := range append(uses.topics, uses.will) {
			if !p.MayPublish(name).Allowed {
				t.Errorf("%s may not publish to %s", user, name)
			}
		}
		for _, filter := range uses.filters {
			if d, only := p.MaySubscribe(filter); !d.Allowed || only != nil {
				t.Errorf("%s may not read all of %s", user, filter)
			}
		}
	}
}

func TestHomeAutomationGuideSeparatesTheUsers(t *testing.T) {
	rules := homeAutomationRules(t)
	for user, denied := range map[string]struct{ write, read string }{
		"plug-1": {
			write: "cmnd/plug-2/POWER cmnd/plug-2_fb/POWER cmnd/tasmotas/POWER stat/plug-2/POWER tele/plug-2/LWT " +
				"tasmota/discovery/A4CF12000002/config zigbee2mqtt/lamp/set homeassistant/status homeassistant/light/a/b/config",
			read: "cmnd/plug-2/POWER cmnd/plug-2_fb/POWER tele/plug-2/STATE zigbee2mqtt/bridge/info",
		},
		"zigbee2mqtt":   {write: "cmnd/plug-1/POWER homeassistant/status", read: "tele/plug-1/STATE"},
		"homeassistant": {write: "devices/pump-7/cmd tele/plug-1/LWT", read: "devices/pump-7/state"},
		// The pattern lines also apply to users that the guide does not mention.
		"pump-7": {write: "cmnd/plug-1/POWER tasmota/discovery/A4CF12B3C4D5/config", read: "cmnd/tasmotas/POWER"},
	} {
		// A client chooses its own ID, so another device's ID must not grant anything.
		p := rules.For("plug-2", user, nil)
		for name := range strings.FieldsSeq(denied.write) {
			if p.MayPublish(name).Allowed {
				t.Errorf("%s may publish to %s", user, name)
			}
		}
		for name := range strings.FieldsSeq(denied.read) {
			if p.MayRead(name).Allowed {
				t.Errorf("%s may read %s", user, name)
			}
		}
	}
}
