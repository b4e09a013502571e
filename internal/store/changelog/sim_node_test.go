package changelog

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

var errSimAway = errors.New("cut off")

// simNode is one process after the other on one disk.
type simNode struct {
	s    *sim
	slot int
	c    *Changelog
	fs   *vfs.MemFS

	up       bool
	legacy   bool // the process acts like one of 04ad1fd
	started  time.Time
	stopping bool      // its connections have ended, and it takes no more
	until    time.Time // it is paused until then
	cut      [simQueues]bool
	net      [simQueues][]simPacket // what it has appended and the log has not
	compared [simQueues]bool        // what it has read is known to be there still
	atEnd    [simQueues]bool
	begun    [simQueues]bool  // it is atEnd, and serves the queue's sessions
	goal     [simQueues]int64 // where the queue ended when it began to read it
	ids      map[uint64]bool  // that it had since it started

	conns   []*simConn  // by client
	sent    []simSent   // by client: the last record that it appended about it
	landing []int64     // by client: seq of that record, once it was read
	landed  []simLanded // by client: and of the one before
	calls   int64
	seen    [simQueues]int64
	fences  int64 // Stats.Fenced
	fencing int64 // seq of the last fence of this node in what is being read
	vector  int64 // of its last store.Checkpoint
	shares  [simGroups]simShare

	stopped time.Duration // for longer than simPauseLimit, in all
	woke    time.Time     // from the last such stop
	sending map[int64]*simSending
	outbox  []*simSending
}

type simSent struct{ node, number uint64 }

// simLanded is a record that was read, and followed by another one within one call.
type simLanded struct{ seq, call int64 }

// read is the seq of the record that what the node is told now is about.
func (n *simNode) read(c *simClient) int64 {
	if l := n.landed[c.i]; n.landing[c.i] == 0 && l.call == n.calls {
		return l.seq
	}
	return n.landing[c.i]
}

func (n *simNode) awake() bool { return n.up && !n.s.now.Before(n.until) }

// start starts a process, on what its disk has.
func (s *sim) start(n *simNode, fs *vfs.MemFS, full int64) {
	n.fs, n.up, n.until, n.started, n.stopping = fs, true, time.Time{}, s.now, false
	n.ids, n.fences, n.vector = map[uint64]bool{}, 0, 0
	n.conns, n.sent, n.landing = make([]*simConn, len(s.clients)), make([]simSent, len(s.clients)), make([]int64, len(s.clients))
	n.landed = make([]simLanded, len(s.clients))
	n.shares = [simGroups]simShare{}
	n.woke, n.sending, n.outbox = time.Time{}, map[int64]*simSending{}, nil
	wasLegacy := n.legacy
	n.legacy = s.era == simLegacy || s.era == simMixed && s.oneIn(2)
	s.note(stepStart, n.slot, 0, "", full, int64(boolByte(n.legacy)))
	c, err := Open(Options{
		Dir: "view", FS: fs, Queues: simQueues, Log: n, Taken: n.taken, Now: func() time.Time { return s.now },
		Timers: Timers{WillGrace: simCrashGrace}, Snapshots: s.snapshots, Finalize: s.era == simFinalized,
		NewID: func() uint64 {
			s.ids++
			n.ids[s.ids] = true
			return s.ids
		},
	})
	if err != nil {
		s.failf("node %d cannot start: %v", n.slot, err)
	}
	n.c = c
	if n.legacy || wasLegacy {
		s.must(errors.Join(c.forgetSnapshots(), c.Flush()))
	}
	for q := range simQueues {
		n.cut[q], n.compared[q], n.begun[q], n.net[q], n.seen[q] = false, false, false, nil, 0
		n.atEnd[q] = false
	}
}

// crash ends a process; some of what it has written and not synced stays, or none of it.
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

// end closes what a process has open. What it is told by that, it does not hear.
func (s *sim) end(n *simNode) {
	n.up = false
	for _, conn := range n.conns {
		if conn != nil {
			conn.lose()
			conn.over = true
		}
	}
	s.count.loaded += n.c.stats.SnapshotsLoaded.Load()
	if err := n.c.Close(); err != nil {
		s.failf("node %d does not close: %v", n.slot, err)
	}
}

// stop ends a process in good order.
func (s *sim) stop(n *simNode) {
	s.disconnect(n)
	s.leave(n)
}

// disconnect ends the connections of a node that stops. Its clients may be elsewhere before that is in the log.
func (s *sim) disconnect(n *simNode) {
	s.note(stepStop, n.slot, 0, "")
	n.stopping = true
	for _, conn := range n.conns {
		if conn != nil && conn.state == simLive {
			s.finishAs(conn, simStops)
		}
	}
}

// leave ends a process whose connections have ended.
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

// awaitEnds has the ends of a node's connections come to stand in the log, as far as it can be reached.
func (s *sim) awaitEnds(n *simNode) {
	for range 10 {
		for q := range simQueues {
			if n.cut[q] || !n.begun[q] {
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

// read has a node read some of a queue, and tells whether there was anything.
func (s *sim) read(n *simNode, q, most int) bool {
	if !n.awake() || n.cut[q] {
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
	entries = entries[:min(most, len(entries))]
	entries = entries[:countThroughBegin(entries)] // Read acts there, and the oracle must know what the node has seen
	if len(entries) > 0 {
		s.readEntries(n, q, entries, qu.meta[next-qu.first:][:len(entries)])
		if next += int64(len(entries)); s.followJump(n, q, next) {
			return true
		}
		s.checkState(n, q, next%4 == 0)
	}
	if !n.atEnd[q] && next >= n.goal[q] {
		s.note(stepBegin, n.slot, q, "", next)
		n.calls++
		n.atEnd[q], n.begun[q] = true, true
		s.must(n.c.Begin(q))
		n.begun[q] = n.c.queues[q].begun
		return s.followJump(n, q, next) || len(entries) > 0
	}
	return len(entries) > 0
}

func (s *sim) readEntries(n *simNode, q int, entries []Entry, meta []simMeta) {
	from, next := entries[0].Offset, entries[0].Offset+int64(len(entries))
	s.note(stepRead, n.slot, q, "", from, next, s.log[q].end())
	s.look(n, q, meta)
	dead := n.fromDead(q, meta)
	if n.legacy {
		entries = asLegacyEntries(entries)
	}
	n.calls++
	s.must(n.c.Read(q, entries, next, binary.BigEndian.AppendUint64(nil, uint64(n.seen[q]))))
	if now, _ := n.c.Next(q); now == next {
		s.deadDoNotCount(n, q, meta, from, dead)
	}
	s.looked(n, q)
}

// followJump reports whether the node wants to go on somewhere else than at next.
func (s *sim) followJump(n *simNode, q int, next int64) bool {
	now, _ := n.c.Next(q)
	if now != next {
		s.note(stepJump, n.slot, q, "", now, int64(n.c.queues[q].snapshots.status))
		n.goal[q] = max(n.goal[q], next)
		s.restartReading(n, q)
	}
	return now != next
}

// isRereading reports whether a query has failed, which it may only while its queue is being read.
func (n *simNode) isRereading(q int, err error) bool {
	if n.begun[q] || !errors.Is(err, store.ErrAway) {
		n.s.must(err)
	}
	return err != nil
}

// look finds the node's own records in what it is about to read.
func (s *sim) look(n *simNode, q int, meta []simMeta) {
	n.fencing = 0
	for i := range meta {
		m := &meta[i]
		s.count.reads++
		switch m.kind {
		case kindFence:
			if len(m.name) == 8 && n.ids[binary.BigEndian.Uint64([]byte(m.name))] {
				n.fencing = m.seq
			}
		case kindBeat, kindState, kindSnapshot:
		default:
			if isShare(m.name) {
				continue
			}
			c := s.client(m.name)
			if n.sent[c.i] != (simSent{m.node, m.number}) || n.landing[c.i] != 0 {
				continue
			}
			n.landing[c.i] = m.seq
			if conn := n.conns[c.i]; conn != nil && m.kind == kindConnect && conn.connectSeq == 0 {
				conn.connectSeq = m.seq
			}
		}
	}
	n.seen[q] = meta[len(meta)-1].seq
}

// looked ends what a node has that was fenced.
func (s *sim) looked(n *simNode, q int) {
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

// compare looks whether what a node has read is there still, as the reader of a real log does after a new connection.
func (s *sim) compare(n *simNode, q int) {
	next, note := n.c.Next(q)
	n.compared[q] = true
	n.goal[q] = s.log[q].end()
	switch {
	case len(note) > 0:
		n.seen[q] = int64(binary.BigEndian.Uint64(note))
		if gone, lost := s.log[q].isGone(next, n.seen[q]); gone {
			s.rebuild(n, q, lost, false)
		}
	case next > 0 && next >= s.log[q].first: // nobody can tell whether it is the same log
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
	for _, c := range s.clients {
		if ch := n.c.chains[c.name]; gap && c.q == q && ch != nil && ch.under != nil {
			c.taint(s.seq) // the node may never learn whether that record was accepted
		}
	}
	s.must(n.c.Rebuild(q, qu.first, gap))
	s.seek(n, q)
}

func (s *sim) restartReading(n *simNode, q int) {
	n.atEnd[q], n.begun[q], n.seen[q] = false, false, 0
	for _, c := range s.clients {
		if c.q == q {
			n.landing[c.i] = 0
		}
	}
}

// renew has a node write again what is older than after.
func (n *simNode) renew(after time.Duration) {
	due := n.c.olderThan(after)
	for q := range due {
		due[q].Dropped = n.s.log[q].begins()
		due[q].Before = max(due[q].Before, min(due[q].Dropped, n.s.now.UnixMilli()))
	}
	n.c.SetRetention(due)
	for from := ""; ; {
		next, err := n.c.Renew(from, due)
		if err != nil {
			n.s.failf("node %d cannot renew: %v", n.slot, err)
		}
		if from = next; from == "" {
			return
		}
	}
}

// expire has a node end what it is chosen to.
func (n *simNode) expire() {
	if n.inGrace() {
		return
	}
	names, err := n.c.Expired(n.s.now, 3)
	if err != nil {
		n.s.failf("node %d does not know what is over: %v", n.slot, err)
	}
	for _, name := range names {
		c := n.s.client(name)
		n.s.mayExpire(n, c)
		if n.conns[c.i] == nil {
			n.s.note(stepExpired, n.slot, c.q, name)
			d := &simDone{s: n.s, n: n, c: c, kind: store.Remove, write: n.s.write(n), outside: true}
			c.reset(d.write)
			n.change(&store.Change{Kind: store.Remove, Client: name}, d)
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
