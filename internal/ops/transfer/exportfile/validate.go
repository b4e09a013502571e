package exportfile

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// validator checks each record, and that it fits the records before it.
type validator struct {
	messages  int  // the highest message ID so far
	inUsers   bool // User records may follow
	inSession bool // Pending records may follow, and belong to a session
	inGroup   bool // Pending records may follow, and belong to a group
	queued    bool // a delivery without a packet ID has been seen
	packetIDs map[uint16]bool
}

func (v *validator) check(r *Record) error {
	set := []bool{
		r.Message != nil, r.Group != nil, r.Session != nil, r.Pending != nil, r.Retained != nil, r.Delayed != nil, r.LeftOut != nil,
		r.User != nil, r.End != nil,
	}
	if i := slices.Index(set, true); i < 0 || slices.Contains(set[i+1:], true) {
		return errors.New("want exactly one of user, message, group, session, pending, retained, delayed, leftOut and end")
	}
	v.inUsers = v.inUsers && r.User != nil
	switch {
	case r.User != nil:
		return v.checkUser(r.User)
	case r.Message != nil:
		if id := r.Message.ID; id < 1 || id > min(v.messages+1, MaxMessageID) {
			return fmt.Errorf("message ID %d: IDs count up from 1 to at most %d", id, MaxMessageID)
		}
		v.messages = max(v.messages, r.Message.ID)
		return r.Message.Validate()
	case r.Pending != nil:
		return v.checkPending(r.Pending)
	case r.LeftOut != nil:
		return nil
	}
	*v = validator{messages: v.messages, inSession: r.Session != nil, inGroup: r.Group != nil}
	switch {
	case r.Session != nil:
		return r.Session.validate()
	case r.Group != nil:
		if shared, err := validateFilter(r.Group.Filter); err != nil || !shared {
			return fmt.Errorf("%.80q is not a shared subscription", r.Group.Filter)
		}
	case r.Delayed != nil:
		return r.Delayed.validate()
	case r.Retained != nil:
		if r.Retained.QoS > 2 || len(r.Retained.Payload) == 0 {
			return errors.New("a retained message needs a payload and a QoS from 0 to 2")
		}
		return r.Retained.Validate()
	}
	return nil
}

func (v *validator) checkPending(p *Pending) error {
	switch {
	case !v.inSession && !v.inGroup:
		return errors.New("a pending message must follow a session or a group")
	case p.QoS > 2:
		return fmt.Errorf("invalid QoS %d", p.QoS)
	case p.Released && (p.QoS != 2 || p.PacketID == 0):
		return errors.New("a released message needs QoS 2 and a packet ID")
	case !p.Released && (p.Message < 1 || p.Message > v.messages):
		return fmt.Errorf("message %d is not defined", p.Message)
	case p.Copy != nil && (p.PacketID == 0 || p.Copy.ID > mqtt.MaxLength):
		return errors.New("a copy needs a packet ID and a valid subscription identifier")
	case p.PacketID == 0:
		v.queued = true
		return nil
	case v.inGroup || p.QoS == 0 || v.queued:
		return errors.New("only the first QoS 1 and 2 messages of a session can have packet IDs")
	case v.packetIDs[p.PacketID]:
		return fmt.Errorf("packet ID %d is used twice", p.PacketID)
	}
	if v.packetIDs == nil {
		v.packetIDs = map[uint16]bool{}
	}
	v.packetIDs[p.PacketID] = true
	return nil
}

func (s *Session) validate() error {
	switch {
	case s.Client == "" || !ValidString(s.Client):
		return fmt.Errorf("invalid client ID %.80q", s.Client)
	case !ValidString(s.User):
		return fmt.Errorf("invalid user name %.80q", s.User)
	case s.Bridge != nil && (!ValidString(s.Bridge.ClientID) || len(s.Bridge.ClientID) > store.MaxFact/2):
		return fmt.Errorf("invalid client ID %.80q of a bridge", s.Bridge.ClientID)
	case s.Expiry == 0:
		return errors.New("a session needs an expiry interval")
	case slices.Contains(s.Received, 0):
		return errors.New("0 is not a packet ID")
	}
	for i := range s.Subscriptions {
		if err := s.Subscriptions[i].Validate(); err != nil {
			return err
		}
	}
	return nil
}

// Validate returns an error unless MQTT allows the subscription.
func (s *Subscription) Validate() error {
	shared, err := validateFilter(s.Filter)
	if err == nil && (s.QoS > 2 || s.RetainHandling > 2 || s.ID > mqtt.MaxLength || (shared && s.NoLocal)) {
		return fmt.Errorf("invalid options for the subscription %.80q", s.Filter)
	}
	return err
}

func validateFilter(filter string) (shared bool, err error) {
	_, inner, shared, err := topic.ParseShare(filter)
	if err != nil || !topic.ValidFilter(inner) || !ValidString(filter) {
		return false, fmt.Errorf("invalid topic filter %.80q", filter)
	}
	return shared, nil
}

// Validate returns an error unless MQTT allows the topic and the properties.
func (c *Content) Validate() error {
	if !topic.ValidName(c.Topic) || !utf8.ValidString(c.Topic) {
		return fmt.Errorf("invalid topic %.80q", c.Topic)
	}
	// It comes from a RocketMQ property, which cannot be longer.
	if s := c.ShownAs; s != nil && (!topic.ValidName(*s) || !ValidString(*s) || len(*s) > math.MaxInt16) {
		return fmt.Errorf("a message to %.80q has an invalid shownAs", c.Topic)
	}
	if !ValidString(c.Client) || !ValidString(c.User) {
		return fmt.Errorf("a message to %.80q has an invalid client ID or user name", c.Topic)
	}
	// Longer values cannot be encoded, so the decoder would not notice them.
	ok := len(c.CorrelationData) <= math.MaxUint16 && (c.PayloadFormat == nil || *c.PayloadFormat <= 1)
	for _, s := range []*string{c.ContentType, c.ResponseTopic} {
		ok = ok && (s == nil || ValidString(*s))
	}
	for _, u := range c.UserProperties {
		ok = ok && ValidString(u[0]) && ValidString(u[1])
	}
	if !ok || new(mqtt.Properties).Decode(c.Stored().Forward) != nil {
		return fmt.Errorf("invalid properties in a message to %.80q", c.Topic)
	}
	return nil
}

// ValidString reports whether s is a valid MQTT string [MQTT-1.5.4-1] [MQTT-1.5.4-2].
func ValidString(s string) bool {
	return len(s) <= math.MaxUint16 && utf8.ValidString(s) && !strings.Contains(s, "\x00")
}
