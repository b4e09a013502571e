package bridge

import (
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
)

// link is the bridge's side of its connections. It sends the packets that do not come from the
// session, such as subscriptions and pings, and concludes from the answers how far the remote
// broker has come.
type link struct {
	*clock
	config *Config
	in     routes
	log    *throttle.Logger
	state  *state  // records the subscriptions and packet IDs of the remote sessions
	inbox  *inbox  // only read: the remote broker is not calm while it awaits a reply
	outbox *outbox // only read: a request must not take the packet ID of a message

	dialer  dialer
	workers sync.WaitGroup
	remote  *remote // nil while disconnected
	setup   setup   // of the current or last connection
}

// linkStatus is what may change during a connection. It is zero while the link is disconnected.
type linkStatus struct {
	dropsRetain  bool // the remote broker does not support retained messages
	subscribing  bool // the SUBACK for the filter of a rule is pending
	probing      bool // the SUBACK for a probe is pending
	lacksFilter  bool // the remote broker has refused the filter of a rule
	blocked      bool // the store has refused an incoming message, so the others have to wait
	sweeping     bool // see sweepHoldsRetained
	markerIsSlow bool
}

func (l *link) status() linkStatus {
	c, s := l.remote, &l.setup
	if c == nil {
		return linkStatus{}
	}
	return linkStatus{
		dropsRetain: !c.retain, subscribing: s.awaits(requestSubscribe), probing: s.awaits(requestProbe),
		lacksFilter: len(s.refused) > 0, blocked: l.inbox.refusal != nil, sweeping: l.sweepHoldsRetained(),
		markerIsSlow: c.marker.isSlow(l.now),
	}
}

// send queues a packet for the remote broker, if there is a connection.
func (l *link) send(p wire.Packet) {
	if l.remote != nil {
		l.remote.send(p)
	}
}

// findExchange reports whether the QoS 2 exchange with a packet ID is open at the current address,
// and whether the remote session has sent its PUBREC.
func (l *link) findExchange(id uint16) (open, received bool) {
	rs := &l.state.sessions
	return rs.current.outgoing[id] != 0, rs.isAt(id, exchangeReceived)
}

func (l *link) calmAt() time.Time { return l.remote.calmAt() }

// wasQuietWithoutMarker reports whether the remote broker has been quiet since its marker became
// slow.
func (l *link) wasQuietWithoutMarker() bool {
	return l.wasQuiet(l.remote.marker.askedAt.Add(slowMarker))
}

// hasDrained reports whether the wait for the remote backlog, which began at the given time, is
// over.
func (l *link) hasDrained(since time.Time) bool {
	if l.remote.isRocketmqtt {
		// The marker does not cover the backlog of a shared subscription.
		if calm := l.wasCalm(since); !calm || !l.state.sessions.current.hasSharedFilter() {
			return calm
		}
	}
	return l.wasQuiet(since) || l.now.Sub(since) >= maxSnapshotDelay
}

// hasSentRetained reports whether the retained messages of a subscription have come in. They have
// had at least gap to follow the last sign of them.
func (l *link) hasSentRetained(lastSign time.Time, gap time.Duration) bool {
	return l.wasCalm(lastSign.Add(gap)) || (!l.remote.isRocketmqtt && l.hasAnswered(lastSign.Add(maxSnapshotGap)))
}

// hasSentSnapshot is hasSentRetained for subscribeAll.
func (l *link) hasSentSnapshot(lastSign time.Time) bool {
	if l.remote.isRocketmqtt { // one marker covers the whole snapshot
		lastSign = l.setup.subscribedAt
	}
	return !l.setup.awaits(requestSubscribe) && l.hasSentRetained(lastSign, snapshotGap)
}

// subscribeAll subscribes to the filters of all rules, which brings a snapshot.
func (l *link) subscribeAll() {
	l.setup.refused = nil
	l.subscribe(l.in.subscriptions(), true)
}

// probe subscribes to a remote topic.
func (l *link) probe(source string) {
	// Subscribing to the filter of a rule would replace its subscription.
	current := l.state.sessions.current
	if _, subscribed := current.filters[source]; subscribed {
		return
	}

	current.filters[source], l.state.saveNow = 0, true
	filters := []mqtt.SubscribeFilter{{Filter: []byte(source), NoLocal: l.remote.version == mqtt.V5}}
	l.send(&mqtt.Subscribe{PacketID: l.newRequest(requestProbe, source), Filters: filters})
}

// endProbe unsubscribes from a remote topic, unless it is the filter of a rule.
func (l *link) endProbe(source string) {
	if !slices.ContainsFunc(l.in, func(one route) bool { return one.subscription == source }) {
		l.unsubscribe(source)
	}
}
