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
	sendWindow    int // the most QoS 1 and 2 messages in flight
	clientAliases int // the most topic aliases that the client accepts

	count        int64 // PUBLISH packets of this connection
	window       inflight.Window
	cursors      cursor.List      // one for each queue that a subscription follows
	offlineSince int64            // where a queue that comes to be known begins for a session that was away; 0: with what is handed over
	resend       []inflight.Entry // sent by an earlier connection; first thing to send again, in order [MQTT-4.4.0-1]
	aside        []inflight.Entry // of those, what is out of reach; tried again later
	retrying     bool             // a timer runs that will

	payloads []store.Position // that it holds in the payloadBudget

	ordering ordering
	oldQoS2  oldQoS2
	records  []beginning       // QoS 2 messages in the window that wait to be recorded
	begins   int               // of them, those that the store was told of and has not answered
	begun    chan struct{}     // to be closed when there are none of these; nil: nobody waits
	sent2    []store.Position  // store.Session.Sent2
	first2   []store.Position  // above the QoS 2 deliveries that have begun, see rewindLocked
	old      []store.Position  // store.Session.SentUpTo
	aliases  map[string]uint16 // topic -> alias that the client knows

	ids     []uint32               // memory of delivery.ids
	matched []*router.Subscription // memory of catching up

	groups  []*share.Group // a member of a shared subscription
	waiting bool           // something is owed and there was no room: acknowledgements must schedule
	follows bool           // the last Progress said so
	overdue bool           // the first Progress must not be postponed: it was once, or a PUBACK has arrived
	stale   bool           // since the last Progress an entry of it was acknowledged, or the session read messages
	held    int64          // Unix milliseconds since when the session holds the checkpoint back; 0: it does not
}

// addCursor adds the cursor of a queue that came to be known.
func (out *sender) addCursor(q store.Queue) *cursor.Cursor {
	out.cursors = append(out.cursors, cursor.Cursor{Queue: q, Live: out.offlineSince == 0, Since: out.offlineSince})
	return &out.cursors[len(out.cursors)-1]
}

// sentUpTo is below what a message that next leaves to be read may have been sent before, by this connection or an earlier one; nil: none was.
func (out *sender) sentUpTo(next []store.Position, done func(store.Queue) int64) []store.Position {
	v := out.cursors.Positions(done)
	placed := len(v)
	for _, p := range out.old {
		i := slices.IndexFunc(v, func(at store.Position) bool { return at.Queue == p.Queue })
		if i >= 0 {
			v[i].Offset = max(v[i].Offset, p.Offset)
		} else {
			v = append(v, p) // it has no cursor yet: nothing of it was handed over by this connection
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

// reaches reports whether p is at or above its queue's entry in v; not where there is none: that queue was out of reach, or came to be later.
func reaches(p store.Position, v []store.Position) bool {
	for _, at := range v {
		if at.Queue == p.Queue {
			return p.Offset >= at.Offset
		}
	}
	return false
}
