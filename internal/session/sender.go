package session

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/session/share"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// sender sends messages to a client, and tracks them until they are acknowledged.
type sender struct {
	*link
	subs     *subscriptionSet
	authz    *authorizer
	retained *retainedDelivery

	// These fields are set while CONNECT is handled.
	sendWindow    int // maximum number of QoS 1 and 2 messages in flight
	clientAliases int // maximum number of topic aliases to assign

	count int64 // PUBLISH packets sent on this connection
	// These counters may wrap around. See State.
	acked, postponed uint32
	window           inflight.Window
	cursors          cursor.List // one for each queue that the subscriptions cover
	// offlineSince is the time, in Unix milliseconds, from which a resumed session reads a newly
	// discovered queue. It is 0 for a new session, which starts such a queue with live delivery.
	offlineSince int64
	// resend holds the unacknowledged packets of earlier connections. They are sent first, in order
	// [MQTT-4.4.0-1].
	resend   []inflight.Entry
	deferred []inflight.Entry // resends that wait for an unavailable queue
	imported *importedBacklog // nil unless the session has messages from an import

	payloads []store.Position // the payloads that this client holds in the payloadBudget

	ordering rare[ordering]
	qos2     rare[outgoingQoS2]
	// store.Session.SentUpTo; messages below it are sent with DUP
	dupBelow []store.Position
	aliases  map[string]uint16 // the assigned topic aliases, by topic

	ids     []uint32               // reused for delivery.ids
	matched []*router.Subscription // reused by mergeMatchingLocked

	groups []*share.Group // the groups that the client is a member of

	retrying bool // the timer for the deferred resends is running
	// a delivery is waiting for room, so an acknowledgment must schedule the task
	waiting bool
	follows bool // the last Progress change had Follows set
	// the first Progress change may no longer be postponed, because it was postponed once already
	// or a PUBACK has arrived
	progressDue bool
	// the last Progress change is out of date, because a message that it lists was acknowledged or
	// the session has read from the log
	stale bool
	// when the session began to delay the checkpoint, in Unix milliseconds, or 0
	delayingSince int64
}

// addCursor adds a cursor for a newly discovered queue.
func (out *sender) addCursor(q store.Queue) *cursor.Cursor {
	out.cursors = append(out.cursors, cursor.Cursor{Queue: q, Live: out.offlineSince == 0, Since: out.offlineSince})
	return &out.cursors[len(out.cursors)-1]
}

// sentUpTo returns, per queue, the offset below which this connection or an earlier one may have
// sent messages. Messages below that offset are redelivered with DUP set. next is the cursor that
// is about to be stored. The result is nil if no message at or after that cursor was sent.
func (out *sender) sentUpTo(next []store.Position, done func(store.Queue) int64) []store.Position {
	v := out.cursors.Positions(done)
	placed := len(v)
	for _, p := range out.dupBelow {
		i := slices.IndexFunc(v, func(at store.Position) bool { return at.Queue == p.Queue })
		if i >= 0 {
			v[i].Offset = max(v[i].Offset, p.Offset)
		} else {
			v = append(v, p) // this connection has no position in the queue
		}
	}
	ahead := len(v) > placed
	for i := range placed {
		ahead = ahead || cursor.Below(next[i], v)
	}
	if !ahead {
		return nil
	}
	return v
}

// reaches reports whether p is at or after the position that v has for the same queue. It returns
// false if v has no such position, which means that the queue was unavailable or was created later.
func reaches(p store.Position, v []store.Position) bool {
	for _, at := range v {
		if at.Queue == p.Queue {
			return p.Offset >= at.Offset
		}
	}
	return false
}
