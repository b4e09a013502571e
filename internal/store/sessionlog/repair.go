package sessionlog

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// A log can be truncated, deleted, or replaced by an empty or older one. A node that notices this
// sets aside the state of each key and rereads the queue from its start. When it reaches the end,
// it appends a state record for every key whose saved state is newer than the state in the log. All
// nodes that knew the key do so, and the first record is accepted. A node that has a newer state
// then tries again.
//
// The saved states are stored in the database, so the repair survives a restart and needs no memory
// even for a million sessions.

// savedState is the state that a key had on this node before its queue was reread.
type savedState struct {
	last, time int64  // head.last and head.versionTime; time is 0 if saved with keepMissing
	body       []byte // body of the state record that restores the key
}

func (r *savedState) encode() []byte {
	return append(binary.AppendVarint(binary.AppendVarint(nil, r.last), r.time), r.body...)
}

func (r *savedState) decode(b []byte) error {
	d := newDecoder(b)
	r.last, r.time = d.Int(), d.Int()
	r.body = d.B
	return d.Err
}

// isNeeded reports whether the saved state is newer than the key's current head h. A state that
// another node has restored counts as being as old as the records that it was derived from. Offsets
// are compared only if the times are equal, because the offsets may belong to different logs.
func (r *savedState) isNeeded(h *head) bool {
	at := h.versionTime()
	return h.last == none || at < r.time || (at == r.time && h.sourceTime == 0 && h.last < r.last)
}

const (
	repairChunk = 1000 // keys written to the view per batch
	// maxRepairs is the limit on the keys examined per call, and on the records in flight.
	maxRepairs     = 5000
	repairInterval = time.Second // delay before the restored keys are checked again
)

// Rebuild discards the state of queue q so that it can be rebuilt from the log. from is the log's
// new first offset. The caller must continue reading at the offset that Next returns, and then call
// Begin. Any state that turns out to be missing from the log is appended again.
//
// If gap is true, the log has trimmed records that this node had not read. The node's state is then
// outdated, and is not restored.
func (c *Core) Rebuild(q int, from int64, gap bool) error {
	qu := &c.queues[q]
	return qu.update(func() error {
		if err := qu.cancelSkipLocked(); err != nil {
			return err
		}

		// A snapshot that was only just loaded may be much older than the log. Saving it would
		// revive the keys that have been deleted since, once their tombstones have expired.
		s, keep := &qu.snapshots, keepNothing
		hasOwnState := s.status == synced && qu.next > s.latest.end
		switch {
		case gap:
			keep = dropSaved
		case hasOwnState || s.status == migrating:
			keep = keepAll
		}
		return qu.clearLocked(from, keep)
	})
}

// keepMode selects what clearLocked saves for repair.
type keepMode byte

const (
	dropSaved   keepMode = iota // save nothing, and delete the states that were saved earlier
	keepNothing                 // save nothing, but keep the states that were saved earlier
	keepMissing                 // save every key, and restore those that the log lacks entirely
	// keepAll saves every key, and restores those that are missing or older in the log.
	keepAll
)

// clearLocked empties the state of the queue. from is the log's new first offset. readMu must be
// held.
func (qu *queue) clearLocked(from int64, keep keepMode) error {
	// The chains stop first, or they would act on an incomplete view and on old records.
	qu.writer.suspendQueue(qu.number)
	keys, err := qu.view.keysOf(qu.number)
	if err != nil {
		return err
	}

	x := qu.beginTxnLocked()
	defer x.Close()
	x.rec = &view.Record{}
	for i, key := range keys {
		if err := qu.saveAndRemove(x, key, keep); err != nil {
			return err
		}
		// Chunks bound the memory. After a crash, the queue is cleared again from the start.
		if i%repairChunk == repairChunk-1 {
			if err := x.Apply(); err != nil {
				return err
			}
		}
	}
	if err := x.deleteQueueTables(keep); err != nil {
		return err
	}

	if qu.snapshots.skip != nil { // the records that delete these groups may be skipped
		qu.watch.noteSharesLocked(x.shares, x.now)
	}
	// The count still includes the sessions that an interrupted call removed before a crash.
	miscounted := qu.sessions + x.Sessions()
	qu.sessions -= miscounted
	qu.view.sessions.Add(-miscounted)

	qu.snapshots.closeWriter()
	qu.snapshots = newSnapshots(from, qu.snapshots.phase)
	qu.next, qu.origin, qu.firstTime, qu.clock, qu.lastPurge, qu.bookmark = from, 0, 0, 0, 0, nil
	if keep == keepAll { // the restored groups may name nodes that the new log does not describe
		qu.lostPeers = qu.peers
	}
	qu.peers, qu.heartbeats, qu.serving, qu.atEnd = map[uint64]*peer{}, heartbeats{}, false, false
	return qu.commit(x)
}

// deleteQueueTables deletes what remains of a queue after its keys have been removed, such as its
// node table and its indexes.
func (x *txn) deleteQueueTables(keep keepMode) error {
	// node IDs are specific to this queue, so other queues are unaffected
	for node := range x.peers {
		if err := x.DeleteCheckpoint(int64(node)); err != nil {
			return err
		}
	}

	letters := []byte{keyOwned, keyTombstone, keyPeer, keyShare, keyDueWills, keyLate}
	if keep == dropSaved {
		letters = append(letters, keyRepair)
	}
	for _, letter := range letters {
		if err := x.DeleteAll(queueKey(letter, x.q)); err != nil {
			return err
		}
	}
	return nil
}

// saveAndRemove removes a key from the view. If the keepMode requires it, the key's state is first
// saved for repair. readMu must be held.
func (qu *queue) saveAndRemove(x *txn, key string, keep keepMode) error {
	h, err := qu.view.headOf(key)
	if err != nil {
		return err
	}

	// A recent tombstone is saved too, or a log that has lost the deletion would revive the key.
	isExpired := h.tombstone && qu.clock-h.time > tombstoneTTL
	if keep >= keepMissing && h.last != none && !isExpired {
		if err := qu.saveStateLocked(x, key, &h, keep); err != nil {
			return err
		}
	}

	if err := x.removeAll(key); err != nil {
		return err
	}
	return x.Delete(headKey(key))
}

// saveStateLocked saves the state of a key whose head is h. readMu must be held.
func (qu *queue) saveStateLocked(x *txn, key string, h *head, keep keepMode) error {
	earlier, err := qu.view.savedStateOf(int(x.q), key)
	if err != nil {
		return err
	}
	// An unfinished repair has yet to restore a newer state, of which this may be the only copy.
	if earlier != nil && earlier.isNeeded(h) {
		return nil
	}

	body, err := stateOf(qu.view.db, int(x.q), key, h)
	if err != nil {
		return err
	}
	r := savedState{h.last, h.versionTime(), body}
	if keep == keepMissing {
		r.time = 0 // any state that the log has then counts as newer
	}
	return x.Set(repairKey(x.q, key), r.encode())
}

func repairKey(q uint16, key string) []byte { return append(queueKey(keyRepair, q), key...) }

// savedStateOf returns the saved state of a key, or nil if there is none.
func (v *localView) savedStateOf(q int, key string) (*savedState, error) {
	value, err := kv.Get(v.db, repairKey(uint16(q), key))
	if err != nil || value == nil {
		return nil, err
	}
	r := new(savedState)
	return r, r.decode(value)
}

// reopenChainsLocked resynchronizes the chains of queue q with the view after the queue has been
// reread, and makes the queue ready. readMu and mu must be held.
func (w *writer) reopenChainsLocked(q int, e *effects) error {
	chains := w.listChainsLocked(q)
	for _, ch := range chains {
		if err := w.reloadChainLocked(ch, e); err != nil {
			return err
		}
	}

	// A chain that sent a record any earlier would base it on the new head, before it has dropped
	// the work that the missed records have made obsolete.
	w.local[q].ready = true

	// The keys without a chain may need a record too.
	if err := w.repairSomeLocked(q, e); err != nil {
		return err
	}
	if err := w.releaseStraysLocked(q, e); err != nil {
		return err
	}

	for _, ch := range chains {
		// A head that is about to change is reconciled when the record is read back. Doing so now
		// would disconnect a client whose ownership the state record is going to restore.
		if ch.inFlight == nil && ch.lostState == nil {
			w.reconcile(ch, e)
		}
		w.advance(ch, e)
	}
	return nil
}

// reloadChainLocked gives a chain the head from the reread view, and makes up for the records that
// the chain has not seen. readMu and mu must be held.
func (w *writer) reloadChainLocked(ch *chain, e *effects) error {
	h, err := w.view.headOf(ch.key)
	if err != nil {
		return err
	}

	// The chain's own record must not be mistaken for another node's activity.
	known := ch.head
	if f := ch.inFlight; f != nil && f.readBack != nil && f.readBack.accepted {
		known = *f.readBack.after
	}
	ch.head = h
	w.resumeInFlight(ch, e)

	// Another node may have served the client in the meantime, and the queued changes would
	// overwrite its newer ones. In the other roles, reconcile can tell from the head's owner.
	missedRecords := h.last != none && h.versionTime() > known.versionTime()
	if missedRecords && (ch.role == roleOutsider || ch.role == roleConnecting) {
		session, err := view.HeadOf(w.view.db, ch.key)
		if err != nil {
			return err
		}
		w.loseOwnership(ch, w.opts.Taken, e)
		w.noteRival(ch, session == nil, e)
	}
	w.findLostLocked(ch)
	return nil
}

// repairProgress tracks the repair of a queue. The repair makes repeated passes, called rounds,
// over the saved states until none of them is needed.
type repairProgress struct {
	active     bool      // the database may contain saved states
	next       string    // the key at which the current round continues
	incomplete bool      // the current round has found a state that is still needed
	nextRound  time.Time // when the next round starts
}

// repairSome is like repairSomeLocked, but only readMu must be held.
func (w *writer) repairSome(q int, e *effects) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.repairSomeLocked(q, e)
}

// repairSomeLocked processes a batch of saved states. It restores those that the log lacks and
// deletes the rest. readMu and mu must be held.
func (w *writer) repairSomeLocked(q int, e *effects) error {
	r, now := &w.local[q].repair, w.opts.Now()
	if !r.active || now.Before(r.nextRound) || len(w.local[q].sent) >= maxRepairs {
		return nil
	}
	x := view.Begin(w.view.db)
	defer x.Close()
	prefix := queueKey(keyRepair, uint16(q))
	scanned, next := 0, ""
	var obsolete [][]byte
	err := kv.Range(w.view.db, repairKey(uint16(q), r.next), kv.PrefixEnd(prefix), func(dbKey, value []byte) error {
		key := string(dbKey[len(prefix):])
		scanned++
		if scanned > maxRepairs {
			next = key
			return kv.Stop
		}
		needed, err := w.repairOne(q, key, value, e)
		if !needed && err == nil {
			obsolete = append(obsolete, bytes.Clone(dbKey))
		}
		r.incomplete = r.incomplete || needed
		return err
	})
	for _, dbKey := range obsolete {
		if err == nil {
			err = x.Delete(dbKey)
		}
	}
	if err != nil {
		return err
	}
	r.next = next
	if next == "" {
		r.active, r.incomplete, r.nextRound = r.incomplete, false, now.Add(repairInterval)
	}
	return x.Apply()
}

// repairOne restores a key from its saved state if the log lacks it, and reports whether that was
// necessary. The key's chain sends the state record and handles its outcome.
func (w *writer) repairOne(q int, key string, value []byte, e *effects) (needed bool, err error) {
	var r savedState
	if err := r.decode(value); err != nil {
		return false, err
	}
	h, err := w.view.headOf(key)
	if err != nil || !r.isNeeded(&h) {
		return false, err
	}
	ch := w.chains[key]
	if ch == nil {
		ch = w.newChainLocked(key, q, &h)
	}
	w.advance(ch, e)
	return true, nil
}

// newChainLocked creates the chain for a key. mu must be held.
func (w *writer) newChainLocked(key string, q int, h *head) *chain {
	ch := &chain{key: key, q: q, head: *h}
	w.chains[key] = ch
	w.findLostLocked(ch)
	return ch
}

// findLostLocked checks whether the log has lost the state of the chain's key, and if so makes the
// chain restore it before anything else. Otherwise a returning client could find its session
// missing. mu must be held, and the database must be open.
func (w *writer) findLostLocked(ch *chain) {
	ch.lostState = nil
	if !w.local[ch.q].repair.active {
		return
	}
	r, err := w.view.savedStateOf(ch.q, ch.key)
	if err != nil {
		w.view.keeper.Fail(err)
	} else if r != nil && r.isNeeded(&ch.head) {
		ch.lostState = r.body
	}
}

var errUnconfirmed = fmt.Errorf("%w: the session log does not show whether the CONNECT was accepted", store.ErrUnavailable)

// resumeInFlight resolves a record that was in flight while its queue was being reread.
func (w *writer) resumeInFlight(ch *chain, e *effects) {
	switch f := ch.inFlight; {
	case f == nil:
	case f.readBack != nil && f.readBack.accepted:
		w.onReadBack(ch, f.readBack, e)
	// the record is either still in flight or lost
	case f.readBack == nil && ch.head.isBase(&f.record) && f.node == w.local[ch.q].nodeID:
		f.appendTo(ch.q, e)
	case f.readBack == nil && f.request != nil && (f.request.done != nil || f.request.abandoned) && ch.head.versionTime() > f.baseTime:
		// The record may have been accepted in the part of the log that a snapshot skipped. Other
		// records can be repeated safely, but a second connect record would make the first one's
		// will due.
		w.cancelInFlight(ch, e)
		ch.withdrawWillOf(f.request)
		if f.request == ch.request {
			w.failConnect(ch, errUnconfirmed, e)
		}
	default: // the record was rejected, or can no longer be accepted
		w.cancelInFlight(ch, e)
	}
}

// releaseStraysLocked releases the client IDs in queue q that this node owns but has no chain for.
// readMu and mu must be held.
func (w *writer) releaseStraysLocked(q int, e *effects) error {
	return kv.Each(w.view.db, numberKey(keyOwned, uint16(q), w.local[q].nodeID, ""), func(dbKey, _ []byte) error {
		_, key := splitNumber(dbKey)
		if w.chains[key] != nil {
			return nil
		}
		h, err := w.view.headOf(key)
		if err == nil {
			w.releaseStray(key, &h, e)
		}
		return err
	})
}
