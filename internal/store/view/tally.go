package view

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// Tally counts the persistent sessions and the delayed messages of a view. A view also has a
// session for each client that only has a will, and those sessions are not counted, because they
// end with their connection.
//
// The counts are not stored, so that they cannot go stale when an older version uses the view.
type Tally struct {
	Usage   store.Usage
	offline atomic.Int64

	mu       sync.Mutex
	earliest earliestDue // see TakeEarliest
}

// tallyDelta is a transaction's effect on a Tally.
type tallyDelta struct {
	changes  []tallyChange
	offline  int64
	earliest earliestDue
}

// tallyChange adds (n is 1) or removes (n is -1) a persistent session or a delayed message.
type tallyChange struct {
	client, principal string
	n                 int64
}

// add counts a session n times. h may be nil.
func (d *tallyDelta) add(client string, h *Head, n int64) {
	if h == nil || h.Expiry == 0 {
		return
	}

	// An update removes a session and adds it again. Nobody must see the count in between.
	if last := len(d.changes) - 1; last >= 0 && d.changes[last] == (tallyChange{client, h.Principal, -n}) {
		d.changes = d.changes[:last]
	} else {
		d.changes = append(d.changes, tallyChange{client, h.Principal, n})
	}

	if store.IsDelayedKey(client) {
		if n > 0 {
			_, due, _ := store.SplitDelayedKey(client)
			d.earliest.note(due)
		}
	} else if !h.Connected || h.ExpiresAt != 0 { // MarkConnectionLost leaves Connected set
		d.offline += n
	}
}

// Load counts the sessions in r. It reads the keys of all sessions, so it is meant for startup.
func (t *Tally) Load(r pebble.Reader) error {
	*t = Tally{}
	var delta tallyDelta
	err := kv.Each(r, []byte{keySession}, func(key, value []byte) error {
		if name, rest := splitName(key); len(rest) == 1 && rest[0] == partHead {
			h, d := Head{}, Decoder{B: value}
			h.read(&d) // a damaged head is reported when its session is loaded
			delta.add(string(name), &h, 1)
			t.apply(&delta)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("count sessions: %w", err)
	}
	t.earliest = earliestDue{} // these messages are not new
	return nil
}

// Add accounts for the changes that x has made since the previous call. Call it after Apply.
func (t *Tally) Add(x *Txn) { t.apply(&x.tally) }

// apply adds d to the counts, and empties it.
func (t *Tally) apply(d *tallyDelta) {
	for _, c := range d.changes {
		if !store.IsDelayedKey(c.client) {
			t.Usage.Sessions.Add(store.HolderOf(c.principal), c.n)
			continue
		}
		user := delayedHolder(c.principal)
		_, _, size := store.SplitDelayedKey(c.client)
		t.Usage.Delayed.Add(user, c.n)
		t.Usage.DelayedBytes.Add(user, c.n*size)
	}
	t.offline.Add(d.offline)

	if d.earliest.ok {
		t.mu.Lock()
		t.earliest.note(d.earliest.due)
		t.mu.Unlock()
	}
	*d = tallyDelta{changes: d.changes[:0]}
}

// Persistent returns the number of sessions that outlive their connection.
func (t *Tally) Persistent() int64 { return t.Usage.Sessions.Total() }

// Offline returns the number of persistent sessions whose connection is known to have ended. It
// omits a session that never expires if its node crashed while the client was connected.
func (t *Tally) Offline() int64 { return t.offline.Load() }
