package share

import (
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/session/waiting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Member is a connected client in a group. Two values are equal if they represent the same
// connection. Groups call Room, Offer, Adopt and Inspect with their locks held.
type Member interface {
	// ID returns the client ID.
	ID() string
	// IsPersistent reports whether the client remains a member after its connection ends.
	IsPersistent() bool
	// Joined is called when the client has joined g. From then on, the member must call g.Resume
	// whenever it has room for more messages.
	Joined(g *Group)
	// Room returns how many more messages the member can accept, and the total size of its window.
	Room() (free, window int)
	// Offer tries to send rec to the member, using its subscription to the group. If the answer is
	// Pending, qos is the QoS of the delivery. With holdQoS2, a delivery that would have QoS 2 is
	// answered with Full. The group cannot work out the QoS itself, because the member's lock
	// guards the subscription's options, and a repeated SUBSCRIBE changes them.
	Offer(rec *store.Record, through *router.Subscription, group string, holdQoS2 bool) (answer Answer, qos byte)
	// Adopt transfers the unacknowledged QoS 1 messages from a group to the member's own session,
	// and returns their positions.
	Adopt(group string) []store.Position
	// Inspect describes the member's work for a group, and shows it to s unless that is nil.
	Inspect(group string, s *waiting.Search) MemberState
}

// MemberState is the result of Member.Inspect.
type MemberState struct {
	Unacknowledged int
	HasOldest      bool // one of them is the oldest message of the search so far
	// Cause is what that message is waiting for, or else what a new one would wait for.
	Cause waiting.Cause
	Err   error
}

// Answer is the result of offering a message to a member.
type Answer byte

// The results of Member.Offer.
const (
	Full     Answer = iota // the member has no room, or is leaving
	Denied                 // the member may not read the topic
	TooLarge               // the message exceeds the member's Maximum Packet Size
	Sent                   // the member took the message, and no acknowledgment will follow
	Pending                // the member took the message, and will acknowledge it
)
