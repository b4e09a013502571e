package sessionlog

import (
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/invariant"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// heartbeats tracks this node's own heartbeats in one queue. At most one is in flight. queue.readMu
// guards it.
type heartbeats struct {
	inFlight   bool
	seq        uint64    // sequence number of the in-flight heartbeat
	appendedAt time.Time // when the in-flight heartbeat was appended
	nextAt     time.Time // when the next heartbeat is due
	// lastAccepted is the append time of the last heartbeat that was read back and accepted.
	lastAccepted time.Time
	// caughtUpAt is set to lastAccepted once this node has acted on all records before that
	// heartbeat.
	caughtUpAt    time.Time
	lastReadAt    time.Time             // when the last accepted heartbeat was read back
	published     map[store.Queue]int64 // checkpoint positions published by accepted heartbeats
	sentPositions []store.Position      // checkpoint positions carried by the in-flight heartbeat
}

// onReadBack is called when one of this node's own heartbeats has been read from the log.
func (b *heartbeats) onReadBack(valid bool, seq uint64, now time.Time) {
	if !b.inFlight || b.seq != seq {
		return // a duplicate, whose rejection must not make the node publish all positions again
	}
	b.inFlight = false
	if !valid {
		b.published = nil
		return
	}
	b.lastAccepted, b.lastReadAt = b.appendedAt, now
	if b.published == nil {
		b.published = map[store.Queue]int64{}
	}
	for _, p := range b.sentPositions {
		b.published[p.Queue] = p.Offset
	}
}

// changedPositions returns the positions in v that no accepted heartbeat has published yet.
func (b *heartbeats) changedPositions(v []store.Position) []store.Position {
	var out []store.Position
	for _, p := range v {
		if at, ok := b.published[p.Queue]; !ok || at != p.Offset {
			out = append(out, p)
		}
	}
	return out
}

// nodeKey encodes a node or process ID for use as a record's key.
func nodeKey(node uint64) string {
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], node)
	return string(b[:])
}

// Tick performs the time-driven work: it appends heartbeats, fences silent nodes, forces overdue
// takeovers, advances snapshots and releases the keys of fenced nodes. Call it about ten times per
// heartbeat interval.
func (c *Core) Tick() {
	if c.isClosed() {
		return
	}
	if invariant.Enabled {
		c.checkAllChains()
	}
	c.RepeatHeartbeats()

	var e effects
	now := c.opts.Now()
	for q := range c.queues {
		c.queues[q].tick(now, &e)
	}
	c.watchShares(&e)
	e.run(c.env)

	c.forceTakeovers()
	c.continueSnapshots(now)
	c.continueReleases()
}

// tick does the per-queue part of Tick.
func (qu *queue) tick(now time.Time, e *effects) {
	qu.readMu.Lock()
	defer qu.readMu.Unlock()
	if qu.writer.isClosed() || !qu.atEnd || qu.snapshots.status == superseded {
		return
	}
	qu.appendHeartbeatLocked(now, e)
	qu.beginSnapshotLocked(now, e)
	if qu.serving {
		qu.fenceSilentNodesLocked(now, e)
		if err := qu.writer.repairSome(qu.number, e); err != nil {
			qu.view.keeper.Fail(err)
		}
	}
}

// Begin must be called when queue q has been read to its end after Open, after Rebuild, or after
// Next has jumped to another offset. From then on this node appends heartbeats, and it serves the
// queue's sessions unless it is waiting for a snapshot. Like Read, Begin may change the offset that
// Next returns, in which case the caller continues reading at that offset.
func (c *Core) Begin(q int) error {
	var e effects
	defer e.run(c.env) // after update has released readMu
	qu := &c.queues[q]
	return qu.update(func() error {
		atEnd, err := qu.endSearchLocked()
		if err != nil || !atEnd {
			return err
		}

		s := &qu.snapshots
		qu.atEnd, s.heartbeatsAlone = true, 0
		// Without the queue's state, a returning client would get an empty session. The node still
		// appends heartbeats, which ask the other nodes for a snapshot.
		if s.status.awaitsSnapshot() {
			c.refuseQueue(q)
			c.log.Warn("the session log has no usable snapshot; waiting for one", "queue", q,
				"hint", "persistent sessions in this queue are refused until it arrives, usually within seconds")
			return nil
		}

		qu.startServingLocked()
		s.served = true
		if err := c.resumeQueue(q, &e); err != nil {
			return err
		}
		return qu.loadSharesLocked(&e)
	})
}

// endSearchLocked gives up any snapshot that this node is still looking for or loading, because the
// reader has reached the end of the queue. It reports whether the state is at that end too.
// Otherwise the state lacks records, and the reader has to go back for them. readMu must be held.
func (qu *queue) endSearchLocked() (atEnd bool, err error) {
	s, end := &qu.snapshots, qu.next
	if s.skip.isLookingAhead() { // the reader is ahead of the state
		end = s.skip.next
	}
	if err := qu.cancelSkipLocked(); err != nil {
		return false, err
	}

	// The log ends before the offset that was passed to Seek, so the snapshot may be incomplete.
	if s.status == seeking || s.status == loading {
		if err := qu.clearLocked(s.first, keepNothing); err != nil {
			return false, err
		}
	}
	if s.status == unread { // also after clearLocked
		qu.readFromStartLocked()
	}
	return qu.next == end, nil
}

// startServingLocked marks the queue as served by this node. readMu must be held.
func (qu *queue) startServingLocked() {
	now := qu.opts.Now()
	qu.resetDeadlinesLocked(now)
	qu.serving = true
	qu.admitLocked()
}

// resetDeadlinesLocked restarts the heartbeat timeout of every peer. Their earlier silence means
// nothing, because this node was not reading the end of the queue then. readMu must be held.
func (qu *queue) resetDeadlinesLocked(now time.Time) {
	for _, p := range qu.peers {
		p.lastSeen, p.lastAccepted = now, now
	}
}

// extendDeadlinesLocked extends the heartbeat timeout of every peer by d, the time for which this
// node could not read its own heartbeats back. It could not have read the peers' heartbeats either,
// so that time must not count against them. readMu must be held.
func (qu *queue) extendDeadlinesLocked(d time.Duration, now time.Time) {
	for _, p := range qu.peers {
		for _, at := range []*time.Time{&p.lastSeen, &p.lastAccepted} {
			*at = at.Add(d)
			if at.After(now) {
				*at = now
			}
		}
	}
}

// CaughtUpAt returns the append time of the last heartbeat that this node has read back from queue
// q. The node has applied everything that other nodes wrote to q before that time, and has made the
// resulting calls to Options.Taken. It returns the zero time if no heartbeat has been read back
// yet.
func (c *Core) CaughtUpAt(q int) time.Time {
	c.queues[q].readMu.Lock()
	defer c.queues[q].readMu.Unlock()
	return c.queues[q].heartbeats.caughtUpAt
}

// CaughtUpWith is CaughtUpAt for the queue that holds a client's session.
func (c *Core) CaughtUpWith(client string) time.Time { return c.CaughtUpAt(c.queueOf(client)) }

// appendHeartbeatLocked appends a heartbeat if one is due. readMu must be held.
func (qu *queue) appendHeartbeatLocked(now time.Time, e *effects) {
	b := &qu.heartbeats
	// A second heartbeat in flight would have the same base and be rejected, so a node that reads
	// slowly would never catch up. RepeatHeartbeats resends a heartbeat that stays in flight.
	if b.inFlight || now.Before(b.nextAt) || qu.writer.isLeaving() {
		return
	}
	r, checkpoint := qu.writer.newHeartbeat(qu.number)
	b.inFlight, b.appendedAt, b.nextAt = true, now, now.Add(qu.opts.HeartbeatInterval)
	b.sentPositions = b.changedPositions(checkpoint)
	r.baseTime = qu.origin
	if p := qu.peers[r.node]; p != nil {
		r.base = p.last
	}
	s := &qu.snapshots
	a := announcement{synced: s.status == synced, latest: s.latest.begin, phase: qu.announcedPhaseLocked()}
	r.body = a.append(binary.AppendVarint(view.AppendPositions(nil, b.sentPositions), int64(store.CurrentVersion)))
	if qu.opts.Status != nil {
		r.body = view.AppendBytes(r.body, qu.opts.Status())
	}
	b.seq = r.seq
	qu.writer.lastHeartbeats.set(qu.number, r.append(nil), now)
	e.appends = append(e.appends, pendingAppend{qu.number, r.append(nil)})
}

// fenceSilentNodesLocked appends a fence for each node whose heartbeats have timed out. readMu
// must be held.
func (qu *queue) fenceSilentNodesLocked(now time.Time, e *effects) {
	if !qu.readsOwnHeartbeatsLocked(now) {
		return
	}
	for _, node := range slices.Sorted(maps.Keys(qu.peers)) {
		p := qu.peers[node]
		if p.fenced || node == qu.writer.nodeID(qu.number) || now.Sub(p.lastSeen) < qu.timeoutOfLocked(p) ||
			now.Sub(p.lastFenceAttempt) < qu.opts.FenceAfter {
			continue
		}
		p.lastFenceAttempt = now
		qu.appendFence(node, p.last, e)
	}
}

func (qu *queue) appendFence(node uint64, last int64, e *effects) {
	qu.stats.Fences.Add(1)
	r := qu.writer.newRecord(qu.number, kindFence, last)
	r.key = nodeKey(node)
	e.appends = append(e.appends, pendingAppend{qu.number, r.append(nil)})
}

// OwnFence returns a record with which this node gives up everything that it holds in queue q.
// Unlike after Leave, the node continues under a new ID.
func (w *writer) OwnFence(q int) []byte {
	r := w.newRecord(q, kindFence, none)
	r.key = nodeKey(r.node)
	return r.append(nil)
}

// LastFence returns a number that changes whenever this node reads its own fence.
func (w *writer) LastFence() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seqAfterFence
}

// Leave makes this node fence itself during a graceful shutdown, after its clients have
// disconnected, so that other nodes need not wait for a timeout. The fence is accepted even if a
// heartbeat is still in flight. No new heartbeat is appended afterwards.
func (c *Core) Leave() {
	var e effects
	for q := range c.queues {
		c.queues[q].leave(&e)
	}
	e.run(c.env)
}

func (qu *queue) leave(e *effects) {
	qu.readMu.Lock()
	defer qu.readMu.Unlock()
	qu.writer.stopHeartbeats(qu.number)
	// no fence is needed if the node has written nothing to this queue
	if (qu.serving || qu.peers[qu.writer.nodeID(qu.number)] != nil) && !qu.writer.isClosed() {
		qu.appendFence(qu.writer.nodeID(qu.number), none, e)
	}
}
