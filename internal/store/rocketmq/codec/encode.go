package codec

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The properties of a message. The first ones are written as the Java proxy writes them
// (org.apache.rocketmq.mqtt.ds.store.LmqQueueStoreManager.toMQMessage), so its clients and RocketMQ's consumers can
// read them:
//
//	TAGS             MQTT_COMMON, or store.Message.Tag
//	KEYS             store.Message.Key; absent when empty
//	UNIQ_KEY         the id of the message; the same on every copy of it
//	originMqttTopic  the topic as published
//	qosLevel         0, 1, 2
//	IS_EMPTY_MSG     true, false; true: the body stands for an empty payload, which RocketMQ would not take
//	retryTimes       0
//	extData          {"qosLevel":"1"}
//
// INNER_MULTI_DISPATCH names the light queues, while Java proxies run: see lightqueues.go.
//
// MQTT 5. Names and values are those of the Java proxy's branch develop_mqtt5.0, which has them within extData. Here
// they are properties of their own, so RocketMQ's consumers can read them:
//
//	payloadFormatIndicator  0, 1
//	contentType             text
//	responseTopic           text
//	correlationData         text
//	userProperty            [{"key":"a","value":"b"}], in the order of the packet. All of them are within this one value, whatever
//	                        their names: DELAY or INNER_MULTI_DISPATCH of its own would be an order to the broker
//
// Of this project alone:
//
//	mqttNode     the node that wrote it, random for each start: says that the message is one of ours, and UNIQ_KEY ours alone
//	mqttFrom     store.Message.Origin in hex; absent when 0
//	mqttExpires  Unix ms; absent: never
//	mqttRetain   1; absent: not retained
//	mqttAfter    of a message that was sent before with another end than an answer: broker offset and Unix ms, see ResentAfter
//
// A text that cannot be a property's value (it is empty, no UTF-8, or has \x01 or \x02) stands in base64, with Base64
// behind the property's name. Example: originMqttTopicBase64. The empty text is "=".
//
// A RocketMQ application may write mqttTopic, which counts more than all other topics. foreign.go says what becomes of
// an application's other properties.
//
// WAIT=true, which Java's client gives each message, is left out. Its absence means the same
// (Message.isWaitStoreMsgOK), and newer brokers remove it.
const (
	propTags    = "TAGS"
	propKeys    = "KEYS"
	PropUniqKey = "UNIQ_KEY"
	PropTopic   = "originMqttTopic"
	propQoS     = "qosLevel"
	propEmpty   = "IS_EMPTY_MSG"
	propRetries = "retryTimes"
	propExt     = "extData"

	propPayloadFormat = "payloadFormatIndicator"
	propContentType   = "contentType"
	propResponseTopic = "responseTopic"
	propCorrelation   = "correlationData"
	propUser          = "userProperty"
	propInterval      = "messageExpiryInterval" // seconds; only applications write it, nodes write mqttExpires

	propNode        = "mqttNode"
	propFrom        = "mqttFrom"
	propExpires     = "mqttExpires"
	propRetain      = "mqttRetain"
	PropResentAfter = "mqttAfter"
	propWish        = "mqttTopic"

	extRealTopic = "mqttRealTopic" // within extData: the topic to deliver the message with (Message.extPropertyMqttRealTopic)

	inBase64    = "Base64"
	emptyBase64 = "="
)

// emptyBody stands for an empty payload, which RocketMQ would refuse
// (org.apache.rocketmq.mqtt.common.util.MessageUtil.EMPTYSTRING).
const emptyBody = "\u2605\r\n\t\u2600"

// MaxProperties limits the properties of a message, bytes. The format has room for 32,767. But brokers add properties,
// and some of them destroy the following message when the sum exceeds the limit.
const MaxProperties = 32_000

// keepProps limits the capacity of buffers that an encoder keeps, bytes.
const keepProps = 64 << 10

// Properties that many messages have, encoded: \x01 ends a name, \x02 a value.
const (
	commonProps   = propTags + "\x01MQTT_COMMON\x02"
	alwaysProps   = propRetries + "\x010\x02"
	qos0Props     = propQoS + "\x010\x02" + propExt + "\x01{\"qosLevel\":\"0\"}\x02"
	qos1Props     = propQoS + "\x011\x02" + propExt + "\x01{\"qosLevel\":\"1\"}\x02"
	qos2Props     = propQoS + "\x012\x02" + propExt + "\x01{\"qosLevel\":\"2\"}\x02"
	emptyProps    = propEmpty + "\x01true\x02"
	notEmptyProps = propEmpty + "\x01false\x02"
	retainProps   = propRetain + "\x011\x02"
)

// Encoded is a message as RocketMQ takes it. Its slices are valid until the encoder is used again; Body may alias the
// payload. Both may be appended to.
type Encoded struct {
	Props       []byte
	Body        []byte
	LightQueues bool // Props names light queues
}

// Encoder turns publishes into messages for RocketMQ. The zero value is ready. One goroutine uses it at a time; it
// keeps 128 KiB at most.
type Encoder struct {
	props   []byte
	scratch []byte // one value
	body    [len(emptyBody)]byte
	five    mqtt.Properties
	err     error // why the first bad property could not be written
}

// Encode encodes a publish. node is random for each start of the process, key is the message's id (message.IDs);
// neither may be empty. The error wraps store.ErrTooLarge if topic and MQTT 5 properties need more room than a message
// of RocketMQ has. m may hold anything that MQTT allows: none of it becomes the name of a property.
func (e *Encoder) Encode(m *store.Message, node string, key []byte) (Encoded, error) {
	// Encoded, each takes more bytes than in m. So this bounds the work before any is done.
	if n := len(m.Topic) + len(m.Forward); n > MaxProperties {
		return Encoded{}, tooLarge(m, n)
	}
	if err := e.five.Decode(m.Forward); err != nil {
		return Encoded{}, badForward(m, err)
	}
	e.reset()
	e.putFixed(m)
	putPlain(e, PropUniqKey, key)
	putPlain(e, propNode, node)
	e.putTopic(m.Topic)
	e.putNumbers(m)
	e.putMQTT5()
	switch {
	case e.err != nil:
		return Encoded{}, fmt.Errorf("publish to %.200q: %w", m.Topic, e.err)
	case len(e.props) > MaxProperties:
		return Encoded{}, tooLarge(m, len(e.props))
	}
	body := m.Payload
	if len(body) == 0 {
		body = e.body[:copy(e.body[:], emptyBody)]
	}
	return Encoded{Props: e.props[:len(e.props):len(e.props)], Body: body}, nil
}

func (e *Encoder) reset() {
	if cap(e.props) > keepProps {
		e.props = nil
	}
	if cap(e.scratch) > keepProps {
		e.scratch = nil
	}
	e.props, e.err = e.props[:0], nil
}

// putFixed appends properties that many messages have in common.
func (e *Encoder) putFixed(m *store.Message) {
	if m.Tag == "" {
		e.props = append(e.props, commonProps...)
	} else {
		putChecked(e, propTags, m.Tag)
	}
	if m.Key != "" {
		putChecked(e, propKeys, m.Key)
	}
	e.props = append(e.props, alwaysProps...)
	switch m.QoS {
	case 0:
		e.props = append(e.props, qos0Props...)
	case 1:
		e.props = append(e.props, qos1Props...)
	default:
		e.props = append(e.props, qos2Props...)
	}
	if len(m.Payload) == 0 {
		e.props = append(e.props, emptyProps...)
	} else {
		e.props = append(e.props, notEmptyProps...)
	}
	if m.Retain {
		e.props = append(e.props, retainProps...)
	}
}

func (e *Encoder) putNumbers(m *store.Message) {
	if m.Origin != 0 {
		e.scratch = strconv.AppendUint(e.scratch[:0], m.Origin, 16)
		putPlain(e, propFrom, e.scratch)
	}
	if m.Expires != 0 {
		e.scratch = strconv.AppendInt(e.scratch[:0], m.Expires, 10)
		putPlain(e, propExpires, e.scratch)
	}
}

func (e *Encoder) putMQTT5() {
	p := &e.five
	if p.HasPayloadFormat {
		putPlain(e, propPayloadFormat, "01"[p.PayloadFormat&1:][:1])
	}
	if p.ContentType != nil {
		e.putText(propContentType, propContentType+inBase64, p.ContentType)
	}
	if p.ResponseTopic != nil {
		e.putText(propResponseTopic, propResponseTopic+inBase64, p.ResponseTopic)
	}
	if p.CorrelationData != nil {
		e.putText(propCorrelation, propCorrelation+inBase64, p.CorrelationData)
	}
	if len(p.User) > 0 {
		e.scratch = appendUsers(e.scratch[:0], p.User)
		putChecked(e, propUser, e.scratch)
	}
}

// putPlain appends a property whose value is known to be sound: not empty, UTF-8, without \x01 and \x02.
func putPlain[V string | []byte](e *Encoder, name string, value V) {
	e.props = append(e.props, name...)
	e.props = append(e.props, 1)
	e.props = append(e.props, value...)
	e.props = append(e.props, 2)
}

// putChecked appends a property with any other value. message.AppendProperty refuses values that would read as a second
// property.
func putChecked[V string | []byte](e *Encoder, name string, value V) {
	if e.err == nil {
		e.props, e.err = message.AppendProperty(e.props, name, value)
	}
}

// putTopic appends the topic, which may be any string.
func (e *Encoder) putTopic(name string) {
	if name == "" || strings.IndexByte(name, 1) >= 0 || strings.IndexByte(name, 2) >= 0 || !utf8.ValidString(name) {
		e.putBase64(PropTopic+inBase64, []byte(name))
		return
	}
	putPlain(e, PropTopic, name)
}

// putText appends a property with any value: under name as it is, or under name64 in base64.
func (e *Encoder) putText(name, name64 string, value []byte) {
	if len(value) == 0 || bytes.IndexByte(value, 1) >= 0 || bytes.IndexByte(value, 2) >= 0 || !utf8.Valid(value) {
		e.putBase64(name64, value)
		return
	}
	putPlain(e, name, value)
}

func (e *Encoder) putBase64(name string, value []byte) {
	e.scratch = base64.StdEncoding.AppendEncode(e.scratch[:0], value)
	if len(value) == 0 {
		e.scratch = append(e.scratch, emptyBase64...)
	}
	putPlain(e, name, e.scratch)
}

func tooLarge(m *store.Message, size int) error {
	return fmt.Errorf("publish to %.200q: topic and MQTT 5 properties take %d bytes in RocketMQ, of at most %d: %w",
		m.Topic, size, MaxProperties, store.ErrTooLarge)
}

// badForward wraps an error of mqtt.Properties.Decode.
func badForward(m *store.Message, err error) error {
	if bad := (*mqtt.Error)(nil); errors.As(err, &bad) && bad.Code == mqtt.QuotaExceeded { // more than 1,000 tiny properties
		return fmt.Errorf("publish to %.200q: MQTT 5 properties: %w: %w", m.Topic, err, store.ErrTooLarge)
	}
	return fmt.Errorf("publish to %.200q: MQTT 5 properties: %w", m.Topic, err)
}

// ResentAfter bounds where an earlier copy of a message can stand: at this offset of the broker or above, and stored at
// or after Since.
type ResentAfter struct {
	Offset int64
	Since  int64 // Unix ms; the broker's clock may differ by a minute
}

// AppendResentAfter appends the property mqttAfter to encoded properties. MaxProperties leaves room for it.
func AppendResentAfter(props []byte, after ResentAfter) []byte {
	props = append(props, PropResentAfter+"\x01"...)
	props = strconv.AppendInt(props, after.Offset, 10)
	props = append(props, ',')
	props = strconv.AppendInt(props, after.Since, 10)
	return append(props, '\x02')
}

// ParseResentAfter parses the value of mqttAfter.
func ParseResentAfter(value []byte) (ResentAfter, bool) {
	offset, since, _ := strings.Cut(string(value), ",")
	o, err1 := strconv.ParseInt(offset, 10, 64)
	s, err2 := strconv.ParseInt(since, 10, 64)
	if err1 != nil || err2 != nil {
		return ResentAfter{}, false
	}
	return ResentAfter{Offset: o, Since: s}, true
}

// ResentAfterOf returns where earlier copies of a message can stand; false: the message was sent once.
func ResentAfterOf(m *message.Message) (ResentAfter, bool) {
	value, _ := message.Property(m.Properties, PropResentAfter)
	return ParseResentAfter(value)
}
