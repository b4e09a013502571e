package share

import (
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Member is a connected client, as its groups see it. Two values are equal when they are the same connection. Groups call Room, Offer and Adopt with their locks held.
type Member interface {
	// ID is the client id.
	ID() string
	// IsKept reports whether the client stays a member when its connection has ended.
	IsKept() bool
	// Joined tells the member, which is one from now on, whom to resume when it has room (Group.Resume).
	Joined(g *Group)
	// Room is how many messages the member takes before it acknowledges one, and how many it may have under way at all.
	Room() (free, window int)
	// Offer sends rec to the member, through its subscription to this group, if it takes it.
	Offer(rec *store.Record, through *router.Subscription, group string) Answer
	// Adopt makes those messages of QoS 1 the member's own that it has not acknowledged and got through a group. It returns where they are.
	Adopt(group string) []store.Position
}

// Answer is what became of a message that was offered to a member.
type Answer byte

// Answers.
const (
	Full    Answer = iota // the member has no room, or is leaving
	Denied                // it may not read the topic
	Sent                  // it has it
	Pending               // and an acknowledgement will end the delivery
)
