package sessionlog

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

var errSimUnreachable = errors.New("queue is unreachable")

// simNode is a node's disk and the successive processes that run on it.
type simNode struct {
	s    *sim
	slot int
	c    *Core
	fs   *vfs.MemFS

	up          bool
	legacy      bool // the process behaves like version 0.2
	is05        bool // the process announces version 0.5, and assigns units like it
	started     time.Time
	stopping    bool      // the node has closed its connections and accepts no new ones
	pausedUntil time.Time // the node is paused until this time
	unreachable [simQueues]bool
	// net holds the records that the node has appended but the log has not stored yet.
	net [simQueues][]simPacket
	// compared means that the node has verified that the records it read were not truncated.
	compared [simQueues]bool
	atEnd    [simQueues]bool
	begun    [simQueues]bool  // the node has reached the end of the queue and serves its sessions
	goal     [simQueues]int64 // where the queue ended when the node started to read it
	ids      map[uint64]bool  // the node IDs used in this run

	conns          []*simConn    // by client
	sent           []simSent     // by client, the last record that the node appended
	readBack       []int64       // by client, the seq of that record once it has been read back
	prevReadBack   []simReadBack // by client, the seq of the record before that one
	calls          int64
	seen           [simQueues]int64
	fences         int64 // last observed value of Stats.Fenced
	fencing        int64 // seq of the last fence of this node in the current batch
	lastCheckpoint int64 // offset in its last store.Checkpoint
	shares         [simGroups]simShare

	pausedTotal time.Duration // total duration of the pauses longer than simPauseLimit
	woke        time.Time     // when the last such pause ended
	sending     map[int64]*simSending
	outbox      []*simSending
}

type simSent struct{ node, number uint64 }

// simReadBack identifies a record that was read back, and the Core call during which the node
// appended its next record.
type simReadBack struct{ seq, call int64 }

// completedSeq returns the seq of the record that the node's current callback refers to.
func (n *simNode) completedSeq(c *simClient) int64 {
	if l := n.prevReadBack[c.i]; n.readBack[c.i] == 0 && l.call == n.calls {
		return l.seq
	}
	return n.readBack[c.i]
}

func (n *simNode) awake() bool { return n.up && !n.s.now.Before(n.pausedUntil) }

func (n *simNode) looksAhead(q int) bool { return n.c.queues[q].snapshots.skip.isLookingAhead() }

// start starts a process on the given disk.
func (s *sim) start(n *simNode, fs *vfs.MemFS, withDisk int64) {
	n.fs, n.up, n.pausedUntil, n.started, n.stopping = fs, true, time.Time{}, s.now, false
	n.ids, n.fences, n.lastCheckpoint = map[uint64]bool{}, 0, 0
	n.conns, n.sent, n.readBack = make([]*simConn, len(s.clients)), make([]simSent, len(s.clients)), make([]int64, len(s.clients))
	n.prevReadBack = make([]simReadBack, len(s.clients))
	n.shares = [simGroups]simShare{}
	n.woke, n.sending, n.outbox = time.Time{}, map[int64]*simSending{}, nil
	wasLegacy := n.legacy
	n.legacy = s.era == simLegacy
	n.is05 = (s.steps+n.slot)%4 == 3 // so a restart can be an upgrade or a rollback
	s.note(stepStart, n.slot, 0, "", withDisk, int64(boolByte(n.legacy)))
	c, err := Open(Options{
		Dir: "view", FS: fs, Queues: simQueues, Log: n, Taken: n.taken, Now: func() time.Time { return s.now },
		Timers: Timers{WillGrace: simCrashGrace}, Snapshots: s.snapshots, Finalize: true, chunk: s.chunk,
		NewID: func() uint64 {
			s.ids++
			n.ids[s.ids] = true
			return s.ids
		},
	})
	if err != nil {
		s.failf("node %d failed to start: %v", n.slot, err)
	}
	n.c = c
	if n.legacy {
		c.skipAdmission()
	} else if wasLegacy {
		s.must(errors.Join(c.forgetSnapshots(), c.Flush()))
	}
	for q := range simQueues {
		n.unreachable[q], n.compared[q], n.begun[q], n.net[q], n.seen[q] = false, false, false, nil, 0
		n.atEnd[q] = false
	}
}

// crash kills a process. It loses its unsynced data and sometimes its whole disk, but some of its
// in-flight records may still be stored.
func (s *sim) crash(n *simNode) {
	s.note(stepCrash, n.slot, 0, "")
	fs := n.fs.CrashClone(vfs.CrashCloneCfg{})
	for q := range simQueues {
		for _, p := range n.net[q] {
			if s.rng.IntN(2) == 0 {
				s.late = append(s.late, simLate{q, p})
			}
		}
	}
	n.loseWills()
	s.end(n)
	n.fs = fs
	if s.rng.IntN(4) == 0 {
		n.fs = vfs.NewCrashableMem()
	}
}

// end closes a process's Core. The callbacks that this triggers are ignored.
func (s *sim) end(n *simNode) {
	n.up = false
	for _, conn := range n.conns {
		if conn != nil {
			conn.lose()
			conn.ended = true
		}
	}
	s.count.skips += n.c.stats.Skips.Load()
	s.count.loaded += n.c.stats.SnapshotsLoaded.Load()
	if err := n.c.Close(); err != nil {
		s.failf("node %d failed to close: %v", n.slot, err)
	}
}

// stop shuts down a process gracefully.
func (s *sim) stop(n *simNode) {
	s.disconnect(n)
	s.leave(n)
}

// disconnect closes the connections of a node that is shutting down. Its clients may reconnect
// elsewhere before the log has recorded that.
func (s *sim) disconnect(n *simNode) {
	s.note(stepStop, n.slot, 0, "")
	n.stopping = true
	for _, conn := range n.conns {
		if conn != nil && conn.state == simLive {
			s.finishAs(conn, simStops)
		}
	}
}

// leave finishes the shutdown of a process whose connections have been closed.
func (s *sim) leave(n *simNode) {
	s.note(stepLeave, n.slot, 0, "")
	s.awaitEnds(n)
	n.c.Leave()
	for q := range simQueues {
		for _, p := range n.net[q] {
			s.append(q, p.data)
		}
	}
	fs := n.fs
	s.end(n)
	n.fs = fs
}

// awaitEnds stores a node's disconnect records in the queues that it can reach.
func (s *sim) awaitEnds(n *simNode) {
	for range 10 {
		for q := range simQueues {
			if n.unreachable[q] || !n.begun[q] {
				continue
			}
			for _, p := range n.net[q] {
				s.append(q, p.data)
			}
			n.net[q] = nil
			s.read(n, q, 1<<20)
		}
	}
}

// read lets a node read up to limit entries from a queue, and reports whether it made progress.
func (s *sim) read(n *simNode, q, limit int) bool {
	if !n.awake() || n.unreachable[q] {
		return false
	}
	qu := &s.log[q]
	if !n.compared[q] {
		s.compare(n, q)
	}
	if next, _ := n.c.Next(q); next < qu.first {
		s.rebuild(n, q, qu.first, true)
	}
	next, _ := n.c.Next(q)
	entries := qu.entries[next-qu.first:]
	entries = entries[:min(limit, len(entries))]
	// Read may jump after a begin record, and the oracle must know what the node has seen
	entries = entries[:countThroughBegin(entries)]
	if len(entries) > 0 {
		s.readEntries(n, q, entries, qu.meta[next-qu.first:][:len(entries)])
		next += int64(len(entries))
		if s.followJump(n, q, next) {
			return true
		}
		s.checkState(n, q, next%4 == 0)
	}
	if !n.atEnd[q] && next >= n.goal[q] {
		s.note(stepBegin, n.slot, q, "", next)
		n.calls++
		n.atEnd[q], n.begun[q] = true, true
		s.must(n.c.Begin(q))
		n.begun[q] = n.c.queues[q].serving
		if n.begun[q] && n.c.queues[q].snapshots.status != synced {
			s.failf("node %d serves queue %d without being synced", n.slot, q)
		}
		return s.followJump(n, q, next) || len(entries) > 0
	}
	return len(entries) > 0
}

func (s *sim) readEntries(n *simNode, q int, entries []Entry, meta []simMeta) {
	from, next := entries[0].Offset, entries[0].Offset+int64(len(entries))
	s.note(stepRead, n.slot, q, "", from, next, s.log[q].end())
	s.beforeRead(n, q, meta)
	dead := n.fromFenced(q, meta)
	if n.legacy {
		entries = asLegacyEntries(entries)
	}
	n.calls++
	s.must(n.c.Read(q, entries, next, binary.BigEndian.AppendUint64(nil, uint64(n.seen[q]))))
	if now, _ := n.c.Next(q); now == next && !n.looksAhead(q) {
		s.checkFencedRejected(n, q, meta, from, dead)
	}
	s.afterRead(n, q)
}

// followJump reports whether the node wants to jump to another offset instead of continuing
// sequentially, and if so restarts its reader.
func (s *sim) followJump(n *simNode, q int, next int64) bool {
	now, _ := n.c.Next(q)
	if now != next {
		s.note(stepJump, n.slot, q, "", now, int64(n.c.queues[q].snapshots.status))
		if n.c.queues[q].snapshots.status == loading {
			s.taintInFlight(n, q)
		}
		n.goal[q] = max(n.goal[q], next)
		s.restartReading(n, q)
	}
	return now != next
}

// isRereading reports whether a query has failed because the queue is being read. Any other error
// fails the simulation.
func (n *simNode) isRereading(q int, err error) bool {
	if n.begun[q] || !errors.Is(err, store.ErrUnavailable) {
		n.s.must(err)
	}
	return err != nil
}

// beforeRead finds the node's own records in the batch that it is about to read.
func (s *sim) beforeRead(n *simNode, q int, meta []simMeta) {
	n.fencing = 0
	for i := range meta {
		m := &meta[i]
		s.count.reads++
		switch m.kind {
		case kindFence:
			if len(m.key) == 8 && n.ids[binary.BigEndian.Uint64([]byte(m.key))] {
				n.fencing = m.seq
			}
		case kindHeartbeat, kindState, kindSnapshot:
		default:
			if isShare(m.key) {
				continue
			}
			c := s.client(m.key)
			if n.sent[c.i] != (simSent{m.node, m.number}) || n.readBack[c.i] != 0 {
				continue
			}
			n.readBack[c.i] = m.seq
			if conn := n.conns[c.i]; conn != nil && m.kind == kindConnect && conn.connectSeq == 0 {
				conn.connectSeq = m.seq
			}
		}
	}
	n.seen[q] = meta[len(meta)-1].seq
}

// afterRead ends the tenures of a node that was fenced in the batch that it has just read.
func (s *sim) afterRead(n *simNode, q int) {
	fences := n.c.stats.Fenced.Load()
	if fences == n.fences {
		return
	}
	n.fences = fences
	s.count.fenced++
	s.note(stepFenced, n.slot, q, "", n.fencing)
	for _, conn := range n.conns {
		if conn != nil && conn.client.q == q && conn.tenure != nil && conn.tenure.connectSeq < n.fencing {
			conn.tenure.fenced(s, n.fencing)
		}
	}
}

// compare checks whether the records that a node has read still exist, as the real reader does
// after reconnecting.
func (s *sim) compare(n *simNode, q int) {
	if n.looksAhead(q) {
		s.count.interruptedSkips++
	}
	s.must(n.c.CancelLookAhead(q))
	next, bookmark := n.c.Next(q)
	n.compared[q] = true
	n.goal[q] = s.log[q].end()
	switch {
	case len(bookmark) > 0:
		n.seen[q] = int64(binary.BigEndian.Uint64(bookmark))
		if gone, lost := s.log[q].isGone(next, n.seen[q]); gone {
			s.rebuild(n, q, lost, false)
		} else if !n.legacy && next > 0 && next == s.log[q].first && next < s.log[q].end() {
			s.rebuild(n, q, 0, false) // the record that the bookmark describes has been trimmed
		}
	// without a bookmark, there is no way to tell whether this is the same log
	case next > 0 && next >= s.log[q].first:
		s.rebuild(n, q, 0, false)
	}
	s.seek(n, q)
}

func (s *sim) seek(n *simNode, q int) {
	if next, _ := n.c.Next(q); !n.legacy && next >= s.log[q].first {
		s.must(n.c.Seek(q, s.log[q].end()))
		s.followJump(n, q, next)
	}
}

func (s *sim) rebuild(n *simNode, q int, lost int64, gap bool) {
	qu := &s.log[q]
	s.note(stepRebuild, n.slot, q, "", qu.first, lost)
	s.count.rebuilt++
	n.goal[q] = qu.end()
	s.restartReading(n, q)
	if gap {
		s.taintInFlight(n, q)
	}
	s.must(n.c.Rebuild(q, qu.first, gap))
	s.seek(n, q)
}

// taintInFlight is called when a node skips part of a queue. It may then never learn whether its
// records in flight were accepted, and reports them as failed.
func (s *sim) taintInFlight(n *simNode, q int) {
	for _, c := range s.clients {
		if ch := n.c.chains[c.name]; c.q == q && ch != nil && ch.inFlight != nil {
			c.taint(s.seq)
		}
	}
}

func (s *sim) restartReading(n *simNode, q int) {
	n.atEnd[q], n.begun[q], n.seen[q] = false, false, 0
	for _, c := range s.clients {
		if c.q == q {
			n.readBack[c.i] = 0
		}
	}
}

// renew makes a node replace the records that are older than the given age.
func (n *simNode) renew(after time.Duration) {
	retention := n.c.olderThan(after)
	for q := range retention {
		retention[q].Dropped = n.s.log[q].oldestTime()
		retention[q].Before = max(retention[q].Before, min(retention[q].Dropped, n.s.now.UnixMilli()))
	}
	n.c.SetRetention(retention)
	if n.s.era != simNew { // state records of earlier versions interleave with the other records
		n.s.must(n.c.rewriteKeys())
	}
}

// expire makes a node remove the expired sessions that it is responsible for.
func (n *simNode) expire() {
	if n.inGrace() {
		return
	}
	keys, err := n.c.Expired(n.s.now, 3)
	if err != nil {
		n.s.failf("node %d: Expired failed: %v", n.slot, err)
	}
	for _, key := range keys {
		c := n.s.client(key)
		n.s.checkExpiry(n, c)
		if n.conns[c.i] == nil {
			n.s.note(stepExpired, n.slot, c.q, key)
			d := &simDone{s: n.s, n: n, c: c, kind: store.Remove, write: n.s.write(n), outside: true}
			c.reset(d.write)
			n.change(&store.Change{Kind: store.Remove, Client: key}, d)
		}
	}
}

// taken implements Options.Taken.
func (n *simNode) taken(client string) {
	c := n.s.client(client)
	n.s.note(stepTaken, n.slot, c.q, client)
	n.s.count.taken++
	if conn := n.conns[c.i]; conn != nil {
		conn.taken = true
		conn.lose()
	}
}
