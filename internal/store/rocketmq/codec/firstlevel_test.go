package codec

import (
	"strings"
	"testing"
)

func TestLegalTopic(t *testing.T) {
	for name, want := range map[string]bool{
		"t1": true, "a-b_C9": true, "-": true, "MQTT_DEFAULT": true, "mqtt": true, strings.Repeat("x", 127): true,
		"RMQ": true, "rmq_sy": true, "TBW1020": true, "REPLY_TOPIC": true, "tbw102": true,
		"": false, strings.Repeat("x", 128): false, "a b": false, "a.b": false, "a,b": false, "a/b": false,
		"caf\u00e9": false, "a\x00": false,
		"%RETRY%g": false, "%DLQ%g": false, "%LMQ%t": false, "a|b": false, "$SYS": false, "+": false, "#": false,
		// Examples of the names that topic.Reserved covers.
		"TBW102": false, "MQTT_SYS_TOPIC": false,
	} {
		if got := LegalTopic(name); got != want {
			t.Errorf("%q: %t, want %t", name, got, want)
		}
	}
}

func TestFirstLevel(t *testing.T) {
	for topic, want := range map[string]string{
		"t1": "t1", "t1/": "t1", "t1/a/b": "t1", "/t1/a": "t1", "/t1": "t1", "/t1/": "t1",
		"": "", "/": "", "//": "", "//x": "", "///x": "", "/ /x": " ", "\u2605/x": "\u2605",
	} {
		if got := FirstLevel(topic); got != want {
			t.Errorf("%q: %q, want %q", topic, got, want)
		}
	}
}

func TestFirstLevelOfFilter(t *testing.T) {
	for filter, want := range map[string]string{
		"t1": "t1", "t1/#": "t1", "t1/+/x": "t1", "/t1/#": "t1", "//#": "", "//+": "", "/": "", "a+": "a+",
		"#": "all", "+": "all", "+/x": "all", "+/#": "all", "/#": "all", "/+": "all", "/+/x": "all",
	} {
		first, all := FirstLevelOfFilter(filter)
		if all {
			if first != "" {
				t.Errorf("%q: all is true, but first is %q", filter, first)
			}
			first = "all"
		}
		if first != want {
			t.Errorf("%q: %q, want %q", filter, first, want)
		}
	}
}

func TestLegalPercentTopic(t *testing.T) {
	for name, want := range map[string]bool{
		"shop": true, "inst1%shop": true, "a%b%c": true, "100%": true,
		"%": false, "%RETRY%group": false, "%DLQ%group": false, "%LMQ%t": false, "%SYS%x": false, "%RETRY%inst1%group": false,
		"inst1%%RETRY%group": false, "inst1%TBW102": false, "inst1%rmq_sys_x": false, "MQTT_SYS_%x": false, "a|b": false,
	} {
		if got := LegalPercentTopic(name); got != want {
			t.Errorf("%q: got %t, want %t", name, got, want)
		}
	}
}
