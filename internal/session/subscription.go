package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// subscription is one entry of a subscriptionSet.
type subscription struct {
	router.Subscription
	share          string // "$share/name/filter", or empty if the subscription is not shared
	pendingReplay  *replay
	retainHandling byte
	replaces       bool // an existing subscription with this filter took over these options
	replay         bool // store.Subscription.Replay; link.mu guards it
	replayOmitted  bool // the store knew of no retained message at SUBSCRIBE; link.mu guards it
	// the requested start time in Unix milliseconds, or nil; see history.go
	history *int64
	// liveFrom holds the positions from which messages are certain to arrive through live delivery.
	// Of the earlier messages, only those in sentLive were delivered live. See retained_late.go.
	liveFrom []store.Position
	// sentLive lists the retained messages between Start and liveFrom that were delivered live.
	sentLive []store.Position
	// rewindTo holds the start positions that lie before the end of the log. It is cleared once
	// they have been stored. See Client.rewindLocked.
	rewindTo []store.Position
	// moved lists the other subscriptions whose start positions rewindLocked has advanced. It is
	// cleared once they have been stored.
	moved []*subscription
}

// name returns the topic filter as the client sent it, including any "$share/name/" prefix.
func (s *subscription) name() string {
	if s.share != "" {
		return s.share
	}
	return s.Filter
}

// takeOptionsLocked copies the subscription options of another subscription to s.
func (s *subscription) takeOptionsLocked(next *subscription) {
	s.QoS = next.QoS
	s.NoLocal = next.NoLocal
	s.RetainAsPublished = next.RetainAsPublished
	s.WithPublisher = next.WithPublisher
	s.ID = next.ID
	s.retainHandling = next.retainHandling
}

// copyRequest returns s as SUBSCRIBE has asked for it, without the state of its routing.
func (s *subscription) copyRequest() *subscription {
	request := &subscription{share: s.share, history: s.history}
	request.Filter, request.Target = s.Filter, s.Target
	request.takeOptionsLocked(s)
	return request
}

func (s *subscription) stored() store.Subscription {
	return store.Subscription{
		Filter:            s.name(),
		QoS:               s.QoS,
		NoLocal:           s.NoLocal,
		RetainAsPublished: s.RetainAsPublished,
		WithPublisher:     s.WithPublisher,
		RetainHandling:    s.retainHandling,
		ID:                s.ID,
		Start:             s.Start,
		Since:             s.Since,
		Replay:            s.replay,
	}
}

func subscriptionOf(from *store.Subscription) *subscription {
	s := &subscription{retainHandling: from.RetainHandling}
	s.Filter = from.Filter
	if _, inner, shared, err := topic.ParseShare(from.Filter); shared && err == nil {
		s.share, s.Filter = from.Filter, inner
	}
	s.QoS = from.QoS
	s.NoLocal = from.NoLocal
	s.RetainAsPublished = from.RetainAsPublished
	s.WithPublisher = from.WithPublisher
	s.ID = from.ID
	s.Start, s.Since = from.Start, from.Since
	s.replay = from.Replay
	return s
}

func (set *subscriptionSet) setMany(many bool) {
	for _, s := range set.all {
		s.SetMany(many)
	}
}

// p2p reports whether s is the implicit p2p subscription.
func (s *subscription) p2p() bool { return s.Filter == store.P2P }

// countFiltersLocked returns the number of subscriptions, excluding the p2p subscription.
func (set *subscriptionSet) countFiltersLocked() int {
	n := len(set.all)
	if set.find(store.P2P) != nil {
		n--
	}
	return n
}

// replay is the delivery of retained messages to a new subscription [MQTT-3.3.1-9]. The session's
// task reads and sends them, subject to the same flow control as other messages.
//
// A replay represents the state at the moment when the subscription was added to the router. Later
// messages arrive through the log or, at QoS 0, directly. Such a message must never be followed by
// the older message that it replaced. A retained message is therefore skipped if its position shows
// that it will arrive through the log (arrivesViaLogLocked), or if a newer message on its topic has
// been sent since SUBSCRIBE (retainedDelivery.overtaken).
type replay struct {
	sub    *subscription
	number uint64 // sequence number within the connection
	// the subscription is in the router, and the end and liveFrom fields are set
	routed bool
	// the end of the log when the subscription was routed; FindRetained waits for this position
	end      []store.Position
	liveFrom []store.Position // messages at or after these positions arrive through live delivery
	begun    bool             // reading has started
	after    string           // the pagination token for FindRetained
	before   string           // the token with which recs was read
	read     bool             // the last page has been read
	late     bool             // a late message that follows the first replay; see retained_late.go
	recs     []store.Record
	// the end of the embedded log just before recs was read; used for records without an offset
	readAt    int64
	lateTopic string // the topic, if the replay consists of one late message

	// See retained_wait.go. Only the client's task changes these fields, with link.mu held.
	wait       store.RetainedWait
	extended   bool // the wait has been repeated
	unverified bool // the late message has yet to be compared with the view
}

// Values of Retain Handling.
const (
	retainAlways = 0
	retainIfNew  = 1
	retainNever  = 2
)
