package sessionlog

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// simEra is the stage of an upgrade. It determines the version of each process that starts.
type simEra byte

const (
	simNew      simEra = iota // a new installation
	simLegacy                 // all processes run version 0.2
	simUpgraded               // all processes run the current version
)

// eraOf returns the initial era for a seed. Two thirds of the seeds simulate a new installation,
// and the rest an upgrade.
func eraOf(seed uint64) simEra {
	if seed/2%3 == 2 {
		return simLegacy
	}
	return simNew
}

// advanceEra upgrades a legacy cluster. The old nodes rewrite their keys, the log is trimmed, and
// all nodes stop or crash. The next round migrates the log under faults.
func (s *sim) advanceEra() {
	if s.era != simLegacy {
		return
	}
	s.drain()
	for q := range s.log {
		s.trimTo(q, max(0, s.log[q].end()-1-s.rng.Int64N(s.log[q].end())*s.rng.Int64N(3)))
	}
	for _, n := range s.nodes {
		n.renew(0)
	}
	s.calm(time.Second, true)
	for _, n := range s.nodes {
		if s.oneIn(2) {
			s.crash(n)
		} else {
			s.stop(n)
		}
	}
	// a late heartbeat would look like a running old node, and make the new ones refuse to start
	s.late = slices.DeleteFunc(s.late, func(l simLate) bool { return kind(l.data[1]) == kindHeartbeat })
	s.era = simUpgraded
	for _, n := range s.nodes {
		if s.oneIn(2) {
			n.fs = vfs.NewCrashableMem()
		}
		s.start(n, n.fs, 1)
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

// checkState is the strictest check: every synced node must have the same state after the same
// record, regardless of when it gets there or what it started from. If keep is true and no state
// has been recorded for that record yet, this node's state becomes the reference.
func (s *sim) checkState(n *simNode, q int, keep bool) {
	if !n.up || n.legacy || !n.compared[q] || n.seen[q] == 0 || n.looksAhead(q) {
		return
	}
	qu := &n.c.queues[q]
	if snap := &qu.snapshots; snap.status != synced || (snap.latest.reset && qu.next <= snap.latest.end) {
		return // a reset takes effect at its end record
	}
	if qu.isReleasingLocked() {
		return // the state is compared once the fence has taken its full effect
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

// describeState returns all the state that can affect the outcome of later records in queue q.
func (c *Core) describeState(q int) (string, error) {
	qu := &c.queues[q]
	b := fmt.Appendf(nil, "lineage %d since %d clock %d sessions %d\n", qu.snapshots.lineage, qu.firstTime, qu.clock, qu.sessions)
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
	err = kv.Each(c.db, []byte{keyHead}, func(dbKey, value []byte) (err error) {
		var h head
		key := string(dbKey[1:])
		if err := h.decode(value); err != nil || c.queueOf(key) != q || (h.tombstone && qu.clock-h.time > tombstoneTTL) {
			return err // an expired tombstone counts as absent, whether or not it was purged yet
		}
		var body []byte
		if filter, ok := shareFilter(key); ok {
			body, err = kv.Get(c.db, shareKey(uint16(q), filter))
		} else {
			body, err = view.ExportSession(nil, sessions, key)
		}
		b = fmt.Appendf(b, "%q last %d %x %x\n", key, h.last, value, body)
		return err
	})
	for _, letter := range []byte{keyOwned, keyDueWills} {
		if err == nil {
			err = kv.Each(c.db, queueKey(letter, uint16(q)), func(dbKey, _ []byte) error {
				b = fmt.Appendf(b, "index %q\n", dbKey)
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

// findSnapshots rescans the whole queue for snapshot records.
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
	p, valid := qu.snapshots.advance(&r, &view.Record{Offset: en.Offset, Time: en.Time}, time.Time{})
	return valid && p.kind == partEnd
}

// noteSnapshotRecord is called after a snapshot record has been stored. It checks that every reset
// has a reason, because a reset is the only kind of snapshot that may lose data.
func (s *sim) noteSnapshotRecord(q int, r *record) {
	qu := &s.log[q]
	if !qu.followSnapshot(&qu.entries[len(qu.entries)-1]) || !qu.snapshots.latest.reset {
		return
	}
	s.count.resets++
	if s.era == simNew && !s.mayReset[q] {
		s.failf("node ID %d reset queue %d, although the log has always contained a snapshot or offset 0", r.node, q)
	}
	s.relaxChecks(q)
}

// hasSnapshot reports whether a node can start from the queue without help from other nodes.
func (qu *simQueue) hasSnapshot() bool { return qu.first == 0 || qu.snapshots.latest.begin >= qu.first }

// trimToSnapshot trims records before the latest snapshot, whether or not all nodes have read them.
func (s *sim) trimToSnapshot() {
	q := s.rng.IntN(simQueues)
	if qu := &s.log[q]; s.era != simLegacy && qu.snapshots.latest.begin > qu.first {
		s.trimTo(q, qu.snapshots.latest.begin-s.rng.Int64N(qu.snapshots.latest.begin-qu.first)*s.rng.Int64N(2))
	}
}

// trimAnywhere trims records regardless of snapshots, like a broker whose disk is full.
func (s *sim) trimAnywhere() {
	q := s.rng.IntN(simQueues)
	if qu := &s.log[q]; s.era != simLegacy && len(qu.entries) > 0 {
		s.trimTo(q, qu.end()-s.rng.Int64N(int64(len(qu.entries)))*s.rng.Int64N(2))
		s.mayReset[q] = s.mayReset[q] || !qu.hasSnapshot()
	}
}

func (s *sim) trimTo(q int, first int64) {
	s.note(stepTrim, -1, q, "", first)
	s.count.trimmed++
	s.log[q].drop(int(s.log[q].end() - first))
}

// awaitSnapshots runs until every queue has a snapshot that is not about to be trimmed.
func (s *sim) awaitSnapshots() {
	retention := make([]view.RefreshCutoff, simQueues)
	// like package registry, use the midpoint between the start of the log and now
	for q := range retention {
		now := s.now.UnixMilli()
		retention[q].Before = (max(now-simRetention.Milliseconds(), min(s.log[q].oldestTime(), now))+now)/2 + 1
	}
	for _, n := range s.nodes {
		n.c.SetRetention(retention)
	}
	s.await("every queue has a recent snapshot", func(q int) bool {
		qu, old := &s.log[q], s.now.Add(-simRetention*3/4).UnixMilli()
		return (qu.snapshots.latest.begin >= qu.first && qu.snapshots.latest.time > old) ||
			(qu.first == 0 && (len(qu.entries) == 0 || qu.entries[0].Time > old))
	})
}

// awaitServing runs until all nodes are serving and no further reset is expected.
func (s *sim) awaitServing() {
	s.await("all nodes are serving", func(q int) bool {
		return !slices.ContainsFunc(s.nodes, func(n *simNode) bool {
			return !n.begun[q] || n.c.queues[q].snapshots.status != synced
		})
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
				s.failf("queue %d: timed out after a minute waiting until %s%s", q, what, all)
			}
			s.calm(100*time.Millisecond, true)
		}
	}
}
