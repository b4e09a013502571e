package admin

import (
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Seen is a message prepared for display.
type Seen struct {
	ID         string             `json:"id,omitempty" doc:"Pass this and the topic to GET /payload to get the whole payload. Absent if the node no longer has it."`
	Topic      string             `json:"topic" doc:"The name of the topic."`
	Time       *time.Time         `json:"time,omitempty" doc:"When the message was stored or, if it was not, when it arrived."`
	QoS        byte               `json:"qos" doc:"The QoS with which the message was published."`
	Client     string             `json:"client,omitempty" doc:"The client ID of the publisher. Absent for the messages of operators and RocketMQ applications, for those that an older version stored, and for a value from the topic tree."`
	User       string             `json:"user,omitempty" doc:"The publisher's authenticated user name. Absent if there is none."`
	Retained   bool               `json:"retained" doc:"Whether the message was published with RETAIN set."`
	Will       bool               `json:"will,omitempty" doc:"The message is the will of its client, which the broker published because the connection ended. Absent for a value from the topic tree."`
	Size       int                `json:"size" doc:"The size of the whole payload in bytes."`
	Payload    *string            `json:"payload,omitempty" doc:"The payload, or its beginning if truncated is set. Lists contain at most 4096 bytes of it. Only returned to operators."`
	Truncated  bool               `json:"truncated,omitempty" doc:"True if payload is only the beginning of the payload."`
	Encoding   string             `json:"encoding,omitempty" enum:"text,hex" doc:"The encoding of payload, which is hex for binary data."`
	Expires    *time.Time         `json:"expires,omitempty" doc:"When the message expires. Absent if it never does."`
	Properties *MessageProperties `json:"properties,omitempty" doc:"The MQTT 5 properties, if there are any. Only returned to operators."`
}

// MessageProperties are the MQTT 5 properties of a message.
type MessageProperties struct {
	PayloadFormat       string         `json:"payloadFormat,omitempty" enum:"bytes,utf8" doc:"The payload format indicator."`
	ContentType         string         `json:"contentType,omitempty" doc:"The content type that the publisher declared."`
	ResponseTopic       string         `json:"responseTopic,omitempty" doc:"The topic for a response."`
	CorrelationData     string         `json:"correlationData,omitempty" doc:"The correlation data."`
	CorrelationEncoding string         `json:"correlationEncoding,omitempty" enum:"text,hex" doc:"The encoding of correlationData."`
	User                []UserProperty `json:"user,omitempty" doc:"The user properties in their original order. A name may occur more than once."`
	Omitted             bool           `json:"omitted,omitempty" doc:"True if the properties are not shown, because they are too large or malformed."`
}

// UserProperty is an MQTT 5 user property.
type UserProperty struct {
	Name  string `json:"name" doc:"The name of the property."`
	Value string `json:"value" doc:"The value of the property."`
}

// HideContent removes everything that only operators may see. Properties count as content, because
// applications put tokens and other data in them.
func (s *Seen) HideContent() { s.Payload, s.Encoding, s.Truncated, s.Properties = nil, "", false, nil }

const (
	maxShownPayload  = 4096      // bytes of a payload, and of the properties, in a list
	maxDetailPayload = 256 << 10 // the same for a single message
)

func (a *Admin) clock() *store.Clock { return a.opts.Sessions.Clock() }

// seenOf copies a record for display, with up to limit bytes of its payload.
func seenOf(c *store.Clock, rec *store.Record, id string, limit int) Seen {
	s := Seen{ID: id, Topic: strings.Clone(rec.Topic), QoS: rec.QoS, Retained: rec.Retain, Will: rec.Will, Size: len(rec.Payload)}
	by := rec.Publisher.Clone()
	s.Client, s.User = by.Client, by.User
	if rec.Order.Time != 0 {
		s.Time = new(c.ToWall(rec.Order.Time))
	}
	if rec.Expires != 0 {
		s.Expires = new(c.ToWall(rec.Expires))
	}
	s.setPayload(rec.Payload, limit)
	s.Properties = propertiesOf(rec.Forward, limit)
	return s
}

// setPayload shows up to limit bytes of b, which is the payload or its beginning. s.Size must be
// set.
func (s *Seen) setPayload(b []byte, limit int) {
	b = b[:min(len(b), limit)]
	s.Truncated = len(b) < s.Size
	text, encoding := showBytes(b, s.Truncated)
	s.Payload, s.Encoding = &text, encoding
}

// showBytes returns b as text, or in hexadecimal if it is binary.
func showBytes(b []byte, truncated bool) (text, encoding string) {
	whole := b
	for i := len(b) - 1; truncated && i >= max(0, len(b)-utf8.UTFMax); i-- {
		// truncation has split the last character
		if utf8.RuneStart(b[i]) && !utf8.FullRune(b[i:]) {
			whole = b[:i]
		}
	}
	text = string(whole)
	if utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }) {
		return text, "text"
	}
	return hex.EncodeToString(b), "hex"
}

func propertiesOf(forward []byte, limit int) *MessageProperties {
	if len(forward) == 0 {
		return nil
	}
	var p mqtt.Properties
	if len(forward) > limit || p.Decode(forward) != nil {
		return &MessageProperties{Omitted: true}
	}
	out := &MessageProperties{ContentType: string(p.ContentType), ResponseTopic: string(p.ResponseTopic)}
	if p.HasPayloadFormat {
		out.PayloadFormat = "bytes"
		if p.PayloadFormat == 1 {
			out.PayloadFormat = "utf8"
		}
	}
	if p.CorrelationData != nil {
		out.CorrelationData, out.CorrelationEncoding = showBytes(p.CorrelationData, false)
	}
	for _, u := range p.User {
		out.User = append(out.User, UserProperty{string(u.Key), string(u.Value)})
	}
	return out
}

// The ID of a message says where to find it again: at a position in the log, in a watch, or as the
// current retained message of its topic.
const (
	logIDFormat  = "log-%x-%d"
	liveIDFormat = "live-%d"
	RetainedID   = "retained"
)

func logID(p store.Position) string { return fmt.Sprintf(logIDFormat, uint64(p.Queue), p.Offset) }

// parseLogID is the inverse of logID. It returns nil for another kind of ID.
func parseLogID(id string) *store.Position {
	var at store.Position
	if _, err := fmt.Sscanf(id, logIDFormat, &at.Queue, &at.Offset); err != nil {
		return nil
	}
	return &at
}

// Payload returns the whole payload of a message, given its topic and Seen.ID. The caller must not
// modify the result.
func (a *Admin) Payload(ctx context.Context, name, id string) ([]byte, error) {
	rec, err := a.findRecord(name, id)
	a.audit(ctx, "download payload", about(name), err)
	return rec.Payload, err
}

// MessageDetail prepares a message for display, given its topic and Seen.ID. It includes much more
// of the payload than a list does.
func (a *Admin) MessageDetail(name, id string) (Seen, error) {
	rec, err := a.findRecord(name, id)
	return seenOf(a.clock(), &rec, id, maxDetailPayload), err
}

func (a *Admin) findRecord(name, id string) (rec store.Record, err error) {
	if err := checkTopic(name); err != nil {
		return rec, err
	}
	var at store.Position
	var serial int64
	scans := func(format string, to ...any) bool { _, err := fmt.Sscanf(id, format, to...); return err == nil }
	found := false
	switch {
	case id == RetainedID:
		if err := a.checkRetainedView(); err != nil {
			return rec, err
		}
		err = a.eachRetained(name, func(page []store.Record) error {
			err := a.addPublishers(page[:1])
			rec, found = page[0], true
			return err
		})
	case scans(liveIDFormat, &serial):
		rec, found = a.watches.find(serial)
	case scans(logIDFormat, &at.Queue, &at.Offset) && at.Offset >= 0:
		rec, found, err = a.loggedRecord(name, at)
	}
	if err != nil {
		return store.Record{}, err
	}
	if !found || rec.Topic != name {
		return store.Record{}, &Error{
			Kind: NotFound, Title: "the message is not available", Detail: fmt.Sprintf("%.100q on %.100q", id, name),
			Hint: "it may have expired or been replaced; list the topic's messages again",
		}
	}
	return rec, nil
}

func sorted(m map[string]string) []string { return slices.Sorted(maps.Keys(m)) }
