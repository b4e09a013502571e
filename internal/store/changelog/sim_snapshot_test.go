package changelog

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// simEra says which version a process has that starts.
type simEra byte

const (
	simNew       simEra = iota // a new installation
	simLegacy                  // all are of 04ad1fd
	simMixed                   // each is of 04ad1fd or not: nodes are upgraded and rolled back
	simUpgraded                // all are new
	simFinalized               // and the operator has finalized the upgrade
)

// eraOf has two thirds of the seeds simulate a new installation, and the rest an upgrade.
func eraOf(seed uint64) simEra {
	if seed/2%3 == 2 {
		return simLegacy
	}
	return simNew
}

// advanceEra takes the next step of an upgrade. Nodes change their version when they restart.
func (s *sim) advanceEra() {
	if s.era == simNew || s.era == simFinalized {
		return
	}
	s.era++
	if s.era == simFinalized && s.oneIn(2) {
		s.era = simMixed // a rollback after the first snapshots
	}
	for _, n := range s.nodes {
		if n.legacy && s.era != simMixed || s.oneIn(2) {
			s.stop(n)
			s.start(n, n.fs, 1)
			s.calm(time.Duration(s.rng.IntN(2000))*time.Millisecond, true)
		}
	}
}

func (s *sim) must(err error) {
	if err != nil {
		s.failf("%v", err)
	}
}

// simQueueState is the state that the first synced node had after some record.
type simQueueState struct {
	node  int
	state string
}

// checkState is the strict check: every synced node has the same state after the same record, no
// matter when it gets there or what it started from. With keep, the state is recorded if it is the
// first.
func (s *sim) checkState(n *simNode, q int, keep bool) {
	if !n.up || n.legacy || !n.compared[q] || n.seen[q] == 0 {
		return
	}
	qu := &n.c.queues[q]
	if snap := &qu.snapshots; snap.status != synced || snap.latest.reset && qu.next <= snap.latest.end {
		return // a reset takes effect at its end record
	}
	first, known := s.states[n.seen[q]]
	if !known && !keep {
		return
	}
	state, err := n.c.describeState(q)
	s.must(err)
	if !known {
		s.states[n.seen[q]] = simQueueState{n.slot, state}
		return
	}
	s.count.compared++
	if state != first.state {
		s.failf("nodes %d and %d differ at offset %d of queue %d:\n%s", first.node, n.slot, qu.next, q, diffLines(first.state, state))
	}
}

// describeState returns everything that the results of later records of queue q depend on.
func (c *Changelog) describeState(q int) (string, error) {
	qu := &c.queues[q]
	b := fmt.Appendf(nil, "lineage %d since %d clock %d sessions %d\n", qu.snapshots.lineage, qu.since, qu.newest, qu.sessions)
	for _, node := range slices.Sorted(maps.Keys(qu.peers)) {
		checkpoint, err := view.ExportCheckpoint(c.db, int64(node))
		if err != nil {
			return "", err
		}
		b = fmt.Appendf(b, "node %d %x %x\n", node, qu.peers[node].encode(nil), checkpoint)
	}
	sessions, err := c.db.NewIter(nil)
	if err != nil {
		return "", err
	}
	defer sessions.Close()
	err = kv.Each(c.db, []byte{keyHead}, func(key, value []byte) (err error) {
		var h head
		name := string(key[1:])
		if err := h.decode(value); err != nil || c.queueOf(name) != q || h.gone && qu.newest-h.time > graveTime {
			return err // an expired tombstone counts as absent, whether or not it was purged yet
		}
		var body []byte
		if filter, ok := shareFilter(name); ok {
			body, err = kv.Get(c.db, shareKey(uint16(q), filter))
		} else {
			body, err = view.ExportSession(nil, sessions, name)
		}
		b = fmt.Appendf(b, "%q last %d %x %x\n", name, h.last, value, body)
		return err
	})
	for _, letter := range []byte{keyOwned, keyOwes} {
		if err == nil {
			err = kv.Each(c.db, queueKey(letter, uint16(q)), func(key, _ []byte) error {
				b = fmt.Appendf(b, "index %q\n", key)
				return nil
			})
		}
	}
	return string(b), err
}

func diffLines(a, b string) (diff string) {
	as, bs := strings.Split(a, "\n"), strings.Split(b, "\n")
	for _, line := range as {
		if !slices.Contains(bs, line) {
			diff += "- " + line + "\n"
		}
	}
	for _, line := range bs {
		if !slices.Contains(as, line) {
			diff += "+ " + line + "\n"
		}
	}
	return diff
}

// findSnapshots reads the snapshot records of the whole queue again.
func (qu *simQueue) findSnapshots() {
	qu.snapshots = newSnapshots(qu.first, noUpgrade)
	for i := range qu.entries {
		if qu.meta[i].kind == kindSnapshot {
			qu.followSnapshot(&qu.entries[i])
		}
	}
}

func (qu *simQueue) followSnapshot(en *Entry) (completes bool) {
	var r record
	_ = r.parse(en.Data) // simNode.Append has checked it
	p, valid := qu.snapshots.follow(&r, &view.Record{Offset: en.Offset, Time: en.Time}, time.Time{})
	return valid && p.kind == partEnd
}

// noteSnapshotRecord is called for the last record of the queue. A reset is the only snapshot that may
// lose anything, and it needs a reason.
func (s *sim) noteSnapshotRecord(q int, r *record) {
	qu := &s.log[q]
	if !qu.followSnapshot(&qu.entries[len(qu.entries)-1]) || !qu.snapshots.latest.reset {
		return
	}
	s.count.resets++
	if s.era == simNew && !s.mayReset[q] {
		s.failf("node ID %d has reset queue %d, although the log has always had a snapshot or its start", r.node, q)
	}
	s.loosen(q)
}

// hasSnapshot reports whether a node can start from the queue without help.
func (qu *simQueue) hasSnapshot() bool { return qu.first == 0 || qu.snapshots.latest.begin >= qu.first }

// trimToSnapshot drops records before the latest snapshot, whether or not all nodes have read them.
func (s *sim) trimToSnapshot() {
	q := s.rng.IntN(simQueues)
	if qu := &s.log[q]; s.era == simNew && qu.snapshots.latest.begin > qu.first {
		s.trimTo(q, qu.snapshots.latest.begin-s.rng.Int64N(qu.snapshots.latest.begin-qu.first)*s.rng.Int64N(2))
	}
}

// trimAnywhere drops records regardless of snapshots, as a broker does whose disk is full.
func (s *sim) trimAnywhere() {
	q := s.rng.IntN(simQueues)
	if qu := &s.log[q]; s.era == simNew && len(qu.entries) > 0 {
		s.trimTo(q, qu.end()-s.rng.Int64N(int64(len(qu.entries)))*s.rng.Int64N(2))
		s.mayReset[q] = s.mayReset[q] || !qu.hasSnapshot()
	}
}

func (s *sim) trimTo(q int, first int64) {
	s.note(stepTrim, -1, q, "", first)
	s.count.trimmed++
	s.log[q].drop(int(s.log[q].end() - first))
}

// awaitSnapshots returns when every queue has a snapshot that is not about to be dropped, unless a node
// of 04ad1fd prevents that.
func (s *sim) awaitSnapshots() {
	if slices.ContainsFunc(s.nodes, func(n *simNode) bool { return n.legacy }) {
		return
	}
	due := make([]view.Due, simQueues)
	for q := range due { // as package registry does: halfway between the start of the log and now
		now := s.now.UnixMilli()
		due[q].Before = (max(now-simRetention.Milliseconds(), min(s.log[q].begins(), now))+now)/2 + 1
	}
	for _, n := range s.nodes {
		n.c.SetRetention(due)
	}
	s.await("every queue has a recent snapshot", func(q int) bool {
		qu, old := &s.log[q], s.now.Add(-simRetention*3/4).UnixMilli()
		return qu.snapshots.latest.begin >= qu.first && qu.snapshots.latest.time > old || qu.first == 0 && (len(qu.entries) == 0 || qu.entries[0].Time > old)
	})
}

// awaitServing returns when all nodes serve, and no reset is to be expected.
func (s *sim) awaitServing() {
	allNew := !slices.ContainsFunc(s.nodes, func(n *simNode) bool { return n.legacy })
	s.await("all nodes serve", func(q int) bool {
		return !slices.ContainsFunc(s.nodes, func(n *simNode) bool { return !n.begun[q] || allNew && n.c.queues[q].snapshots.status != synced })
	})
}

func (s *sim) await(what string, done func(q int) bool) {
	deadline := s.now.Add(time.Minute)
	for q := range simQueues {
		for !done(q) {
			if s.now.After(deadline) {
				var all string
				for _, n := range s.nodes {
					all += fmt.Sprintf("\nnode %d: %+v", n.slot, n.c.queues[q].snapshots)
				}
				s.failf("queue %d: not within a minute: %s%s", q, what, all)
			}
			s.calm(100*time.Millisecond, true)
		}
	}
}
