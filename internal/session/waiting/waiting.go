// Package waiting finds the oldest message that a session or a group has not finished, and says
// what it is waiting for.
//
// Deliveries record no times. Instead, a Timeline notes every few seconds where the log ends, which
// gives each position an age. The cost therefore does not depend on the rate of messages.
package waiting

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Cause is what a message is waiting for.
type Cause uint8

// The causes. The first five are up to the subscriber, and the others to the node.
const (
	Acknowledgment Cause = iota + 1 // of this message, or of those that fill the send window
	Connection                      // the client does not read fast enough
	OfflineMember                   // a session must finish a QoS 2 delivery of an ordered group
	EligibleMember                  // no connected member may receive the message
	Receiver                        // the other side of a consumer; see Holdup

	Authorization // the authorization server
	Memory        // the budget for large payloads
	Store         // a read or a write
	Assignment    // the node is not sure that it still holds its part of a group
	CatchUp       // nothing is blocked, but older messages come first
)

// IsSubscriber reports whether it is up to the subscriber to end the wait.
func (c Cause) IsSubscriber() bool { return c <= Receiver }

// Wait describes the oldest waiting message of a session or a group.
type Wait struct {
	Since    time.Time // when the message was first seen; zero if none is waiting
	At       store.Position
	InFlight bool // At is the message's own position, and not a cursor's

	Cause Cause
	// Client is the session, or the member that a group is waiting for. Group is the group that the
	// message belongs to. Either may be empty.
	Client, Group string
	Err           error   // the last error of the cause, if any
	Holdup        *Holdup // nil unless Client is a consumer

	Lag       int64 // see cursor.List.Lag
	Postponed int64 // the messages that have arrived since a session fell behind
	// Publisher is the client that has sent most of the messages that have arrived lately.
	Publisher fair.Leader
}

// Holdup is what a bridge, a webhook or a subscription of the program knows about its receiver.
type Holdup struct {
	For, Remedy string    // For completes "waiting for"
	Err         string    // the last error, if any
	Since       time.Time // when its oldest message in memory arrived, or the zero time

	Failing bool // the last attempt failed, so a new message would wait too
	// Silent means that the wait needs no further problem, because the consumer reports its own or
	// is configured to wait.
	Silent bool
}
