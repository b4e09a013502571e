package codec

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func tagAndKeys(t *testing.T, e *Encoder, m *store.Message) (tag, keys string) {
	t.Helper()
	out, err := e.Encode(m, testNode, []byte(testKey))
	testutil.Must(t, err)
	rawTag, _ := message.Property(out.Props, propTags)
	rawKeys, _ := message.Property(out.Props, propKeys)
	return string(rawTag), string(rawKeys)
}

func TestTagRules(t *testing.T) {
	var e Encoder
	for _, text := range []string{"f/+/alarm tag=ALARM", "f/# tag=${3} key=by-${clientid} key=${1}.${2}", "k/# key=${2}"} {
		rule, ok := store.ParseTagRule(text)
		if !ok {
			t.Fatalf("%q was refused", text)
		}
		e.TagRules = append(e.TagRules, rule)
	}
	longest := strings.Repeat("x", store.MaxLabel)
	for _, c := range []struct{ topic, client, tag, keys string }{
		{"f/7/alarm", "pump", "ALARM", ""},
		{"f/7/温度/x", "pump", "温度", "by-pump f.7"},
		{"f/7/temp", "", "temp", "f.7"},
		{"f", "pump", "MQTT_COMMON", "by-pump"},
		{"f/%20/a||*", "a by-b\x02DELAY\x013", "a%7C%7C%2A", "by-a%20by-b%02DELAY%013 f.%2520"},
		{"f/7/" + longest, longest, longest, "f.7"},
		{"f//x" + longest, "", "MQTT_COMMON", ""},
		{"k/7", "pump", "MQTT_COMMON", "7"},
		{"other/7", "pump", "MQTT_COMMON", ""},
	} {
		tag, keys := tagAndKeys(t, &e, &store.Message{Topic: c.topic, Publisher: store.NewPublisher(c.client, "")})
		if tag != c.tag || keys != c.keys {
			t.Errorf("%q by %q: got %q and %q, want %q and %q", c.topic, c.client, tag, keys, c.tag, c.keys)
		}
	}
	if tag, keys := tagAndKeys(t, &e, &store.Message{Topic: "f/7/temp", Tag: "OWN", Key: "own"}); tag != "OWN" || keys != "own" {
		t.Errorf("a message with its own tag got %q and %q", tag, keys)
	}
	m, key := &store.Message{Topic: "f/7/temp", Publisher: store.NewPublisher("pump", "")}, []byte(testKey)
	if n := testing.AllocsPerRun(100, func() { _, _ = e.Encode(m, testNode, key) }); n > 0 {
		t.Errorf("%v allocations per message", n)
	}
}

// Whatever its names are, a client cannot add a key or an operator of tag expressions.
func FuzzTagRule(f *testing.F) {
	f.Add("# tag=${2} key=${clientid}", "a/b || c", "d e\x02")
	f.Fuzz(func(t *testing.T, text, name, client string) {
		rule, ok := store.ParseTagRule(text)
		if !ok || len(name) > 1000 || !utf8.ValidString(name) || !utf8.ValidString(client) {
			return
		}
		m := &store.Message{Topic: name, Publisher: store.NewPublisher(client, "")}
		tag, keys := tagAndKeys(t, &Encoder{TagRules: []store.TagRule{rule}}, m)
		if tag == "" || strings.ContainsAny(tag, " |*") || (keys != "" && strings.Count(keys, " ") >= len(rule.Keys)) {
			t.Errorf("got the tag %q and the keys %q", tag, keys)
		}
	})
}
