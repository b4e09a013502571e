package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// subscription is one entry of a subscriptionSet.
type subscription struct {
	router.Subscription
	share          string // "$share/name/filter"; empty when not shared
	replaces       bool   // there was one with this filter, which became it
	replay         bool   // store.Subscription.Replay; link.mu guards it
	owed           *replay
	since          int64 // store.Subscription.Since
	retainHandling byte
	history        *int64           // Unix milliseconds from which on it wants what is in the log; nil: it begins now. See history.go
	routed         []store.Position // messages at or above these positions certainly come from the tail; below, only those in between do. See lateretained.go
	between        []store.Position // retained messages from Start on and below routed that came from the tail
	missing        []store.Position // where it begins below the end of the log, until that is in the store; see rewindLocked
	moved          []*subscription  // those whose start rewindLocked has moved, until that is
}

// subscriptionSet holds the subscriptions of a client. link.mu guards it.
type subscriptionSet struct {
	byName map[string]*subscription // by filter as subscribed
	index  *subIndex                // built on demand, and reset by every change
}

// indexLocked returns the index of the subscriptions that are not shared.
func (set *subscriptionSet) indexLocked(clientID string) *subIndex {
	if set.index == nil {
		set.index = newSubIndex(clientID, set.byName)
	}
	return set.index
}

// name is the topic filter as subscribed.
func (s *subscription) name() string {
	if s.share != "" {
		return s.share
	}
	return s.Filter
}

// takeOptionsLocked takes over the options of next.
func (s *subscription) takeOptionsLocked(next *subscription) {
	s.QoS = next.QoS
	s.NoLocal = next.NoLocal
	s.RetainAsPublished = next.RetainAsPublished
	s.ID = next.ID
	s.retainHandling = next.retainHandling
}

func (s *subscription) stored() store.Subscription {
	return store.Subscription{
		Filter:            s.name(),
		QoS:               s.QoS,
		NoLocal:           s.NoLocal,
		RetainAsPublished: s.RetainAsPublished,
		RetainHandling:    s.retainHandling,
		ID:                s.ID,
		Start:             s.Start,
		Since:             s.since,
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
	s.ID = from.ID
	s.Start, s.since = from.Start, from.Since
	s.replay = from.Replay
	return s
}

func (set *subscriptionSet) setMany(many bool) {
	for _, s := range set.byName {
		s.SetMany(many)
	}
}

// p2p reports whether s is that subscription.
func (s *subscription) p2p() bool { return s.Filter == store.P2P }

// countFiltersLocked returns how many subscriptions the client has made.
func (set *subscriptionSet) countFiltersLocked() int {
	n := len(set.byName)
	if set.byName[store.P2P] != nil {
		n--
	}
	return n
}

// hasFilterLocked reports whether a subscription has this filter.
func (set *subscriptionSet) hasFilterLocked(filter string) bool {
	for _, s := range set.byName {
		if s.Filter == filter {
			return true
		}
	}
	return false
}

// replay is the retained messages that a new subscription begins with [MQTT-3.3.1-9]. The session's task reads and
// sends them, in the client's window as everything else.
//
// They are the state as of the moment at which the subscription was routed: what is published later comes through the log, or, at QoS 0,
// on its own way, and must not be followed by what it replaced. So a retained record is left out when it, by its place, if it has one,
// comes through the log (comesAnywayLocked), or when a newer one of its topic was sent since SUBSCRIBE came (retainedDelivery.overtaken).
type replay struct {
	sub    *subscription
	number uint64           // counts the replays of this connection
	routed bool             // the subscription is, and end and below are set
	end    []store.Position // of the log at that moment: what was appended before it is waited for
	below  []store.Position // what is at or above is handed over by the tail for certain
	begun  bool             // it is being read
	after  string           // where to go on reading
	read   bool             // all of them
	late   bool             // it is one message that comes late; see Manager.late
	recs   []store.Record
	readAt int64 // the end of the embedded log before recs were read, for records without an offset
}

// Values of Retain Handling.
const (
	retainAlways = 0
	retainIfNew  = 1
	retainNever  = 2
)
