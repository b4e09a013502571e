package codec

import (
	"bytes"
	"compress/zlib"
	"encoding/base64"
	"errors"
	"strings"
	"testing"
	"unsafe"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func TestTopicOfForeignMessages(t *testing.T) {
	const real = `extData` + "\x01" + `{"qosLevel":"0", "mqttRealTopic" : "real\/x"}` + "\x02"
	d := NewDecoder()
	for props, want := range map[string]string{
		"":                            "t1",
		"originMqttTopic\x01t1/a\x02": "t1/a",
		// The last value wins.
		"originMqttTopic\x01t1/a\x02originMqttTopic\x01t1/b\x02":                      "t1/b",
		"originMqttTopic\x01t1/a\x02mqttTopic\x01other\x02" + real:                    "other",
		"originMqttTopic\x01t1/a\x02" + real:                                          "real/x",
		"originMqttTopic\x01t1/a\x02extData\x01{\"mqttRealTopic\":1}\x02":             "t1/a",
		"originMqttTopic\x01t1/a\x02extData\x01{\"mqttRealTopic\":\"x\"\x02":          "t1/a",
		"originMqttTopic\x01t1/a\x02extData\x01{\"mqttRealTopic\":\"x\"} y\x02":       "t1/a",
		"originMqttTopic\x01t1/a\x02extData\x01[\"mqttRealTopic\"]\x02":               "t1/a",
		"originMqttTopic\x01t1/a\x02originMqttTopicBase64\x01AWI=\x02":                "\x01b",
		"originMqttTopicBase64\x01no base64\x02":                                      "t1",
		"originMqttTopic\x01t1/+\x02":                                                 "t1",
		"originMqttTopic\x01t1/#\x02":                                                 "t1",
		"originMqttTopic\x01\xFF\x02":                                                 "t1",
		"originMqttTopic\x01a\x00\x02":                                                "t1",
		"mqttTopic\x01#\x02originMqttTopic\x01t1/a\x02":                               "t1",
		"extData\x01{\"mqttRealTopic\":\"\\uD83D\\uDE80\\u00e9\\b\\f\\n\\r\\t\"}\x02": "\U0001F680\u00e9\b\f\n\r\t",

		"INNER_MULTI_DISPATCH\x01%LMQ%t1%r1%\x02":                       "t1/r1",
		"INNER_MULTI_DISPATCH\x01%LMQ%t1\x02":                           "t1",
		"INNER_MULTI_DISPATCH\x01%LMQ%%t1%r1%\x02":                      "/t1/r1",
		"INNER_MULTI_DISPATCH\x01%LMQ%t1%r1%,%LMQ%t1%+%,%LMQ%t1%#%\x02": "t1/r1",
		// The last name wins, as in Java.
		"INNER_MULTI_DISPATCH\x01%LMQ%t1%+%,%LMQ%t1%a%,%LMQ%t1%b%\x02":              "t1/b",
		"INNER_MULTI_DISPATCH\x01%LMQ%t1%+%\x02":                                    "t1",
		"INNER_MULTI_DISPATCH\x01%LMQ%%p2p%c%\x02":                                  "/p2p/c/",
		"INNER_MULTI_DISPATCH\x01%LMQ%%p2p%c%\x02originMqttTopic\x01t1/p2p/c/x\x02": "t1/p2p/c/x",
		"INNER_MULTI_DISPATCH\x01%LMQ%t1%r1%\x02originMqttTopic\x01t1/a\x02" + real: "real/x",
		"INNER_MULTI_DISPATCH\x01,\x02":                                             "t1",
		// The list has an ordinary LMQ in addition to the retry LMQ.
		"INNER_MULTI_DISPATCH\x01%LMQ%%retry%c%,%LMQ%t1%r1%\x02": "t1/r1",
		"INNER_MULTI_DISPATCH\x01%\x02":                          "/",
	} {
		got, err := d.Decode(storedMessage([]byte("x"), props))
		if err != nil || got.Record.Topic != want || got.FromNode {
			t.Errorf("%q: %q, from node %t, %v; want %q", props, got.Record.Topic, got.FromNode, err, want)
		}
	}
	m := storedMessage(nil, "")
	m.Topic = nil
	if _, err := d.Decode(m); !errors.Is(err, errNoTopic) {
		t.Errorf("no topic at all: %v", err)
	}
}

func TestDeepTopicIsNotReplaced(t *testing.T) {
	deep := "t1" + strings.Repeat("/x", topic.MaxLevels)
	for name, value := range map[string]string{
		"mqttTopic": deep, "originMqttTopic": deep, "mqttRealTopic": deep, "mqttSecondTopic": deep[2:],
	} {
		if got, err := NewDecoder().Decode(storedMessage([]byte("x"), name+"\x01"+value+"\x02")); !errors.Is(err, topic.ErrTooDeep) {
			t.Errorf("%s: got %q and %v", name, got.Record.Topic, err)
		}
	}

	acknowledged := &store.Message{Topic: deep, Payload: []byte("x")}
	got := roundTrip(t, new(Encoder), NewDecoder(), acknowledged)
	checkRecord(t, &got.Record, acknowledged)
}

// A Java proxy redelivers an unacknowledged message by storing it again for that one client. Decode
// rejects such a message, because all other subscribers already have the original.
func TestJavaProxyRetriesAreRejected(t *testing.T) {
	m := storedMessage([]byte("x"),
		"INNER_MULTI_DISPATCH\x01%LMQ%%retry%c%\x02INNER_MULTI_QUEUE_OFFSET\x010\x02originMqttTopic\x01t1/a\x02retryTimes\x011\x02")
	if got, err := NewDecoder().Decode(m); !errors.Is(err, errRetry) {
		t.Errorf("%q, %v", got.Record.Topic, err)
	}
}

// The properties are those of a real message that a Java proxy stored on RocketMQ 5.1.4.
func TestRecordOfAJavaProxy(t *testing.T) {
	props := "MSG_REGION\x01DefaultRegion\x02INNER_MULTI_DISPATCH\x01%LMQ%t1%+%,%LMQ%t1%a%\x02" +
		"INNER_MULTI_QUEUE_OFFSET\x013,0\x02UNIQ_KEY\x017F00000100002A139A1674F6C9E20000\x02" +
		"CLUSTER\x01DefaultCluster\x02IS_EMPTY_MSG\x01true\x02qosLevel\x012\x02extData\x01{\"qosLevel\":\"2\"}\x02" +
		"originMqttTopic\x01t1/a\x02retryTimes\x010\x02TAGS\x01MQTT_COMMON\x02TRACE_ON\x01true\x02"
	got, err := NewDecoder().Decode(storedMessage([]byte(emptyBody), props))
	r := got.Record
	if err != nil || got.FromNode || r.Topic != "t1/a" || r.QoS != 2 || len(r.Payload) != 0 || r.Retain ||
		r.Origin != 0 || r.Expires != 0 || r.Forward != nil {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestDefaultsForForeignMessages(t *testing.T) {
	d := NewDecoder()
	got, err := d.Decode(storedMessage([]byte("x"), ""))
	r := got.Record
	if err != nil || r.QoS != 1 || r.Retain || r.Origin != 0 || r.Expires != 0 || r.Forward != nil || got.Key != nil {
		t.Errorf("%+v, %v", got, err)
	}
	got, err = d.Decode(storedMessage([]byte("x"), "qosLevel\x017\x02mqttFrom\x01z\x02mqttExpires\x01soon\x02mqttRetain\x01true\x02"))
	if err != nil || got.Record.QoS != 1 || got.Record.Retain || got.Record.Origin != 0 || got.Record.Expires != 0 {
		t.Errorf("%+v, %v", got, err)
	}
	got, err = d.Decode(storedMessage([]byte("x"), "messageExpiryInterval\x0160\x02"))
	if err != nil || got.Record.Expires != got.StoredAt+60_000 {
		t.Errorf("%+v, %v", got, err)
	}
}

// A RocketMQ application may set MQTT 5 properties. A value that MQTT does not allow is dropped
// without affecting the others.
func TestMQTT5PropertiesOfForeignMessages(t *testing.T) {
	d := NewDecoder()
	for props, want := range map[string]mqtt.Properties{
		"payloadFormatIndicator\x012\x02":                             {},
		"contentType\x01\xFF\x02responseTopic\x01a/#\x02":             {},
		"responseTopicBase64\x01=\x02contentTypeBase64\x01=\x02":      {ContentType: []byte{}},
		"correlationDataBase64\x01?\x02contentTypeBase64\x01AA==\x02": {},
		"correlationData\x01abc\x02responseTopic\x01r\x02":            {CorrelationData: []byte("abc"), ResponseTopic: []byte("r")},
		"userProperty\x01[]\x02":                                      {},
		`userProperty` + "\x01" + ` [ { "value" : "2" , "key" : "1" } , { } ] ` + "\x02": {
			User: []mqtt.UserProperty{{Key: []byte("1"), Value: []byte("2")}, {}},
		},
		"userProperty\x01[{\"key\":\"\\u0000\"}]\x02":                        {},
		"userProperty\x01[{\"key\":\"\\ud83d\"}]\x02":                        {},
		"userProperty\x01[{\"key\":\"\\ud83d\\u0041\"}]\x02":                 {},
		"userProperty\x01[{\"key\":\"\xFF\"}]\x02":                           {},
		"userProperty\x01[{\"KEY\":\"a\"}]\x02":                              {},
		"userProperty\x01[{\"key\":\"a\"},]\x02":                             {},
		"userProperty\x01[{\"key\":\"a\"}]]\x02":                             {},
		"userProperty\x01[{\"key\":\"a\"}\x02":                               {},
		"userProperty\x01[{\"key\":\"a\\\x02":                                {},
		"userProperty\x01[{\"key\":\"\\u12\x02":                              {},
		"userProperty\x01[{\"key\":\"\\x41\"}]\x02":                          {},
		"userProperty\x01{\"key\":\"a\"}\x02payloadFormatIndicator\x010\x02": {HasPayloadFormat: true},
	} {
		got, err := d.Decode(storedMessage([]byte("x"), props))
		if err != nil || !bytes.Equal(got.Record.Forward, want.Append(nil)) {
			t.Errorf("%q: %q, %v; want %q", props, got.Record.Forward, err, want.Append(nil))
		}
	}
}

func TestBodies(t *testing.T) {
	d := NewDecoder()
	m := storedMessage([]byte("payload"), "")
	got, err := d.Decode(m)
	if err != nil || unsafe.SliceData(got.Record.Payload) != unsafe.SliceData(m.Body) {
		t.Errorf("the payload does not alias the body: %q, %v", got.Record.Payload, err)
	}
	m.BodyCRC++
	if _, err := d.Decode(m); !errors.Is(err, message.ErrCRC) {
		t.Errorf("wrong CRC: %v", err)
	}

	var z bytes.Buffer
	w := zlib.NewWriter(&z)
	if _, err := w.Write([]byte("payload")); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	m = storedMessage(z.Bytes(), "")
	m.SysFlag = message.Compressed
	got, err = d.Decode(m)
	if err != nil || string(got.Record.Payload) != "payload" {
		t.Errorf("compressed: %q, %v", got.Record.Payload, err)
	}
	m = storedMessage([]byte("not zlib"), "")
	m.SysFlag = message.Compressed
	if _, err := d.Decode(m); !errors.Is(err, message.ErrCompression) {
		t.Errorf("invalid compressed body: %v", err)
	}

	m = storedMessage([]byte("x"), "")
	m.SysFlag = message.InnerBatch | message.NeedUnwrap
	if _, err := d.Decode(m); !errors.Is(err, errBatch) {
		t.Errorf("a batch: %v", err)
	}

	for value, want := range map[string]string{"true": "", "TRUE": "", "false": emptyBody, "1": emptyBody} {
		if got, err := d.Decode(storedMessage([]byte(emptyBody), "IS_EMPTY_MSG\x01"+value+"\x02")); err != nil ||
			string(got.Record.Payload) != want {
			t.Errorf("IS_EMPTY_MSG %s: %q, %v", value, got.Record.Payload, err)
		}
	}
}

// Decoding later messages must not overwrite an earlier record.
func TestRecordsOutliveLaterDecodes(t *testing.T) {
	var e Encoder
	d := NewDecoder()
	first := roundTrip(t, &e, d, fullMessage())
	other := fullMessage()
	other.Topic, other.Forward = "\x01", (&mqtt.Properties{ContentType: []byte("\x01\x01\x01\x01\x01\x01\x01\x01")}).Append(nil)
	roundTrip(t, &e, d, other)
	checkRecord(t, &first.Record, fullMessage())
}

func TestInternedTopics(t *testing.T) {
	d := NewDecoder()
	a, b := d.internTopic([]byte("t1/a")), d.internTopic([]byte("t1/a"))
	if a != "t1/a" || unsafe.StringData(a) != unsafe.StringData(b) {
		t.Error("the same topic was allocated twice")
	}
	for i := range 10_000 {
		name := base64.StdEncoding.EncodeToString([]byte{byte(i), byte(i >> 8)})
		if got := d.internTopic([]byte(name)); got != name {
			t.Fatalf("%q became %q", name, got)
		}
	}
	if long := strings.Repeat("x", internMax+1); d.internTopic([]byte(long)) != long {
		t.Error("a topic too long to intern was changed")
	}
}
