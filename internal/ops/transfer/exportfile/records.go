// Package exportfile reads and writes the format of `rocketmqtt export`: JSON Lines with a header
// and a checksummed trailer. docs/design/formats.md specifies it.
package exportfile

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Format and Version identify the format in the header.
const (
	Format  = "rocketmqtt-export"
	Version = 1
	// VersionWithUsers adds User records.
	VersionWithUsers = 2
)

const (
	// MaxMessageID is the highest Message.ID. A writer that needs more IDs reuses them, which
	// bounds the memory of both the writer and the reader.
	MaxMessageID = 1 << 18

	// NeverExpires is the Session.Expiry of a session that does not expire.
	NeverExpires = 0xFFFFFFFF
)

// Header is the first line of a file.
type Header struct {
	Format  string `json:"format"`
	Version int    `json:"version"`
	// ID identifies the export, so that a repeated import can skip the records that are done.
	ID      string    `json:"id"`
	Created time.Time `json:"created,omitzero"`
	Source  string    `json:"source,omitempty"`
	Secrets string    `json:"secrets,omitempty"` // a notice for whoever finds the file
	// Stopped says that no node of the source was running, so that the sessions are final.
	Stopped bool `json:"stopped,omitempty"`
}

// Record is any other line. Exactly one field is set.
type Record struct {
	User     *User     `json:"user,omitempty"`
	Message  *Message  `json:"message,omitempty"`
	Group    *Group    `json:"group,omitempty"`
	Session  *Session  `json:"session,omitempty"`
	Pending  *Pending  `json:"pending,omitempty"`
	Retained *Retained `json:"retained,omitempty"`
	Delayed  *Delayed  `json:"delayed,omitempty"`
	LeftOut  *LeftOut  `json:"leftOut,omitempty"`
	End      *End      `json:"end,omitempty"`
}

// Message defines a message that later Pending records refer to.
type Message struct {
	ID int `json:"id"`
	Content
}

// Content holds the topic, payload, MQTT 5 properties and publisher of a message.
type Content struct {
	Topic           string      `json:"topic"`
	Payload         []byte      `json:"payload,omitempty"`
	Expires         time.Time   `json:"expires,omitzero"`
	PayloadFormat   *byte       `json:"payloadFormat,omitempty"`
	ContentType     *string     `json:"contentType,omitempty"`
	ResponseTopic   *string     `json:"responseTopic,omitempty"`
	CorrelationData []byte      `json:"correlationData,omitzero"` // empty differs from absent
	UserProperties  [][2]string `json:"userProperties,omitempty"`
	Client          string      `json:"client,omitempty"`
	User            string      `json:"user,omitempty"`
	ShownAs         *string     `json:"shownAs,omitempty"` // see store.Record.ShownAs
}

// Group begins the backlog of a shared subscription. It precedes the sessions of its members.
type Group struct {
	Filter string `json:"filter"` // "$share/name/filter"
}

// Session is a persistent session. Its Pending records follow it.
type Session struct {
	Client  string `json:"client"`
	User    string `json:"user,omitempty"`    // empty for an anonymous client
	AnyUser bool   `json:"anyUser,omitempty"` // the user is unknown
	// the Session Expiry Interval in seconds
	Expiry        uint32         `json:"expiry"`
	Expires       time.Time      `json:"expires,omitzero"` // zero if the interval has not started
	Subscriptions []Subscription `json:"subscriptions,omitempty"`
	// Received lists the packet IDs of incoming QoS 2 messages whose PUBREL has not arrived.
	Received []uint16 `json:"received,omitempty"`
	// Bridge is the default client ID of a bridge. It is empty if that is unknown, and nil if the
	// bridge has the plain default of version 0.8.
	Bridge *store.BridgeID `json:"bridge,omitempty"`
}

// Subscription is one subscription of a session.
type Subscription struct {
	Filter            string `json:"filter"`
	QoS               byte   `json:"qos"`
	NoLocal           bool   `json:"noLocal,omitempty"`
	RetainAsPublished bool   `json:"retainAsPublished,omitempty"`
	RetainHandling    byte   `json:"retainHandling,omitempty"`
	ID                uint32 `json:"id,omitempty"`
	// RetainedPending is true if the subscription has not received its retained messages yet.
	RetainedPending bool `json:"retainedPending,omitempty"`
	// WithPublisher is store.Subscription.WithPublisher.
	WithPublisher bool `json:"withPublisher,omitempty"`
}

// Pending is a delivery to the preceding session or group. Deliveries that are in flight come
// first, and have a packet ID.
type Pending struct {
	Message  int    `json:"message,omitempty"` // a Message.ID; 0 if Released is set
	QoS      byte   `json:"qos"`
	Retain   bool   `json:"retain,omitempty"`
	PacketID uint16 `json:"packetId,omitempty"`
	Released bool   `json:"released,omitempty"` // PUBREC has arrived, so only PUBREL remains
	Copy     *Copy  `json:"copy,omitempty"`     // nil for a packet that is for all subscriptions
}

// Copy names the subscriptions that a packet in flight is for; see store.Copy.
type Copy struct {
	ID        uint32 `json:"id"` // a subscription identifier, or 0 for the subscriptions without one
	AndHigher bool   `json:"andHigher,omitempty"`
}

// NewCopy returns the Copy for c, or nil for store.Whole.
func NewCopy(c store.Copy) *Copy {
	if c == store.Whole {
		return nil
	}
	id, only := c.Only()
	return &Copy{ID: id, AndHigher: !only}
}

// Stored is the inverse of NewCopy.
func (c *Copy) Stored() store.Copy {
	switch {
	case c == nil:
		return store.Whole
	case c.AndHigher:
		return store.CopyFrom(c.ID)
	}
	return store.CopyFor(c.ID)
}

// Retained is the retained message of a topic.
type Retained struct {
	Content
	QoS byte `json:"qos"`
	// Origin is the XXH64 hash of the publisher's client ID, for the No Local option.
	Origin uint64 `json:"origin,omitempty,string"`
}

// LeftOut describes something that the source had and the file lacks.
type LeftOut struct {
	What   string `json:"what"` // a noun, such as "session"
	Name   string `json:"name"` // a client ID, topic or filter
	Reason string `json:"reason"`
}

// End is the last line.
type End struct {
	SHA256 string `json:"sha256"` // of all preceding bytes, in hexadecimal
}

// NewContent returns the Content of a message. forward holds its properties; see store.Message.
func NewContent(name string, payload, forward []byte, expires time.Time) (Content, error) {
	var p mqtt.Properties
	if err := p.Decode(forward); err != nil {
		return Content{}, err
	}
	c := Content{Topic: name, Payload: payload, Expires: expires, CorrelationData: p.CorrelationData}
	if p.HasPayloadFormat {
		c.PayloadFormat = &p.PayloadFormat
	}
	if p.ContentType != nil {
		c.ContentType = new(string(p.ContentType))
	}
	if p.ResponseTopic != nil {
		c.ResponseTopic = new(string(p.ResponseTopic))
	}
	for _, u := range p.User {
		c.UserProperties = append(c.UserProperties, [2]string{string(u.Key), string(u.Value)})
	}
	return c, nil
}

// SetPublisher sets the client ID and the user. It omits a name that a file cannot hold, so that
// the message itself is not lost.
func (c *Content) SetPublisher(client, user string) {
	if ValidString(client) {
		c.Client = client
	}
	if ValidString(user) {
		c.User = user
	}
}

// Stored converts c to a message for the store. It leaves Expires unset, because that depends on
// the store's clock.
func (c *Content) Stored() *store.Message {
	p := mqtt.Properties{CorrelationData: c.CorrelationData}
	if c.PayloadFormat != nil {
		p.HasPayloadFormat, p.PayloadFormat = true, *c.PayloadFormat
	}
	if c.ContentType != nil {
		p.ContentType = append([]byte{}, *c.ContentType...)
	}
	if c.ResponseTopic != nil {
		p.ResponseTopic = append([]byte{}, *c.ResponseTopic...)
	}
	for _, u := range c.UserProperties {
		p.User = append(p.User, mqtt.UserProperty{Key: []byte(u[0]), Value: []byte(u[1])})
	}
	return &store.Message{Topic: c.Topic, Payload: c.Payload, Forward: p.Append(nil), Publisher: store.NewPublisher(c.Client, c.User)}
}
