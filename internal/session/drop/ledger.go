// Package drop is the exit for messages that match a session, a shared subscription group or a
// bridge, and are not delivered to it. Every such message passes through Ledger.Drop, which feeds
// the counters, the trace and the command explain.
package drop

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// recentSlots limits the pairs of recipient and topic whose last drop is remembered. A new pair
// replaces the one that has the same slot.
const recentSlots = 2048

// Ledger records dropped messages. The zero value is ready, and it is safe for concurrent use.
type Ledger struct {
	// Trace, if not nil, is called for each drop. It must be set before the first one. It gets a
	// copy, so that the callers' records do not escape to the heap.
	Trace func(recipient string, rec store.Record, why Reason)

	counts [Reasons]atomic.Int64
	recent [recentSlots]slot

	leadersMu  sync.Mutex
	recipients [Reasons]fair.Majority
	publishers fair.Majority // of the drops with the reason Full
}

// Leaders names the clients that account for most of the recent drops.
type Leaders struct {
	Recipients [Reasons]fair.Leader
	Publisher  fair.Leader // of the drops with the reason Full
}

type slot struct {
	mu   sync.Mutex
	key  uint64
	when time.Time
	why  Reason
}

// Drop records that a recipient, which is a client ID or "$share/name/filter", does not get rec. It
// allocates only to remember a longer name than before, and may be called with any lock held.
func (l *Ledger) Drop(recipient string, rec *store.Record, why Reason) {
	l.DropMany(recipient, rec, 1, why)
}

// DropUnread is Drop for n offsets, starting at the given position, whose topics are not known.
func (l *Ledger) DropUnread(recipient string, at store.Position, n int64, why Reason) {
	l.DropMany(recipient, &store.Record{Position: at}, n, why)
}

// DropMany is Drop for n messages on the topic of rec.
func (l *Ledger) DropMany(recipient string, rec *store.Record, n int64, why Reason) {
	l.counts[why].Add(n)
	if l.Trace != nil {
		l.Trace(recipient, *rec, why)
	}
	// Denials are routine and would evict everything else. explain finds them in the rules.
	if why == Denied {
		return
	}
	key, now := keyOf(recipient, rec.Topic), time.Now()
	s := &l.recent[key%recentSlots]
	s.mu.Lock()
	s.key, s.when, s.why = key, now, why
	s.mu.Unlock()

	// A sample is enough, so the event loops do not wait for each other.
	if l.leadersMu.TryLock() {
		l.recipients[why].Add(recipient, float64(n))
		if why == Full {
			l.publishers.Add(rec.Publisher.Client, float64(n))
		}
		l.leadersMu.Unlock()
	}
}

// Leaders must be called every few seconds, because it also discounts the older drops.
func (l *Ledger) Leaders() (all Leaders) {
	now := time.Now()
	l.leadersMu.Lock()
	defer l.leadersMu.Unlock()
	for why := range l.recipients {
		all.Recipients[why] = l.recipients[why].Leader(now)
	}
	all.Publisher = l.publishers.Leader(now)
	return all
}

func keyOf(recipient, name string) uint64 {
	return 31*xxhash.Sum64String(recipient) + xxhash.Sum64String(name)
}

// Count returns the number of drops with the given reason.
func (l *Ledger) Count(why Reason) int64 { return l.counts[why].Load() }

// Last returns the last drop of a message on a topic for a recipient, if it is still remembered. An
// empty topic selects the calls to DropUnread.
func (l *Ledger) Last(recipient, name string) (why Reason, when time.Time, found bool) {
	key := keyOf(recipient, name)
	s := &l.recent[key%recentSlots]
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.why, s.when, s.key == key
}
