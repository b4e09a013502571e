package sessionlog

import (
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Next returns the next offset to read from queue q, and the bookmark that was passed to the last
// Read. There is no bookmark while the node looks ahead; see CancelLookAhead.
func (c *Core) Next(q int) (next int64, bookmark []byte) {
	c.queues[q].readMu.Lock()
	defer c.queues[q].readMu.Unlock()
	if k := c.queues[q].snapshots.skip; k.isLookingAhead() {
		return k.next, nil
	}
	return c.queues[q].next, c.queues[q].bookmark
}

// Read applies the records of queue q. The entries must start at the offset that Next returns, and
// be in order and without gaps. next is the offset that follows them, and bookmark is opaque data
// that Next later returns to the reader. An error means that the view has failed and nothing more
// can be applied.
//
// If the node needs to load a snapshot, Next returns a different offset than the one passed to
// Read. The reader must then continue at that offset, and call Begin when it reaches the end again.
func (c *Core) Read(q int, entries []Entry, next int64, bookmark []byte) error {
	entries, more, err := c.queues[q].advanceSkip(entries, next)
	if err != nil {
		return fmt.Errorf("update the session view: %w", err)
	}
	for more {
		// A snapshot describes the state right after the message that contains its begin record, so
		// the batch is split there.
		n, partNext, partBookmark := countThroughBegin(entries), next, bookmark
		more = n < len(entries)
		if more {
			partNext, partBookmark = entries[n].Offset, nil
		}
		jumped, err := c.queues[q].readPart(entries[:n], partNext, partBookmark)
		if errors.Is(err, ErrUpgrade) {
			return err
		}
		if err != nil {
			return fmt.Errorf("update the session view: %w", err)
		}
		more, entries = more && !jumped, entries[n:]
	}
	return nil
}

// countThroughBegin returns the number of entries up to the end of the first message that contains
// a begin record, or len(entries) if there is none. A split at any other record would only cost
// another commit.
func countThroughBegin(entries []Entry) int {
	for i := range entries {
		var r record
		data := entries[i].Data
		isSnapshot := len(data) > 1 && kind(data[1]) == kindSnapshot && r.parse(data) == nil
		if isSnapshot && len(r.body) > 0 && r.body[0] == partBegin {
			for offset := entries[i].Offset; i < len(entries) && entries[i].Offset == offset; {
				i++
			}
			return i
		}
	}
	return len(entries)
}

// readPart applies one part of a batch and runs its effects. It reports whether the reader must
// jump to another offset instead of continuing sequentially.
func (qu *queue) readPart(entries []Entry, next int64, bookmark []byte) (jumped bool, err error) {
	var read []readRecord
	err = qu.update(func() (err error) {
		if err := qu.view.keeper.Failed(); err != nil {
			return err
		}
		next = max(next, qu.next)
		switch qu.snapshots.status {
		case seeking:
			qu.seekLocked(entries, next)
		case loading:
			err = qu.loadLocked(entries, next)
		case unread:
			qu.readFromStartLocked()
			fallthrough
		default:
			read, err = qu.applyLocked(entries, next, bookmark)
		}
		return err
	})
	if err != nil {
		return false, err
	}

	qu.writer.advanceChains(qu.number, read)

	err = qu.update(func() (err error) {
		s := &qu.snapshots
		if s.status == synced {
			// the effects of the records have now been run
			qu.heartbeats.caughtUpAt = qu.heartbeats.lastAccepted
		}
		switch {
		case qu.admission.refusal != nil:
			err = qu.admission.refusal
		case s.status == superseded:
			err, jumped = qu.adoptLocked(), true
		// a snapshot may never arrive, so start over and migrate the log
		case s.status == stranded && qu.atEnd && s.phase == upgrading:
			err, jumped = qu.clearLocked(s.first, keepNothing), true
		}
		// Seeking and loading move the offset too. The rest of the batch would then be applied
		// without the records before it.
		jumped = jumped || qu.next != next
		return err
	})
	if errors.Is(err, store.ErrClosed) { // a callback has closed the Core
		return true, nil
	}
	return jumped, err
}

// readRecord is a record that has been read from the log, together with its outcome.
type readRecord struct {
	record
	outcome
	mine       bool // this node wrote it, under the ID that it had when the record was read
	fencesSelf bool // the record fences this node
	shares     []shareChange

	beginsSnapshot bool
}

// currentHead returns the key's head after the record, or nil if it has none.
func (rec *readRecord) currentHead() *head {
	if rec.accepted {
		return rec.after
	}
	return rec.before
}

// applyLocked applies entries to the view and returns their outcomes. It stops early at a snapshot
// that this node has to load. readMu must be held.
func (qu *queue) applyLocked(entries []Entry, next int64, bookmark []byte) ([]readRecord, error) {
	if len(entries) > 0 && qu.firstTime == 0 {
		qu.firstTime = entries[0].Time
	}
	x := qu.beginTxnLocked()
	defer x.Close()

	read := make([]readRecord, 0, len(entries))
	beganOwnSnapshot := false
	purgeAt := int64(0) // the log time by which tombstones expire
	for i := 0; i < len(entries) && qu.snapshots.status != superseded; i++ {
		en := &entries[i]
		if en.Offset < qu.next { // the state already includes this record
			continue
		}
		qu.stats.Read.Add(1)
		qu.clock = max(qu.clock, en.Time)

		var rec readRecord
		if err := rec.parse(en.Data); err != nil {
			qu.skipUnreadable(en.Offset, err)
			continue
		}
		x.rec, x.clock = &view.Record{Offset: en.Offset, Time: en.Time, Run: int64(rec.node)}, qu.clock
		if err := qu.applyRecordLocked(x, &rec); err != nil {
			return nil, fmt.Errorf("apply the record at offset %d of queue %d: %w", en.Offset, qu.number, err)
		}

		if rec.kind == kindHeartbeat && qu.atEnd { // an old heartbeat says nothing about a clock
			qu.noteClocksLocked(rec.node, en, x.now)
		}
		beganOwnSnapshot = beganOwnSnapshot || (rec.beginsSnapshot && rec.mine)
		read = append(read, rec)

		// A migration marks the keys that it cannot recover as tombstones. While no node serves
		// clients, heartbeats must not expire them, or checkMigrationLocked would miss the loss.
		if qu.snapshots.status != migrating || !rec.isAboutNode() {
			purgeAt = qu.clock
		}
	}

	if err := qu.purgeTombstonesLocked(x, purgeAt, len(entries)); err != nil {
		return nil, err
	}
	qu.countDroppedWills(x)
	qu.setNextLocked(next, bookmark)
	if err := qu.commit(x); err != nil {
		return nil, err
	}

	// Read ends a batch after a begin record, so the view now has exactly the state that the
	// snapshot must contain. The next batch would change it.
	if beganOwnSnapshot && qu.atEnd {
		return read, qu.startWriterLocked()
	}
	return read, nil
}

// setNextLocked records the position after a batch. It drops the bookmark if the state must not be
// continued from there, so that the reader starts over after a restart or a reconnect. readMu must
// be held.
func (qu *queue) setNextLocked(next int64, bookmark []byte) {
	qu.next, qu.bookmark = next, bookmark

	stoppedEarly := qu.snapshots.status == superseded // the state may not match next
	// The state is from a snapshot whose end record a truncation could still remove unnoticed.
	precedesSnapshotEnd := next <= qu.snapshots.latest.end
	if stoppedEarly || precedesSnapshotEnd {
		qu.bookmark = nil
	}
}

func (qu *queue) applyRecordLocked(x *txn, rec *readRecord) (err error) {
	x.shares, x.malformed = nil, nil
	if rec.kind == kindSnapshot {
		err = qu.applySnapshotLocked(x, rec)
	} else {
		qu.snapshots.countRecord(&rec.record)
		rec.outcome, err = x.apply(&rec.record)
	}
	if err != nil {
		return err
	}
	if x.malformed != nil {
		qu.skipUnreadable(x.rec.Offset, x.malformed)
	}
	if !rec.accepted {
		qu.stats.Rejected.Add(1)
	}

	qu.noteNodeLocked(rec, x.rec.Time)
	if rec.kind == kindHeartbeat {
		qu.noteHeartbeatLocked(rec, x.now)
	}
	if rec.isAboutNode() {
		qu.noteVersionsLocked()
	}
	if rec.forked && qu.serving {
		qu.stats.Forks.Add(1)
		qu.log.Warn("nodes disagreed about a session; discarding this node's version", "client", rec.key,
			"queue", x.q, "offset", x.rec.Offset, "hint", "changes that only this node had accepted are lost")
	}

	rec.shares = x.shares
	qu.watch.noteSharesLocked(rec.shares, x.now)
	rec.body = nil // the body aliases the caller's entry
	return nil
}

func (qu *queue) noteHeartbeatLocked(rec *readRecord, now time.Time) {
	a, status := qu.snapshots.noteHeartbeat(&rec.record, rec.mine, now)
	qu.checkVersionLocked(rec, a.supported)
	if len(status) > 0 && qu.serving && rec.accepted && !rec.mine && qu.opts.PeerStatus != nil {
		qu.opts.PeerStatus(processOf(&rec.record), rec.seq, status)
	}
}

// skipUnreadable counts and logs a record that is skipped in whole or in part, because it is
// damaged or was written by a later version.
func (qu *queue) skipUnreadable(offset int64, err error) {
	qu.stats.Unreadable.Add(1)
	qu.log.Warn("skipping an unreadable record, or part of one, in the session log", "queue", qu.number, "offset", offset, "err", err)
}

// beginTxnLocked begins a transaction for the queue. readMu must be held.
func (qu *queue) beginTxnLocked() *txn {
	var rule baseRule = exactRule{}
	if qu.snapshots.status == migrating {
		rule = migrationRule{qu.origin}
	}
	return &txn{
		Txn: qu.view.beginTxn(), q: uint16(qu.number), rule: rule, clock: qu.clock, firstTime: qu.firstTime,
		peers: qu.peers, now: qu.opts.Now(), defersRelease: qu.serving && qu.snapshots.status == synced, chunk: qu.opts.chunk,
	}
}

func (qu *queue) commit(x *txn) error {
	more := x.Sessions()
	qu.sessions += more
	if err := errors.Join(x.Set(queueKey(keyQueue, x.q), qu.encode(nil)),
		x.Set(queueKey(keySnapshots, x.q), qu.snapshots.encode(qu.next))); err != nil {
		return err
	}
	return qu.view.applyTxn(x.Txn, more)
}

// noteNodeLocked sets rec.mine, and handles this node's own heartbeats and its fence. stored is the
// record's store time. readMu must be held.
func (qu *queue) noteNodeLocked(rec *readRecord, stored int64) {
	me := qu.writer.nodeID(qu.number)
	rec.mine = rec.node == me
	switch {
	case rec.kind == kindHeartbeat && rec.mine:
		now := qu.opts.Now()
		// the heartbeats of other nodes were probably delayed just as long
		if gap := now.Sub(qu.heartbeats.lastReadAt); gap > 2*qu.opts.HeartbeatInterval && !qu.heartbeats.lastReadAt.IsZero() {
			qu.extendDeadlinesLocked(gap, now)
		}
		qu.heartbeats.onReadBack(rec.accepted, rec.seq, now)
		if rec.accepted {
			qu.writer.noteHeartbeatAccepted(qu.number, rec.seq, roundTrip{qu.heartbeats.lastAccepted, now, stored})
		}
	case rec.kind == kindFence && rec.accepted && rec.key == nodeKey(me):
		rec.fencesSelf = true
		if !rec.mine {
			qu.stats.Fenced.Add(1)
		}
		qu.writer.noteOwnFence(qu.number)
		qu.heartbeats = heartbeats{}
	}
}

// countDroppedWills counts and logs the wills that the transaction has dropped because their client
// had too many pending wills.
func (qu *queue) countDroppedWills(x *txn) {
	if x.droppedWills > 0 {
		qu.stats.WillsDropped.Add(x.droppedWills)
		qu.log.Warn("dropping will messages because a client has too many pending", "queue", x.q, "wills", x.droppedWills,
			"hint", "check for several devices that share a client ID while its wills cannot be published")
	}
}
