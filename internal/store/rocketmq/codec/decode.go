package codec

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	maxBody    = 16 << 20 // of a decompressed body, bytes
	internSize = 256      // topics whose strings a decoder keeps
	internMax  = 256      // longest topic that it keeps, bytes
)

// Reasons why a message can be given to no client.
var (
	errNoTopic = errors.New("no valid MQTT topic name")
	errBatch   = errors.New("a batch that stands for one message: the topic's queue.type is BatchCQ, which is not supported")
)

// Decoded is a message that was read from RocketMQ. Record and Key alias its bytes, unless the body was compressed.
type Decoded struct {
	Record   store.Record // the caller fills Position
	Key      []byte       // UNIQ_KEY; nil: the message has none
	Ours     bool         // a node of this project wrote the message
	Resent   bool         // the message was sent more than once: an earlier copy may stand before it
	retry    bool         // a Java proxy wrote it again for one of its own clients; all others had it before
	After    ResentAfter  // where the earlier copy can be, if Resent
	StoredAt int64        // by the broker's clock, Unix ms
}

// Decoder turns messages of RocketMQ into records. One goroutine uses it. It keeps the strings of up to internSize
// topics, so messages of one topic share theirs, and buffers of 64 KiB at most.
type Decoder struct {
	bodies *message.Decompressor
	topics [internSize]string // by hash; the latest topic takes the place
	five   mqtt.Properties
	arena  []byte // decoded values of one message; never grown while some are in use
	wire   []byte // MQTT 5 properties of one message
}

// NewDecoder returns a Decoder.
func NewDecoder() *Decoder {
	d, err := message.NewDecompressor(maxBody)
	if err != nil {
		panic(err) // maxBody is a constant
	}
	return &Decoder{bodies: d}
}

// Decode reads a message of this project, of a Java proxy or of a RocketMQ application. An error means that no client
// can ever get the message: its body is damaged, or it has no valid topic. Any other bad property is left out, because
// that is no reason to lose the message. With an error the result is the zero value.
func (d *Decoder) Decode(m *message.Message) (Decoded, error) {
	st, err := d.DecodeAny(m)
	if err == nil && st.retry {
		return Decoded{}, fmt.Errorf("message at physical offset %d: %w", m.PhysicalOffset, errRetry)
	}
	return st, err
}

// DecodeAny is Decode, but it also takes messages that a Java proxy wrote again for one of its clients.
func (d *Decoder) DecodeAny(m *message.Message) (Decoded, error) {
	if m.SysFlag.Wrapped() {
		return Decoded{}, fmt.Errorf("message at physical offset %d: %w", m.PhysicalOffset, errBatch)
	}
	if err := m.CheckCRC(); err != nil {
		return Decoded{}, err
	}
	body, err := d.bodies.Body(m)
	if err != nil {
		return Decoded{}, err
	}
	d.arena = slices.Grow(d.arena[:0], len(m.Properties))
	var f fields
	f.readAll(m.Properties)
	name, err := d.readTopic(&f, m)
	if err != nil {
		return Decoded{}, err
	}
	if bytes.EqualFold(f.empty, []byte("true")) { // Boolean.parseBoolean
		body = nil
	}
	s := Decoded{Key: f.key, Ours: len(f.node) > 0, retry: isRetry(f.dispatch), StoredAt: m.StoreTimestamp}
	s.Record = store.Record{
		Topic: name, Payload: body, QoS: f.qosLevel(), Retain: string(f.retain) == "1",
		Origin: f.origin(), Expires: f.expiry(m), Forward: d.appendForward(&f, m.Properties),
	}
	if f.after != nil {
		s.After, s.Resent = ParseResentAfter(f.after)
	}
	return s, nil
}

// TopicOf returns the MQTT topic of a message, or "" if it has none.
func (d *Decoder) TopicOf(m *message.Message) string {
	d.arena = slices.Grow(d.arena[:0], len(m.Properties))
	var f fields
	f.readAll(m.Properties)
	name, _ := d.readTopic(&f, m)
	return name
}

// fields are the property values that have a meaning here, as slices of the message. nil: the message lacks the
// property.
type fields struct {
	key, node, wish, topic, topic64, ext, qos, empty []byte
	dispatch                                         []byte
	from, expires, interval, retain, after           []byte
	format, content, content64, response, response64 []byte
	correlation, correlation64, user                 []byte
}

// readAll fills f. If a name comes twice, the last value counts, as in Java. A value is never empty.
func (f *fields) readAll(props []byte) {
	for name, value, rest, ok := message.Next(props); ok; name, value, rest, ok = message.Next(rest) {
		if to := f.field(name); to != nil {
			*to = value
		}
	}
}

func (f *fields) field(name []byte) *[]byte {
	switch string(name) {
	case PropUniqKey:
		return &f.key
	case propNode:
		return &f.node
	case propWish:
		return &f.wish
	case PropTopic:
		return &f.topic
	case PropTopic + inBase64:
		return &f.topic64
	case PropDispatch:
		return &f.dispatch
	case propExt:
		return &f.ext
	case propQoS:
		return &f.qos
	case propEmpty:
		return &f.empty
	case propFrom:
		return &f.from
	case propExpires:
		return &f.expires
	case propRetain:
		return &f.retain
	case PropResentAfter:
		return &f.after
	}
	return f.fieldOfMQTT5(name)
}

func (f *fields) fieldOfMQTT5(name []byte) *[]byte {
	switch string(name) {
	case propInterval:
		return &f.interval
	case propPayloadFormat:
		return &f.format
	case propContentType:
		return &f.content
	case propContentType + inBase64:
		return &f.content64
	case propResponseTopic:
		return &f.response
	case propResponseTopic + inBase64:
		return &f.response64
	case propCorrelation:
		return &f.correlation
	case propCorrelation + inBase64:
		return &f.correlation64
	case propUser:
		return &f.user
	}
	return nil
}

// qosLevel returns the QoS that the message was published with. Messages of RocketMQ applications have none and must
// not be lost, so they count as QoS 1.
func (f *fields) qosLevel() byte {
	if len(f.qos) == 1 && f.qos[0] >= '0' && f.qos[0] <= '2' {
		return f.qos[0] - '0'
	}
	return 1
}

// expiry returns when the message expires, Unix ms; 0: never.
func (f *fields) expiry(m *message.Message) int64 {
	if f.expires != nil {
		ms, err := strconv.ParseInt(string(f.expires), 10, 64)
		if err != nil {
			return 0
		}
		return ms
	}
	if f.interval == nil {
		return 0
	}
	if seconds, err := strconv.ParseUint(string(f.interval), 10, 32); err == nil {
		return m.StoreTimestamp + int64(seconds)*1000
	}
	return 0
}

// origin returns store.Message.Origin.
func (f *fields) origin() uint64 {
	if f.from == nil {
		return 0 // strconv would allocate an error
	}
	n, err := strconv.ParseUint(string(f.from), 16, 64)
	if err != nil {
		return 0
	}
	return n
}

// readTopic returns the topic to deliver the message with: the one that an application wishes, else the one that was
// published to. If MQTT does not allow that name, it is the message's RocketMQ topic.
func (d *Decoder) readTopic(f *fields, m *message.Message) (string, error) {
	name := d.namedTopic(f)
	if !validTopic(name) {
		name = m.Topic
	}
	if !validTopic(name) {
		return "", fmt.Errorf("message at physical offset %d, topic %.200q: %w", m.PhysicalOffset, name, errNoTopic)
	}
	return d.internTopic(name), nil
}

// namedTopic returns the topic that the properties name. As in Java (PushAction), mqttRealTopic counts before
// originMqttTopic, and that before the light queues.
func (d *Decoder) namedTopic(f *fields) []byte {
	if f.wish != nil {
		return f.wish
	}
	if f.topic64 != nil {
		name, _ := d.decodeBase64(f.topic64)
		return name
	}
	if bytes.Contains(f.ext, []byte(extRealTopic)) {
		if name, ok := jsonMember(d.copyValue(f.ext), extRealTopic); ok {
			return name
		}
	}
	if f.topic == nil {
		return topicOfLightQueues(f.dispatch, d.copyValue)
	}
	return f.topic
}

func validTopic(name []byte) bool { return topic.ValidName(name) && utf8.Valid(name) }

// internTopic returns string(name). It does not allocate while name is among the topics that the decoder keeps.
func (d *Decoder) internTopic(name []byte) string {
	if len(name) > internMax {
		return string(name)
	}
	at := &d.topics[xxhash.Sum64(name)%internSize]
	if *at != string(name) {
		*at = string(name)
	}
	return *at
}

// copyValue returns a copy of value that may be written to. It lives until the next message.
func (d *Decoder) copyValue(value []byte) []byte {
	from := len(d.arena)
	d.arena = append(d.arena, value...)
	return d.arena[from:len(d.arena):len(d.arena)]
}

// decodeBase64 returns the decoded value, which is not nil and lives until the next message.
func (d *Decoder) decodeBase64(value []byte) ([]byte, bool) {
	if string(value) == emptyBase64 {
		return []byte{}, true
	}
	from := len(d.arena)
	out, err := base64.StdEncoding.AppendDecode(d.arena, value) // the result is shorter than value, for which d.arena has room
	if err != nil {
		return nil, false
	}
	d.arena = out
	return out[from:len(out):len(out)], true
}

// appendForward returns the message's MQTT 5 properties in wire form, in memory of their own; nil: it has none. Values
// that MQTT does not allow are left out. props are all properties of the message.
func (d *Decoder) appendForward(f *fields, props []byte) []byte {
	p := &d.five
	*p = mqtt.Properties{User: p.User[:0]}
	if string(f.format) == "0" || string(f.format) == "1" {
		p.HasPayloadFormat, p.PayloadFormat = true, f.format[0]-'0'
	}
	if v := d.readValue(f.content, f.content64); validString(v) {
		p.ContentType = v
	}
	if v := d.readValue(f.response, f.response64); len(v) > 0 && validString(v) && !bytes.ContainsAny(v, "+#") {
		p.ResponseTopic = v
	}
	p.CorrelationData = d.readValue(f.correlation, f.correlation64)
	if f.user != nil {
		p.User = readUsers(p.User, d.copyValue(f.user))
	}
	if f.node == nil {
		p.User = f.appendForeign(p.User, props)
	}
	d.wire = p.Append(d.wire[:0])
	clear(p.User) // else they keep the message alive
	if len(d.wire) == 0 {
		return nil
	}
	return append(make([]byte, 0, len(d.wire)), d.wire...)
}

// readValue returns a property that stands as text or in base64; nil: the message lacks it, or it is no base64.
func (d *Decoder) readValue(text, encoded []byte) []byte {
	if encoded == nil {
		return text
	}
	v, _ := d.decodeBase64(encoded)
	return v
}

// validString reports whether MQTT allows b as a string [MQTT-1.5.4-1] [MQTT-1.5.4-2]. No property of a message is too
// long for one.
func validString(b []byte) bool { return bytes.IndexByte(b, 0) < 0 && utf8.Valid(b) }

// KeyOf returns the UNIQ_KEY of a message, and whether a node of this project wrote the message.
func KeyOf(m *message.Message) (key []byte, ours bool) {
	_, ours = message.Property(m.Properties, propNode)
	key, _ = message.Property(m.Properties, PropUniqKey)
	return key, ours
}
