package view

import (
	"fmt"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// Tally counts the persistent sessions of a view. A view also has a session for each client that
// only has a will, and those sessions are not counted, because they end with their connection.
//
// The counts are not stored, so that they cannot go stale when an older version uses the view.
type Tally struct {
	persistent, offline atomic.Int64
	Delayed             DelayedTally // counts the sessions that hold delayed messages
}

// tallyDelta is a transaction's effect on a Tally.
type tallyDelta struct {
	persistent, offline int64
	delayed             delayedDelta
}

// add counts a session n times. h may be nil.
func (d *tallyDelta) add(client string, h *Head, n int64) {
	if h == nil || h.Expiry == 0 {
		return
	}
	if store.IsDelayedKey(client) {
		d.delayed.add(client, n)
		return
	}
	d.persistent += n
	// MarkConnectionLost sets ExpiresAt, but leaves Connected set.
	if !h.Connected || h.ExpiresAt != 0 {
		d.offline += n
	}
}

// Load counts the sessions in r. It reads the keys of all sessions, so it is meant for startup.
func (t *Tally) Load(r pebble.Reader) error {
	var all tallyDelta
	err := kv.Each(r, []byte{keySession}, func(key, value []byte) error {
		if name, rest := splitName(key); len(rest) == 1 && rest[0] == partHead {
			h, d := Head{}, Decoder{B: value}
			h.read(&d) // a damaged head is reported when its session is loaded
			all.add(string(name), &h, 1)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("count sessions: %w", err)
	}
	t.persistent.Store(all.persistent)
	t.offline.Store(all.offline)
	t.Delayed.messages.Store(all.delayed.messages)
	t.Delayed.bytes.Store(all.delayed.bytes)
	return nil
}

// Add accounts for the changes that x has made since the previous call. Call it after Apply.
func (t *Tally) Add(x *Txn) {
	t.persistent.Add(x.tally.persistent)
	t.offline.Add(x.tally.offline)
	t.Delayed.add(&x.tally.delayed)
	x.tally = tallyDelta{}
}

// Persistent returns the number of sessions that outlive their connection.
func (t *Tally) Persistent() int64 { return t.persistent.Load() }

// Offline returns the number of persistent sessions whose connection is known to have ended. It
// omits a session that never expires if its node crashed while the client was connected.
func (t *Tally) Offline() int64 { return t.offline.Load() }
