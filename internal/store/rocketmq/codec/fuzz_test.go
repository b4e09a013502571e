package codec

import (
	"bytes"
	"errors"
	"testing"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Every message that MQTT allows survives a round trip unchanged, and never produces a property
// that a broker acts on.
func FuzzMessages(f *testing.F) {
	m := fullMessage()
	f.Add(m.Topic, m.Payload, m.QoS, m.Retain, m.Origin, m.Expires, m.Forward)
	f.Add("\x01DELAY\x013\x02", []byte(emptyBody), byte(0), false, uint64(0), int64(-1), []byte(nil))
	f.Add("t", []byte(nil), byte(2), true, uint64(1), int64(0), []byte("\x26\x00\x05DELAY\x00\x02\x01\x02\x03\x00\x00\x09\x00\x01\xFF"))
	f.Fuzz(func(t *testing.T, name string, payload []byte, qos byte, retain bool, origin uint64, expires int64, forward []byte) {
		if !topic.ValidName(name) || !utf8.ValidString(name) {
			return
		}
		m := &store.Message{
			Topic: name, Payload: payload, QoS: qos % 3, Retain: retain, Origin: origin, Expires: expires, Forward: forward,
		}
		var e Encoder
		out, err := e.Encode(m, testNode, []byte(testKey))
		var p mqtt.Properties
		bad := p.Decode(forward)
		if errors.Is(err, store.ErrTooLarge) {
			return
		}
		if (err == nil) != (bad == nil) {
			t.Fatalf("encode: %v; Forward: %v", err, bad)
		}
		if err != nil {
			return
		}
		checkKnownProperties(t, out.Props)
		m.Forward = p.Append(nil)
		roundTrip(t, &e, NewDecoder(), m)
	})
}

// checkKnownProperties fails the test if props has a repeated property or one that encode.go does
// not document.
func checkKnownProperties(t *testing.T, props []byte) {
	t.Helper()
	seen := map[string]bool{}
	for name, value, rest, ok := message.Next(props); ok; name, value, rest, ok = message.Next(rest) {
		n := string(name)
		var f fields
		if (n != propTags && n != propRetries && f.field(name) == nil && !bytes.HasPrefix(name, []byte(filterablePrefix))) || seen[n] {
			t.Fatalf("property %q: %q", name, value)
		}
		seen[n] = true
	}
}

// Decoding an arbitrary stored message yields either a deliverable record or an error.
func FuzzRecords(f *testing.F) {
	var e Encoder
	out, err := e.Encode(fullMessage(), testNode, []byte(testKey))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(bytes.Clone(AppendResentAfter(out.Props, ResentAfter{Offset: 1, Since: 2})), []byte("x"), int32(0))
	f.Add([]byte(`userProperty`+"\x01"+`[{"key":"\ud83d\ude80","value":"\n"} , {}]`+"\x02"), []byte("x"), int32(message.Compressed))
	f.Add([]byte(`extData`+"\x01"+`{"mqttRealTopic":"a"}`), []byte("\x28\xb5\x2f\xfd"), int32(message.Compressed|2<<8))
	f.Add([]byte("originMqttTopicBase64\x01=\x02contentTypeBase64\x01=\x02correlationDataBase64\x01AA=\x02"),
		[]byte("x"), int32(message.InnerBatch))
	f.Add([]byte("own\x01a\nb\x02TAGS\x01t\x02\xE9\x011\x02"), []byte("x"), int32(0))
	f.Fuzz(func(t *testing.T, props, body []byte, flags int32) {
		m := storedMessage(body, string(props[:min(len(props), message.MaxProperties)]))
		m.SysFlag = message.SysFlag(flags)
		before := bytes.Clone(m.Properties)
		got, err := NewDecoder().Decode(m)
		if !bytes.Equal(m.Properties, before) {
			t.Fatal("Decode modified the message")
		}
		if err != nil {
			return
		}
		if !validTopic([]byte(got.Record.Topic)) || got.Record.QoS > 2 {
			t.Fatalf("%+v", got.Record)
		}
		var p mqtt.Properties
		if err := p.Decode(got.Record.Forward); err != nil {
			t.Fatalf("properties %q: %v", got.Record.Forward, err)
		}
	})
}
