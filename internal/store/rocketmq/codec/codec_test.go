package codec

import (
	"bytes"
	"errors"
	"hash/crc32"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	testNode = "5f0c9a3e11d27b84"
	testKey  = "0A000007000118B4AAC2142B7FE80001"
)

// storedMessage returns a message as a broker serves it, including the properties that brokers add.
func storedMessage(body []byte, props string) *message.Message {
	return &message.Message{
		Version: message.V1, QueueOffset: 17, PhysicalOffset: 4711, StoreTimestamp: 1_790_000_000_123, Body: body,
		BodyCRC: crc32.ChecksumIEEE(body) & math.MaxInt32, Topic: []byte("t1"),
		Properties: []byte(props + "CLUSTER\x01DefaultCluster\x02MSG_REGION\x01DefaultRegion\x02TRACE_ON\x01true"),
	}
}

// fullMessage returns a message that uses every field and property.
func fullMessage() *store.Message {
	p := mqtt.Properties{
		HasPayloadFormat: true, PayloadFormat: 1, ContentType: []byte("text/plain"), ResponseTopic: []byte("t1/answers"),
		CorrelationData: []byte{0, 1, 2, 0xFF},
		User: []mqtt.UserProperty{
			{Key: []byte("DELAY"), Value: []byte("3")},
			{Key: []byte("DELAY"), Value: []byte("\x01\x02\"\\\n")},
			{Key: []byte(""), Value: []byte("")},
		},
	}
	return &store.Message{
		Topic: "/t1/a,b%/\u2605", Payload: []byte("hello"), QoS: 1, Retain: true, Origin: 0xDEADBEEF01, Expires: 1_790_000_060_000,
		Forward: p.Append(nil),
	}
}

// The encoded bytes must not change, because other rocketmqtt versions, the Java proxy and
// applications read them from RocketMQ.
func TestEncodeFullMessage(t *testing.T) {
	want := "" +
		"TAGS\x01MQTT_COMMON\x02" + // the Java proxy's tag; consumers filter by it
		"retryTimes\x010\x02" + // the Java proxy's redelivery count
		"qosLevel\x011\x02" +
		"extData\x01{\"qosLevel\":\"1\"}\x02" + // the Java proxy's map of extra data
		"IS_EMPTY_MSG\x01false\x02" +
		"mqttRetain\x011\x02" +
		"UNIQ_KEY\x01" + testKey + "\x02" +
		"mqttNode\x01" + testNode + "\x02" +
		"originMqttTopic\x01/t1/a,b%/\u2605\x02" + // neither normalized nor escaped
		"mqttFrom\x01deadbeef01\x02" +
		"mqttExpires\x011790000060000\x02" +
		"payloadFormatIndicator\x011\x02" +
		"contentType\x01text/plain\x02" +
		"responseTopic\x01t1/answers\x02" +
		"correlationDataBase64\x01AAEC/w==\x02" + // binary, so stored as base64
		// Order and repeated keys are preserved, and DELAY does not become a RocketMQ property.
		"userProperty\x01[{\"key\":\"DELAY\",\"value\":\"3\"}," +
		"{\"key\":\"DELAY\",\"value\":\"\\u0001\\u0002\\\"\\\\\\u000a\"},{\"key\":\"\",\"value\":\"\"}]\x02" +
		"user_DELAY\x013\x02"
	var e Encoder
	out, err := e.Encode(fullMessage(), testNode, []byte(testKey))
	if err != nil {
		t.Fatal(err)
	}
	if string(out.Props) != want {
		t.Errorf("properties:\n got %q\nwant %q", out.Props, want)
	}
	if string(out.Body) != "hello" {
		t.Errorf("body %q", out.Body)
	}
	for _, order := range []string{"DELAY", "INNER_MULTI_DISPATCH", "KEYS", "WAIT"} {
		if v, ok := message.Property(out.Props, order); ok {
			t.Errorf("found a property that the broker acts on: %s %q", order, v)
		}
	}
}

func TestEncodeMinimalMessage(t *testing.T) {
	want := "TAGS\x01MQTT_COMMON\x02retryTimes\x010\x02qosLevel\x010\x02extData\x01{\"qosLevel\":\"0\"}\x02IS_EMPTY_MSG\x01true\x02" +
		"UNIQ_KEY\x01" + testKey + "\x02mqttNode\x01" + testNode + "\x02originMqttTopic\x01t\x02"
	var e Encoder
	out, err := e.Encode(&store.Message{Topic: "t"}, testNode, []byte(testKey))
	if err != nil {
		t.Fatal(err)
	}
	if string(out.Props) != want {
		t.Errorf("properties:\n got %q\nwant %q", out.Props, want)
	}
	if string(out.Body) != "\xE2\x98\x85\r\n\t\xE2\x98\x80" { // U+2605 CR LF TAB U+2600
		t.Errorf("body of an empty payload: %q", out.Body)
	}
}

// A message can carry a tag and a key for RocketMQ consumers to filter and search by. They do not
// change what MQTT clients receive.
func TestTagAndKey(t *testing.T) {
	var e Encoder
	m := &store.Message{Topic: "events/c%2F1", Payload: []byte("{}"), QoS: 1, Tag: "CLIENT_EVENT", Key: "c%2F1"}
	out, err := e.Encode(m, testNode, []byte(testKey))
	if err != nil {
		t.Fatal(err)
	}
	if want := "TAGS\x01CLIENT_EVENT\x02KEYS\x01c%2F1\x02retryTimes\x010\x02"; !strings.HasPrefix(string(out.Props), want) {
		t.Errorf("properties:\n got %q\nwant prefix %q", out.Props, want)
	}
	roundTrip(t, &e, NewDecoder(), m)
	if _, err := e.Encode(&store.Message{Topic: "t", Tag: "a\x02DELAY\x013"}, testNode, []byte(testKey)); err == nil {
		t.Error("a tag was able to inject a broker property")
	}
}

// roundTrip encodes and decodes m, and checks that it is unchanged.
func roundTrip(t *testing.T, e *Encoder, d *Decoder, m *store.Message) Decoded {
	t.Helper()
	out, err := e.Encode(m, testNode, []byte(testKey))
	if err != nil {
		t.Fatalf("%q: %v", m.Topic, err)
	}
	got, err := d.Decode(storedMessage(bytes.Clone(out.Body), string(out.Props)))
	if err != nil {
		t.Fatalf("%q: %v", m.Topic, err)
	}
	checkRecord(t, &got.Record, m)
	if !got.FromNode || string(got.Key) != testKey || got.StoredAt != 1_790_000_000_123 {
		t.Errorf("from node %t, key %q, stored at %d", got.FromNode, got.Key, got.StoredAt)
	}
	return got
}

func checkRecord(t *testing.T, got *store.Record, want *store.Message) {
	t.Helper()
	if got.Topic != want.Topic || !bytes.Equal(got.Payload, want.Payload) || got.QoS != want.QoS || got.Retain != want.Retain ||
		got.Origin != want.Origin || got.Expires != want.Expires {
		t.Errorf("\n got %+v\nwant %+v", got, want)
	}
	if !bytes.Equal(got.Forward, want.Forward) {
		t.Errorf("properties of %q:\n got %q\nwant %q", want.Topic, got.Forward, want.Forward)
	}
}

func TestRoundTrip(t *testing.T) {
	var e Encoder
	d := NewDecoder()
	roundTrip(t, &e, d, fullMessage())
	for _, topic := range []string{
		"t1", "/", "//", "a/b/", "a,b/%LMQ%c", " ", "\x01", "a\x02b", "a\x01DELAY\x013\x02", "\u2605", "\uFFFD\uFFFF", "\U0001F680", "=",
		"%", strings.Repeat("x/", 100), strings.Repeat("long", 5_000),
	} {
		for qos := range byte(3) {
			roundTrip(t, &e, d, &store.Message{Topic: topic, Payload: []byte(emptyBody), QoS: qos})
			roundTrip(t, &e, d, &store.Message{Topic: topic, QoS: qos, Retain: true})
		}
	}
	for _, n := range []int64{1, -1, math.MaxInt64, math.MinInt64} {
		roundTrip(t, &e, d, &store.Message{Topic: "t", Origin: uint64(n), Expires: n})
	}
	for _, text := range [][]byte{
		nil, {}, []byte("="), []byte("\x01"), []byte("AAAA"), []byte("\u0000\u00FF"), {0xFF, 0xFE}, []byte("[]"),
	} {
		p := mqtt.Properties{CorrelationData: text, HasPayloadFormat: len(text)%2 == 0}
		if validString(text) {
			p.ContentType = text
			p.User = []mqtt.UserProperty{{Key: slices.Concat(text, []byte("k")), Value: text}, {Key: text, Value: text}}
			if len(text) > 0 {
				p.ResponseTopic = text
			}
		}
		roundTrip(t, &e, d, &store.Message{Topic: "t", Forward: p.Append(nil)})
	}
}

// User properties keep their relative order. Their position among the other properties is not
// preserved, because MQTT does not define it.
func TestOrderOfProperties(t *testing.T) {
	mixed := []byte{0x26, 0, 1, 'b', 0, 1, '1', 0x01, 1, 0x26, 0, 1, 'a', 0, 1, '2', 0x03, 0, 1, 'c'}
	var e Encoder
	out, err := e.Encode(&store.Message{Topic: "t", Forward: mixed}, testNode, []byte(testKey))
	if err != nil {
		t.Fatal(err)
	}
	got, err := NewDecoder().Decode(storedMessage(out.Body, string(out.Props)))
	if err != nil {
		t.Fatal(err)
	}
	want := []byte{0x01, 1, 0x03, 0, 1, 'c', 0x26, 0, 1, 'b', 0, 1, '1', 0x26, 0, 1, 'a', 0, 1, '2'}
	if !bytes.Equal(got.Record.Forward, want) {
		t.Errorf("got %q, want %q", got.Record.Forward, want)
	}
}

func TestLimitOfProperties(t *testing.T) {
	var e Encoder
	minimal, err := e.Encode(&store.Message{Topic: "t"}, testNode, []byte(testKey))
	if err != nil {
		t.Fatal(err)
	}
	rest := MaxProperties - len(minimal.Props) + 1
	for _, over := range []int{-1, 0, 1} {
		out, err := e.Encode(&store.Message{Topic: strings.Repeat("x", rest+over)}, testNode, []byte(testKey))
		if over > 0 {
			if !errors.Is(err, store.ErrTooLarge) {
				t.Errorf("%d bytes: %v, want ErrTooLarge", MaxProperties+over, err)
			}
			continue
		}
		if err != nil || len(out.Props) != MaxProperties+over {
			t.Errorf("%d bytes: %d, %v", MaxProperties+over, len(out.Props), err)
		}
		resent := AppendResentAfter(out.Props, ResentAfter{Offset: math.MinInt64, Since: math.MinInt64})
		// Leave space for the properties that brokers add.
		if len(resent) > message.MaxProperties-500 {
			t.Errorf("%d bytes with mqttAfter", len(resent))
		}
	}
	// This is too large only after base64 encoding.
	p := mqtt.Properties{CorrelationData: bytes.Repeat([]byte{0xFF}, 24_000)}
	many := mqtt.Properties{User: make([]mqtt.UserProperty, 1_400)}
	for name, m := range map[string]*store.Message{
		"correlation data": {Topic: "t", Forward: p.Append(nil)},
		"properties":       {Topic: "t", Forward: many.Append(nil)},
		"all":              {Topic: strings.Repeat("x", 65_535), Forward: make([]byte, 1<<20)},
	} {
		if _, err := e.Encode(m, testNode, []byte(testKey)); !errors.Is(err, store.ErrTooLarge) {
			t.Errorf("%s: %v, want ErrTooLarge", name, err)
		}
	}
	if _, err := e.Encode(&store.Message{Topic: "t", Forward: []byte{99}}, testNode, []byte(testKey)); err == nil ||
		errors.Is(err, store.ErrTooLarge) {
		t.Errorf("malformed Forward: %v", err)
	}
	roundTrip(t, &e, NewDecoder(), fullMessage()) // The encoder must still work after an error.
}

func TestResentAfter(t *testing.T) {
	var e Encoder
	d := NewDecoder()
	for _, after := range []ResentAfter{{}, {Offset: 12345, Since: 1_790_000_000_000}, {Offset: -1, Since: math.MaxInt64}} {
		out, err := e.Encode(fullMessage(), testNode, []byte(testKey))
		if err != nil {
			t.Fatal(err)
		}
		before := string(out.Props)
		got, err := d.Decode(storedMessage([]byte("hello"), string(AppendResentAfter(out.Props, after))))
		if err != nil || !got.Resent || got.After != after {
			t.Errorf("%+v: %t %+v, %v", after, got.Resent, got.After, err)
		}
		if string(out.Props) != before {
			t.Error("the encoded properties changed")
		}
	}
	for _, bad := range []string{"1", "1,", ",1", "1,2,3", "a,b", "1 ,2"} {
		got, err := d.Decode(storedMessage(nil, "mqttAfter\x01"+bad+"\x02"))
		if err != nil || got.Resent || got.After != (ResentAfter{}) {
			t.Errorf("%q: %t %+v, %v", bad, got.Resent, got.After, err)
		}
	}
}
