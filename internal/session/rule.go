package session

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file holds the rule for which messages a session gets. Live delivery, catch-up, retained
// messages, resends and imported backlogs apply it to a connected client. Stored applies it to an
// offline session, for the backlog, export, retention and shared subscription groups.

// selection is the result of the rule for one message.
type selection byte

const (
	unwanted  selection = iota // no subscription asks for the message
	forbidden                  // a subscription asks for it, but the session may not read it
	selected
)

// apply decides whether a session gets rec, given the subscriptions in set that match the topic and
// the hash of its client ID.
//
// It merges them into d, with the highest QoS and all subscription identifiers, each of them once
// [MQTT-3.3.4-2] [MQTT-3.3.4-4]. For a forbidden message, d.qos is the QoS that it would have had.
// sent lists the messages that a subscription has already received. If the caller has set d.copy,
// only those subscriptions count.
func (d *delivery) apply(
	rec *store.Record, subs []*router.Subscription, set *subscriptionSet, origin uint64, sent []earlyRetained,
) (result selection) {
	d.p2p = true // until a subscription other than p2p selects the message
	for _, s := range subs {
		// A subscription asks for a message from before its start only if it inherits the message
		// from an ended filter.
		granted, asks, isQueued := s.QoS, s.Precedes(rec), set.queuing.queues(s, rec)
		if !asks {
			// The QoS does not rise, or store.Session.Sent2 could make the delivery look started.
			inherited, inherits := set.ended.InheritedQoS(rec, s.Since, origin)
			granted = min(granted, inherited)
			asks = inherits && (isQueued || min(granted, rec.QoS) > 0)
		}
		qos := min(granted, rec.QoS) // [MQTT-3.8.4-8]
		if qos == 0 && isQueued && set.queuing.isAcknowledged {
			qos = max(granted, 1)
		}

		switch {
		case s.Ended || !asks:
		case !d.copy.Includes(s.ID) && s.Filter != store.P2P:
		case s.NoLocal && rec.Origin == origin: // [MQTT-3.8.3-3]
		case rec.Retain && slices.Contains(sent, earlyRetained{s, rec.Position}):
			// The subscription would get the message twice; see retained_early.go.
		case !s.MayRead(rec.Topic):
			// One subscription that may read the message is enough, so this never undoes selected.
			result, d.forbiddenQoS = max(result, forbidden), max(d.forbiddenQoS, qos)
			d.queued = d.queued || isQueued
		default:
			result, d.qos, d.queued = selected, max(d.qos, qos), d.queued || isQueued
			d.p2p = d.p2p && s.Filter == store.P2P
			d.retain = d.retain || (s.RetainAsPublished && rec.Retain)
			d.withPublisher = d.withPublisher || s.WithPublisher
			if s.ID != 0 {
				d.ids = append(d.ids, s.ID)
			} else if s.Filter != store.P2P {
				d.unidentified = true
			}
		}
	}
	if len(d.ids) > 1 {
		slices.Sort(d.ids)
		d.ids = slices.Compact(d.ids)
	}

	// The QoS tells the caller whether live delivery or catch-up has to count the denial.
	if result == forbidden {
		d.qos = d.forbiddenQoS
	}
	return result
}

// waitsInLog reports whether a session gets a QoS 1 or 2 message at the given position by catching
// up. A QoS 2 delivery must not start twice. sent2 is store.Session.Sent2.
func waitsInLog(at store.Position, qos byte, sent2 []store.Position) bool {
	at.Offset--
	return qos == 1 || (qos == 2 && !at.Below(sent2))
}

// waitsInLog also covers QoS 0, which is only delivered live unless it is queued. early may be nil.
func (d *delivery) waitsInLog(rec *store.Record, sent2 []store.Position, early *cursor.Early) bool {
	if d.qos == 0 {
		return d.queued && !early.HasSent(rec)
	}
	return waitsInLog(rec.Position, d.qos, sent2)
}

// readableBy returns the router.Subscription.Only that the given permissions impose on s.
func (s *subscription) readableBy(client string, may *acl.Permissions) func(name string) bool {
	if s.p2p() {
		for _, filter := range p2pFilters(client) {
			if d, only := may.MaySubscribe(filter); !d.Allowed || only != nil {
				return func(name string) bool { return may.MayRead(name).Allowed }
			}
		}
		return nil
	}
	filter := s.name()
	// A suspended member gets nothing new, but may complete the deliveries that have started.
	if s.share != "" && !may.MayJoin(s.share).Allowed && !slices.Contains(may.DeniedFilters(), s.share) {
		filter = s.Filter
	}
	d, only := may.MaySubscribe(filter)
	if !d.Allowed {
		return func(string) bool { return false }
	}
	return only
}

// mayReadLocked decides about a message that was assigned to the session earlier, by a delivery or
// an import. group is the shared subscription that it came through, if any. If no subscription
// matches any longer, matched is false, and the permission for the topic itself has to decide.
func (set *subscriptionSet) mayReadLocked(client, name, group string) (allowed, matched bool) {
	if s := set.find(group); s != nil {
		return s.MayRead(name), true
	}
	var room [4]*router.Subscription
	index := set.indexLocked(client)
	subs := index.match(room[:0], name)
	for _, s := range index.shared {
		if topic.Match(s.Filter, name) {
			subs = append(subs, s)
		}
	}
	return slices.ContainsFunc(subs, func(s *router.Subscription) bool { return s.MayRead(name) }), len(subs) > 0
}

// narrow describes the backlog of s to the store; see store.Events.Narrow. s.Only must reflect the
// union of the given permissions. The results stay valid if s changes.
func (s *subscription) narrow(origin uint64, anyOf ...*acl.Permissions) (filters []string, wants func(*store.Record) bool) {
	if s.Only == nil || s.p2p() {
		filters, anyOf = []string{s.Filter}, nil
	}
	for _, may := range anyOf {
		filters = append(filters, may.Narrow(s.Filter)...)
	}
	needsMark := s.QoS == 0
	if s.Only == nil && !s.NoLocal && !needsMark {
		return filters, nil
	}
	subs, set := []*router.Subscription{{NoLocal: s.NoLocal, Only: s.Only}}, new(subscriptionSet)
	return filters, func(rec *store.Record) bool {
		return (rec.Queued || !needsMark) && new(delivery).apply(rec, subs, set, origin, nil) == selected
	}
}
