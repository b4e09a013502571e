// Package carrier stores messages in the log without publishing them. They come from an import, or
// from a backlog that RocketMQ is about to delete.
//
// A session is a cursor into a shared log, so an imported message that is appended under its own
// topic would reach every matching subscription. Instead, it is wrapped in a carrier: an ordinary
// QoS 1 message under [store.ReservedLevel], which clients can neither publish nor
// subscribe to.
//
// The carriers of one session share a topic, which puts them into one queue, in order. A large
// message that is pending for several sessions is stored under the topic [BodiesOf], and their
// carriers hold only its position. docs/design/import.md describes the whole design.
package carrier

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// tag lets RocketMQ applications that consume the default topic filter carriers out.
const tag = "MQTT_IMPORT"

// Topic returns the topic of the nth backlog of an import. run identifies the import, and must be a
// valid topic level.
func Topic(run string, n int) string { return store.ReservedLevel + "/" + run + "/" + strconv.Itoa(n) }

// BodiesOf returns the topic of the shared messages that the carriers on a topic may refer to.
func BodiesOf(name string) string { return name[:strings.LastIndexByte(name, '/')] + "/bodies" }

// A carrier's payload is a version byte and a flags byte. With flagRefers, the queue and offset of
// another carrier follow. Otherwise the topic and the MQTT 5 properties follow, each with a length,
// and then the payload.
const (
	version = 1

	flagQoS    = 0x03
	flagRetain = 0x04
	flagSent   = 0x08
	flagRefers = 0x10
	flagQueued = 0x20 // earlier versions ignore it

	headerSize   = 2
	positionSize = 16
)

// Delivery describes how a message is sent to one session or group.
type Delivery struct {
	QoS    byte
	Retain bool
	Queued bool // store.Message.Queued, which QoS 0 implies
	// Sent is true for a message that was in flight. The session's send window refers to it, so a
	// reader of the backlog skips it.
	Sent bool
}

func (d Delivery) flags() byte {
	flags := d.QoS & flagQoS
	if d.Retain {
		flags |= flagRetain
	}
	if d.Queued {
		flags |= flagQueued
	}
	if d.Sent {
		flags |= flagSent
	}
	return flags
}

// Wrap returns a carrier that contains m.
func Wrap(topic string, d Delivery, m *store.Message) *store.Message {
	b := make([]byte, 0, headerSize+2*binary.MaxVarintLen32+len(m.Topic)+len(m.Forward)+len(m.Payload))
	b = append(b, version, d.flags())
	b = append(binary.AppendUvarint(b, uint64(len(m.Topic))), m.Topic...)
	b = append(binary.AppendUvarint(b, uint64(len(m.Forward))), m.Forward...)
	return &store.Message{Topic: topic, Payload: append(b, m.Payload...), QoS: 1, Expires: m.Expires, Tag: tag, Publisher: m.Publisher}
}

// The details of a message that was in the log before are its store time, its origin and
// store.Record.ShownAs. They are the carrier's own Correlation Data, which earlier versions ignore.
const detailsSize = 16

// WrapRecord is like Wrap, for a stored message. The result shares no memory with rec.
func WrapRecord(topic string, d Delivery, rec *store.Record) *store.Message {
	wrapped := Wrap(topic, d, &store.Message{
		Topic: rec.Topic, Payload: rec.Payload, Forward: rec.Forward, Expires: rec.Expires, Publisher: rec.Publisher.Clone(),
	})
	details := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(rec.Order.Time)), rec.Origin)
	if rec.ShownAs != nil {
		details = append(details, *rec.ShownAs...)
	}
	wrapped.Forward = (&mqtt.Properties{CorrelationData: details}).Append(nil)
	return wrapped
}

// restoreDetails undoes WrapRecord, given the properties of the carrier.
func restoreDetails(rec *store.Record, forward []byte) {
	var p mqtt.Properties
	if p.Decode(forward) != nil || len(p.CorrelationData) < detailsSize {
		return
	}
	details := p.CorrelationData
	rec.Order.Time, rec.Origin = int64(binary.BigEndian.Uint64(details)), binary.BigEndian.Uint64(details[8:])
	if len(details) > detailsSize {
		rec.ShownAs = new(string(details[detailsSize:]))
	}
}

// Refer returns a carrier for the message that the carrier at body contains.
func Refer(topic string, d Delivery, body store.Position) *store.Message {
	b := append(make([]byte, 0, headerSize+positionSize), version, d.flags()|flagRefers)
	b = binary.BigEndian.AppendUint64(b, uint64(body.Queue))
	b = binary.BigEndian.AppendUint64(b, uint64(body.Offset))
	return &store.Message{Topic: topic, Payload: b, QoS: 1, Tag: tag}
}

// WasSent reports whether rec is the carrier of a message that was in flight; see Delivery.Sent.
func WasSent(rec *store.Record) bool {
	return len(rec.Payload) >= headerSize && rec.Payload[1]&flagSent != 0
}

// ContentAt returns the position of the carrier that contains the message of the carrier rec. That
// is rec itself, unless it refers to a shared body.
func ContentAt(rec *store.Record) store.Position {
	b := rec.Payload
	if len(b) != headerSize+positionSize || b[0] != version || b[1]&flagRefers == 0 {
		return rec.Position
	}
	return store.Position{
		Queue: store.Queue(binary.BigEndian.Uint64(b[headerSize:])), Offset: int64(binary.BigEndian.Uint64(b[headerSize+8:])),
	}
}

// Getter is the part of store.Log that is needed to follow a reference.
type Getter interface {
	Get(p store.Position) (store.Record, error)
}

// Unwrap returns the message of the carrier rec. The result keeps the carrier's position. Errors
// are the same as for store.Log.Get.
func Unwrap(log Getter, rec *store.Record) (store.Record, error) {
	content := rec
	if at := ContentAt(rec); at != rec.Position {
		body, err := log.Get(at)
		if err != nil {
			return store.Record{}, err
		}
		// A broker whose store was replaced reuses offsets for other messages.
		if body.Topic != BodiesOf(rec.Topic) {
			return store.Record{}, fmt.Errorf("the imported message at offset %d: %w", body.Offset, store.ErrExpired)
		}
		content = &body
	}
	if b := content.Payload; len(b) >= headerSize && b[0] == version && b[1]&flagRefers == 0 {
		name, rest := cutField(b[headerSize:])
		forward, payload := cutField(rest)
		if flags := rec.Payload[1]; payload != nil && len(name) > 0 && flags&flagQoS <= 2 {
			message := store.Record{
				Position: rec.Position, Topic: string(name), Payload: payload, Forward: forward, Expires: content.Expires,
				QoS: flags & flagQoS, Retain: flags&flagRetain != 0, Queued: flags&flagQoS == 0 || flags&flagQueued != 0,
				Publisher: content.Publisher, Carried: true,
			}
			restoreDetails(&message, content.Forward)
			return message, nil
		}
	}
	return store.Record{}, fmt.Errorf("the imported message at offset %d: %w", rec.Offset, store.ErrCorrupt)
}

// cutField splits b after a field with a length prefix. rest is nil if b is malformed.
func cutField(b []byte) (field, rest []byte) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, nil
	}
	end := n + int(size)
	return b[n:end:end], b[end:]
}

// Get is like store.Log.Get, but unwraps the record if it is a carrier.
func Get(log Getter, at store.Position) (store.Record, error) {
	rec, err := log.Get(at)
	if err != nil || !store.IsReservedTopic(rec.Topic) {
		return rec, err
	}
	return Unwrap(log, &rec)
}
