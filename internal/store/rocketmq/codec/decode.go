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
	maxBody    = 16 << 20 // maximum size of a decompressed body, in bytes
	internSize = 256      // number of topic strings that a decoder interns
	internMax  = 256      // maximum length of an interned topic, in bytes
)

// Reasons why a message cannot be delivered to any client.
var (
	errNoTopic = errors.New("no valid MQTT topic name")
	errBatch   = errors.New("the message wraps a batch: the topic's queue.type is BatchCQ, which is not supported")
)

// Decoded is a message read from RocketMQ. Record and Key alias the bytes of the stored message,
// except for a payload that had to be decompressed.
type Decoded struct {
	Record   store.Record // the caller fills in Position
	Key      []byte       // the UNIQ_KEY property; nil if the message has none
	FromNode bool         // whether a rocketmqtt node wrote the message
	// whether the message is a resend, in which case the original may precede it
	Resent bool
	// Whether a Java proxy stored the message as a redelivery for one of its own clients.
	retry    bool
	After    ResentAfter // where the original may be; valid only if Resent is true
	StoredAt int64       // store time by the broker's clock, in Unix milliseconds
}

// Decoder converts RocketMQ messages into records. It is not safe for concurrent use. It interns up
// to internSize topic names, so that messages with the same topic share one string, and it retains
// buffers of at most 64 KiB.
type Decoder struct {
	TopicPrefix string // the namespace part of the RocketMQ topics' names
	// Queued applies to the messages of Java proxies and applications, which carry no mark.
	Queued store.QueuedTopics

	bodies    *message.Decompressor
	topics    [internSize]string // indexed by hash; a colliding topic replaces the previous one
	mqttProps mqtt.Properties
	// decoded values of the current message; never reallocated while they are in use
	arena  []byte
	wire   []byte // encoded MQTT 5 properties of the current message
	joined []byte // a topic that is assembled from several parts
}

// NewDecoder returns a Decoder.
func NewDecoder() *Decoder {
	d, err := message.NewDecompressor(maxBody)
	if err != nil {
		panic(err) // This cannot happen, because maxBody is a constant.
	}
	return &Decoder{bodies: d}
}

// Decode decodes a message that was written by a node, a Java proxy or a RocketMQ application. An
// error means that the message can never be delivered, for example because its body is corrupt or
// it has no valid topic. The result is then the zero value. Any other invalid property is simply
// dropped, so that the message is not lost.
func (d *Decoder) Decode(m *message.Message) (Decoded, error) {
	st, err := d.DecodeAny(m)
	if err == nil && st.retry {
		return Decoded{}, fmt.Errorf("message at physical offset %d: %w", m.PhysicalOffset, errRetry)
	}
	return st, err
}

// DecodeAny is like Decode, but also accepts redeliveries that a Java proxy stored for one of its
// own clients.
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
	name, shownAs, err := d.readTopic(&f, m)
	if err != nil {
		return Decoded{}, err
	}
	// Case-insensitive, like Java's Boolean.parseBoolean.
	if bytes.EqualFold(f.empty, []byte("true")) {
		body = nil
	}
	s := Decoded{Key: f.key, FromNode: len(f.node) > 0, retry: isRetry(f.dispatch), StoredAt: m.StoreTimestamp}
	s.Record = store.Record{
		Topic: name, ShownAs: shownAs, Payload: body, QoS: f.qosLevel(), Retain: string(f.retain) == "1",
		Origin: f.origin(), Expires: f.expiry(m), Forward: d.appendForward(&f, m.Properties), Publisher: d.readPublisher(&f),
	}
	if shownAs == nil {
		s.Record.Addresses = d.readAddresses(&f, name, d.firstLevelOf(m))
	}
	if string(f.retain) == "2" {
		s.Record.Retain, s.Record.NotRetained = true, true
	}
	s.Record.Will = s.Record.Publisher.Client != "" && isWillKey(f.key, s.Record.Origin)
	s.Record.Queued = f.queued != nil || (!s.FromNode && d.Queued.Has(name))
	if f.after != nil {
		s.After, s.Resent = ParseResentAfter(f.after)
	}
	return s, nil
}

// Matches reports whether filter matches one of the MQTT topics of a message.
func (d *Decoder) Matches(filter string, m *message.Message) bool {
	d.arena = slices.Grow(d.arena[:0], len(m.Properties))
	var f fields
	f.readAll(m.Properties)
	name, _, _ := d.readTopic(&f, m)
	if as := d.readAddresses(&f, name, d.firstLevelOf(m)); as != nil {
		_, found := as.Find(filter, nil)
		return found
	}
	return topic.Match(filter, name)
}

// firstLevelOf returns the RocketMQ topic of a message, without its namespace.
func (d *Decoder) firstLevelOf(m *message.Message) []byte {
	return bytes.TrimPrefix(m.Topic, []byte(d.TopicPrefix))
}

// fields holds the values of the properties that this package understands, as slices of the
// message. A nil field means that the message lacks the property.
type fields struct {
	key, node, appTopic, topic, topic64, ext, qos, empty []byte
	dispatch                                             []byte
	from, expires, interval, retain, after, queued       []byte
	format, content, content64, response, response64     []byte
	correlation, correlation64, user                     []byte
	client, client64, userName, userName64               []byte
	secondTopic, realTopic, apsaraQoS                    []byte

	lastLMQ []byte // set by namedTopic if it takes the topic from this LMQ
}

// readAll fills f from encoded properties. If a name appears twice, the last value wins, as in
// Java. Values are never empty.
func (f *fields) readAll(props []byte) {
	for name, value, rest, ok := message.Next(props); ok; name, value, rest, ok = message.Next(rest) {
		to := f.field(name)
		if to == nil {
			to = f.fieldOfPublisher(name)
		}
		if to == nil {
			to = f.fieldOfApsara(name)
		}
		if to != nil {
			*to = value
		}
	}
	if f.qos == nil {
		f.qos = f.apsaraQoS
	}
}

func (f *fields) field(name []byte) *[]byte {
	switch string(name) {
	case PropUniqKey:
		return &f.key
	case propNode:
		return &f.node
	case propAppTopic:
		return &f.appTopic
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
	case propQueued:
		return &f.queued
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

// qosLevel returns the QoS with which the message was published. Messages from RocketMQ
// applications usually have no QoS and must not be lost, so they default to QoS 1.
func (f *fields) qosLevel() byte {
	if len(f.qos) == 1 && f.qos[0] >= '0' && f.qos[0] <= '2' {
		return f.qos[0] - '0'
	}
	return 1
}

// expiry returns the message's expiry time in Unix milliseconds, or 0 if it never expires.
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

// origin returns the value for store.Message.Origin, or 0 if the message has none.
func (f *fields) origin() uint64 {
	if f.from == nil {
		return 0 // Return early, because strconv would allocate an error.
	}
	n, err := strconv.ParseUint(string(f.from), 16, 64)
	if err != nil {
		return 0
	}
	return n
}

// readTopic returns the MQTT topic on which to deliver the message. This is the topic that an
// application specified, or else the topic that the message was published to. If the result is not
// a valid MQTT topic name, which only an application can cause, readTopic falls back to ApsaraMQ's
// properties, and then to the name of the RocketMQ topic.
func (d *Decoder) readTopic(f *fields, m *message.Message) (_ string, shownAs *string, _ error) {
	name := d.namedTopic(f, d.firstLevelOf(m))
	if !validTopic(name) {
		name, shownAs = d.readApsaraTopic(f, d.firstLevelOf(m))
	}
	if !validTopic(name) {
		return "", nil, topicError(m, name, errNoTopic)
	}

	// The messages of other producers enter here, whereas a node's have been acknowledged.
	interned := d.internTopic(name)
	if f.node == nil && topic.TooDeep(interned) {
		return "", nil, topicError(m, name, topic.ErrTooDeep)
	}
	return interned, shownAs, nil
}

// topicError puts the name last, because the log truncates long values.
func topicError(m *message.Message, name []byte, cause error) error {
	return fmt.Errorf("message at physical offset %d: %w: %.200q", m.PhysicalOffset, cause, name)
}

// namedTopic returns the MQTT topic given by the message's properties. As in the Java proxy
// (PushAction), mqttRealTopic takes precedence over originMqttTopic, which takes precedence over
// the LMQ names.
func (d *Decoder) namedTopic(f *fields, first []byte) []byte {
	if f.appTopic != nil {
		return f.appTopic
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
		return d.topicFromLMQs(f, first)
	}
	return f.topic
}

func validTopic(name []byte) bool { return topic.ValidName(name) && utf8.Valid(name) }

// internTopic returns string(name). It does not allocate if the name is already interned.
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

// copyValue returns a writable copy of value that is valid until the next message is decoded.
func (d *Decoder) copyValue(value []byte) []byte {
	from := len(d.arena)
	d.arena = append(d.arena, value...)
	return d.arena[from:len(d.arena):len(d.arena)]
}

// decodeBase64 decodes value. On success the result is not nil, and is valid until the next message
// is decoded.
func (d *Decoder) decodeBase64(value []byte) ([]byte, bool) {
	if string(value) == emptyBase64 {
		return []byte{}, true
	}
	from := len(d.arena)
	// The decoded value is shorter than the encoded one, so d.arena does not grow.
	out, err := base64.StdEncoding.AppendDecode(d.arena, value)
	if err != nil {
		return nil, false
	}
	d.arena = out
	return out[from:len(out):len(out)], true
}

// appendForward returns the message's MQTT 5 properties in wire format, in a new allocation, or nil
// if it has none. Values that MQTT does not allow are dropped. props holds all properties of the
// RocketMQ message.
func (d *Decoder) appendForward(f *fields, props []byte) []byte {
	p := &d.mqttProps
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
	clear(p.User) // Do not keep the message's memory alive.
	if len(d.wire) == 0 {
		return nil
	}
	return append(make([]byte, 0, len(d.wire)), d.wire...)
}

// readValue returns a property that is stored either as text or as base64. It returns nil if the
// property is absent or its base64 is invalid.
func (d *Decoder) readValue(text, encoded []byte) []byte {
	if encoded == nil {
		return text
	}
	v, _ := d.decodeBase64(encoded)
	return v
}

// validString reports whether b is a valid MQTT string [MQTT-1.5.4-1] [MQTT-1.5.4-2]. It does not
// check the length, because no RocketMQ property can exceed MQTT's limit.
func validString(b []byte) bool { return bytes.IndexByte(b, 0) < 0 && utf8.Valid(b) }

// KeyOf returns the UNIQ_KEY of a message, and whether a rocketmqtt node wrote the message.
func KeyOf(m *message.Message) (key []byte, fromNode bool) {
	_, fromNode = message.Property(m.Properties, propNode)
	key, _ = message.Property(m.Properties, PropUniqKey)
	return key, fromNode
}
