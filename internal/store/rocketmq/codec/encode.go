package codec

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Names of message properties.
//
// The first group is written the same way as by the Java proxy
// (org.apache.rocketmq.mqtt.ds.store.LmqQueueStoreManager.toMQMessage), so that its clients and
// RocketMQ consumers can read the messages:
//
//	TAGS             store.Message.Tag, the tag of a store.TagRule, or MQTT_COMMON
//	KEYS             store.Message.Key, or the keys of a store.TagRule; absent if empty
//	UNIQ_KEY         the message ID, which duplicates share with their original
//	originMqttTopic  the topic as published
//	qosLevel         0, 1 or 2
//	IS_EMPTY_MSG     true if the body is a placeholder for an empty payload, otherwise false
//	retryTimes       0
//	extData          {"qosLevel":"1"}
//
// While Java proxies are running, INNER_MULTI_DISPATCH lists the message's LMQs; see lmq.go.
//
// The MQTT 5 properties use the names and values of the Java proxy's develop_mqtt5.0 branch. That
// branch nests them in extData. Here they are top-level properties, so that RocketMQ consumers can
// read them:
//
//	payloadFormatIndicator  0 or 1
//	contentType             text
//	responseTopic           text
//	correlationData         text
//	userProperty            [{"key":"a","value":"b"}], in packet order
//
// All user properties are packed into that single value, because the broker would act on a
// top-level property with a name such as DELAY or INNER_MULTI_DISPATCH. For SQL92 filters, they are
// also copied to properties with a prefix; see filterable.go.
//
// The following properties are specific to rocketmqtt:
//
//	mqttNode     random ID of the run that wrote the message; marks the message as written by
//	             a node, which means that its UNIQ_KEY is unique
//	mqttFrom     store.Message.Origin in hex; absent if 0
//	clientId     the publisher's client ID; absent if there is none
//	mqttUser     the publisher's authenticated user name; absent if there is none
//	mqttExpires  expiry time in Unix milliseconds; absent if the message never expires
//	mqttRetain   1; absent if RETAIN is not set
//	mqttQueued   1 for store.Record.Queued; otherwise absent
//	mqttAfter    set on a resend whose earlier attempt had an unknown outcome; a broker offset
//	             and a time in Unix milliseconds, see ResentAfter
//
// Text that cannot be a property value, because it is empty, is not UTF-8 or contains \x01 or \x02,
// is stored as base64 under the property name with the suffix Base64, for example
// originMqttTopicBase64. The empty text is stored as "=".
//
// A RocketMQ application may set mqttTopic, which takes precedence over all other topic properties.
// See foreign.go for how an application's other properties are handled.
//
// The Java client adds WAIT=true to every message. It is omitted here, because its absence means
// the same (Message.isWaitStoreMsgOK) and newer brokers remove it anyway.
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
	// Expiry in seconds; set only by applications, because nodes write mqttExpires.
	propInterval = "messageExpiryInterval"

	propNode        = "mqttNode"
	propFrom        = "mqttFrom"
	propExpires     = "mqttExpires"
	propRetain      = "mqttRetain"
	propQueued      = "mqttQueued"
	PropResentAfter = "mqttAfter"
	propAppTopic    = "mqttTopic"

	// Member of extData that holds the delivery topic (Message.extPropertyMqttRealTopic).
	extRealTopic = "mqttRealTopic"

	inBase64    = "Base64"
	emptyBase64 = "="
)

// emptyBody is the placeholder for an empty payload, which RocketMQ would reject
// (org.apache.rocketmq.mqtt.common.util.MessageUtil.EMPTYSTRING).
const emptyBody = "\u2605\r\n\t\u2600"

// MaxProperties is the maximum size of a message's properties in bytes. The format allows 32,767,
// but brokers add properties of their own, and some versions corrupt the following message if the
// total exceeds that limit.
const MaxProperties = 32_000

// maxKeptBuffer is the largest buffer capacity, in bytes, that an Encoder keeps for reuse.
const maxKeptBuffer = 64 << 10

// Pre-encoded properties that many messages share. \x01 terminates a name and \x02 a value.
const (
	commonProps   = propTags + "\x01MQTT_COMMON\x02"
	alwaysProps   = propRetries + "\x010\x02"
	qos0Props     = propQoS + "\x010\x02" + propExt + "\x01{\"qosLevel\":\"0\"}\x02"
	qos1Props     = propQoS + "\x011\x02" + propExt + "\x01{\"qosLevel\":\"1\"}\x02"
	qos2Props     = propQoS + "\x012\x02" + propExt + "\x01{\"qosLevel\":\"2\"}\x02"
	emptyProps    = propEmpty + "\x01true\x02"
	notEmptyProps = propEmpty + "\x01false\x02"
	retainProps   = propRetain + "\x011\x02"
	// notRetainedProps is for store.Message.NotRetained. Version 0.8 reads it as no RETAIN flag.
	notRetainedProps = propRetain + "\x012\x02"
)

// Encoded is a message in the form in which it is sent to RocketMQ. Its slices are valid until the
// Encoder is used again, and Body may alias the payload. The caller may append to Body and Props.
type Encoded struct {
	Props   []byte
	Body    []byte
	HasLMQs bool // whether Props lists any LMQs
}

// Encoder converts publishes into RocketMQ messages. The zero value is ready to use. It is not safe
// for concurrent use, and it retains at most 128 KiB of buffers.
type Encoder struct {
	TagRules []store.TagRule // the first one that matches a message applies
	Apsara   bool            // whether to add the properties in apsara.go
	Queued   store.QueuedTopics

	props     []byte
	scratch   []byte // buffer for one property value
	body      [len(emptyBody)]byte
	mqttProps mqtt.Properties
	err       error // first error from appending a property
}

// Encode encodes a publish. node is the random ID of this process run and key is the message ID
// (see message.IDs); neither may be empty. If the topic and the MQTT 5 properties do not fit into a
// RocketMQ message, it returns an error that wraps store.ErrTooLarge. The message may contain
// anything that MQTT allows, because its content becomes a property name only after a prefix.
func (e *Encoder) Encode(m *store.Message, node string, key []byte) (Encoded, error) {
	// Encoding only makes the topic and properties larger, so this check bounds the work up front.
	if n := len(m.Topic) + len(m.Forward); n > MaxProperties {
		return Encoded{}, tooLarge(m, n)
	}
	if err := e.mqttProps.Decode(m.Forward); err != nil {
		return Encoded{}, fmt.Errorf("publish to %.200q: MQTT 5 properties: %w", m.Topic, err)
	}
	if e.mqttProps.ExceedsBudget(m.Forward) { // a node of version 0.6 could not decode them
		return Encoded{}, fmt.Errorf("publish to %.200q: too many user properties: %w", m.Topic, store.ErrTooLarge)
	}

	e.reset()
	e.putTagAndKeys(m)
	e.putFixed(m)
	putPlain(e, PropUniqKey, key)
	putPlain(e, propNode, node)
	e.putString(PropTopic, PropTopic+inBase64, m.Topic)
	expirySize := e.putNumbers(m)
	e.putMQTT5()
	if e.Apsara {
		e.putApsara(m)
	}
	// The expiry and the mark share the publisher's room, because settings add them to wills and
	// delayed messages after their size has been accepted.
	size := len(e.props) - expirySize
	if e.Queued.Has(m.Topic) {
		putPlain(e, propQueued, "1")
	}
	e.putPublisher(m.Publisher)
	size = max(size, len(e.props)-publisherRoom)
	switch {
	case e.err != nil:
		return Encoded{}, fmt.Errorf("publish to %.200q: %w", m.Topic, e.err)
	case size > MaxProperties:
		return Encoded{}, tooLarge(m, size)
	}
	body := m.Payload
	if len(body) == 0 {
		body = e.body[:copy(e.body[:], emptyBody)]
	}
	return Encoded{Props: e.props[:len(e.props):len(e.props)], Body: body}, nil
}

func (e *Encoder) reset() {
	if cap(e.props) > maxKeptBuffer {
		e.props = nil
	}
	if cap(e.scratch) > maxKeptBuffer {
		e.scratch = nil
	}
	e.props, e.err = e.props[:0], nil
}

// putFixed appends the properties that many messages have in common.
func (e *Encoder) putFixed(m *store.Message) {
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
	if m.NotRetained {
		e.props = append(e.props, notRetainedProps...)
	} else if m.Retain {
		e.props = append(e.props, retainProps...)
	}
}

func (e *Encoder) putNumbers(m *store.Message) (expirySize int) {
	if m.Origin != 0 {
		e.scratch = strconv.AppendUint(e.scratch[:0], m.Origin, 16)
		putPlain(e, propFrom, e.scratch)
	}
	before := len(e.props)
	if m.Expires != 0 {
		e.scratch = strconv.AppendInt(e.scratch[:0], m.Expires, 10)
		putPlain(e, propExpires, e.scratch)
	}
	return len(e.props) - before
}

func (e *Encoder) putMQTT5() {
	p := &e.mqttProps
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
		e.putFilterable(p.User)
	}
}

// putPlain appends a property whose value is known to be valid: non-empty UTF-8 without \x01 or
// \x02.
func putPlain[V string | []byte](e *Encoder, name string, value V) {
	e.props = append(e.props, name...)
	e.props = append(e.props, 1)
	e.props = append(e.props, value...)
	e.props = append(e.props, 2)
}

// putChecked appends a property whose value may be invalid. message.AppendProperty rejects values
// that would be parsed as an additional property.
func putChecked[V string | []byte](e *Encoder, name string, value V) {
	if e.err == nil {
		e.props, e.err = message.AppendProperty(e.props, name, value)
	}
}

// putText appends a property with an arbitrary value. If possible, it stores the value verbatim.
// Otherwise it stores the value as base64 and uses name64 as the property name.
func (e *Encoder) putText(name, name64 string, value []byte) {
	if !isPlain(value) {
		e.putBase64(name64, value)
		return
	}
	putPlain(e, name, value)
}

// isPlain reports whether a property can hold value verbatim.
func isPlain(value []byte) bool {
	return len(value) > 0 && bytes.IndexByte(value, 1) < 0 && bytes.IndexByte(value, 2) < 0 && utf8.Valid(value)
}

func (e *Encoder) putBase64(name string, value []byte) {
	e.scratch = base64.StdEncoding.AppendEncode(e.scratch[:0], value)
	if len(value) == 0 {
		e.scratch = append(e.scratch, emptyBase64...)
	}
	putPlain(e, name, e.scratch)
}

func tooLarge(m *store.Message, size int) error {
	return fmt.Errorf("publish to %.200q: the topic and MQTT 5 properties take %d bytes in RocketMQ, but the limit is %d: %w",
		m.Topic, size, MaxProperties, store.ErrTooLarge)
}

// ResentAfter bounds the search for the original of a resent message. If the original was stored,
// its broker offset is at least Offset and its store time is no earlier than Since.
type ResentAfter struct {
	Offset int64
	Since  int64 // Unix milliseconds; the broker's clock may differ by up to a minute
}

// AppendResentAfter appends the mqttAfter property to encoded properties. MaxProperties leaves
// enough space for it.
func AppendResentAfter(props []byte, after ResentAfter) []byte {
	props = append(props, PropResentAfter+"\x01"...)
	props = strconv.AppendInt(props, after.Offset, 10)
	props = append(props, ',')
	props = strconv.AppendInt(props, after.Since, 10)
	return append(props, '\x02')
}

// ParseResentAfter parses the value of the mqttAfter property.
func ParseResentAfter(value []byte) (ResentAfter, bool) {
	offset, since, _ := strings.Cut(string(value), ",")
	o, err1 := strconv.ParseInt(offset, 10, 64)
	s, err2 := strconv.ParseInt(since, 10, 64)
	if err1 != nil || err2 != nil {
		return ResentAfter{}, false
	}
	return ResentAfter{Offset: o, Since: s}, true
}

// ResentAfterOf returns the range in which to search for the original of a resent message. It
// returns false if the message is not a resend.
func ResentAfterOf(m *message.Message) (ResentAfter, bool) {
	value, _ := message.Property(m.Properties, PropResentAfter)
	return ParseResentAfter(value)
}

// SystemProperties returns the properties of a new message in a system topic.
func SystemProperties(ids *message.IDs, tag string) ([]byte, error) {
	props, err := message.AppendProperty(nil, PropUniqKey, ids.AppendNext(nil))
	if err != nil {
		return nil, err
	}
	return message.AppendProperty(props, propTags, tag)
}
