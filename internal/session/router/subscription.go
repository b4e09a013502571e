// Package router finds the subscriptions that match each message's topic, and passes the message to
// the owners of those subscriptions.
//
// The store calls Deliver for live delivery, and sessions call Add and Remove. Deliver never waits
// for Add or Remove.
package router

import (
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Target receives messages. It is a connected session or a shared subscription group.
type Target interface {
	// Deliver receives rec along with the target's matching subscriptions, of which there is at
	// least one. It must not block. rec and subs are valid only during the call, and so are the
	// record's bytes and strings. See store.Record.Keep.
	Deliver(rec *store.Record, subs []*Subscription)
}

// BatchTarget is implemented by a Target that takes several records at a lower cost than one at a
// time.
type BatchTarget interface {
	// DeliverBatch is Deliver for records that match the same subscriptions.
	DeliverBatch(recs []store.Record, subs []*Subscription)
}

// Subscription is one topic filter of one target. Target and Filter must not change while the
// subscription is in the router.
type Subscription struct {
	Target Target
	// Filter is the topic filter without "$share/name/".
	Filter string

	// The subscription options belong to the target and are guarded by its lock. The router does
	// not read them.
	QoS               byte
	NoLocal           bool
	RetainAsPublished bool
	WithPublisher     bool             // store.Subscription.WithPublisher
	ID                uint32           // subscription identifier, or 0 for none
	Start             []store.Position // records below these positions predate the subscription
	Since             int64            // store.Subscription.Since
	// Only reports whether the target may read a matching topic. It is nil if the target may read
	// all of them.
	Only func(name string) bool

	// Ended is set by the target, under its own lock, when it removes the subscription. A message
	// that the router has already matched must then not be delivered [MQTT-3.10.4-3].
	Ended bool

	many   atomic.Bool // the target may have another subscription that matches the same topic
	slot   int         // index in its list; guarded by the trie's writer lock
	serial uint64      // assigned by Router.AddNew, and otherwise 0
}

// Precedes reports whether rec was published after the subscription's start.
func (s *Subscription) Precedes(rec *store.Record) bool {
	return s.Wants(rec.PublishedAt()) && (rec.NextSubscription == 0 || s.serial < rec.NextSubscription)
}

// Wants reports whether the record at position p is at or after the subscription's start.
func (s *Subscription) Wants(p store.Position) bool {
	if p.Offset < 0 {
		return true // a QoS 0 message without an offset is always new
	}
	for _, from := range s.Start {
		if from.Queue == p.Queue {
			return p.Offset >= from.Offset
		}
	}
	return true
}

// MayRead reports whether the target may read a topic that matches the filter.
func (s *Subscription) MayRead(name string) bool { return s.Only == nil || s.Only(name) }

// SetMany sets whether the target has more than one subscription. The flag must be set on all of
// the target's subscriptions before the second one is added. The router then groups their matches,
// so that the target receives each message only once [MQTT-3.3.4-2].
func (s *Subscription) SetMany(many bool) { s.many.Store(many) }
