package retained

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// In this simulation, several nodes publish retained messages and read the log of their records. It
// runs in virtual time and is determined by a seed. Records are delayed, reordered, duplicated and
// lost, the log is trimmed and truncated, and processes crash, sometimes losing their disk. The log
// and the oracle are in sim_log_test.go.

const (
	simQueues = 2
	simTopics = 10

	simLate      = 8 * time.Minute // maximum delay of a record; less than tombstoneTTL
	simRetention = 40 * time.Minute
)

// sim is one run of the simulation. It uses one goroutine, and all its choices come from rng.
type sim struct {
	t     *testing.T
	rng   *rand.Rand
	lossy bool // the log may be truncated
	now   time.Time
	seq   int64
	log   [simQueues]simLog
	nodes []*simNode
	// last holds the offset of each topic's last message; each topic has its own queue in the
	// message log.
	last  [simTopics]int64
	known [simTopics]simRecord // each topic's last message that has a durable record
	// per topic, offset of the last message for which a record was ever stored
	seen  [simTopics]int64
	ended [simTopics]int64 // like the seen field, but only for messages with an empty payload
	steps []string         // the most recent steps, for failure messages

	count struct{ published, stored, doubled, truncations, trims, gaps, crashes, healed, starts, skips int }
}

// simRecord is the message that a record describes.
type simRecord struct {
	offset  int64
	payload string
}

// simNode is a node's disk and the successive processes that run on it.
type simNode struct {
	s        *sim
	slot     int
	v        *View
	fs       *vfs.MemFS
	up       bool
	compared [simQueues]bool // the node has verified that the records it read were not truncated
	begun    [simQueues]bool
	goal     [simQueues]int64 // where the queue ended when the node started to read it
	net      []simPacket      // records that the node has appended but the log has not stored yet

	compaction *Compaction        // the one in progress, or nil
	proofs     [simQueues]simMark // of the starting points that the node has last skipped to
}

// simPacket is a record in flight to the log.
type simPacket struct {
	rec   []byte
	since time.Time
}

func newSim(t *testing.T, seed uint64) *sim {
	s := &sim{t: t, rng: rand.New(rand.NewPCG(seed, 3)), lossy: seed%2 == 0, now: time.UnixMilli(1_700_000_000_000)}
	for i := range 2 + s.rng.IntN(3) {
		n := &simNode{s: s, slot: i, fs: vfs.NewCrashableMem()}
		s.nodes = append(s.nodes, n)
		n.start()
	}
	return s
}

func (s *sim) note(format string, args ...any) {
	const maxSteps = 60
	s.steps = append(s.steps, fmt.Sprintf("%8.1fs ",
		s.now.Sub(time.UnixMilli(1_700_000_000_000)).Seconds())+fmt.Sprintf(format, args...))
	if len(s.steps) > maxSteps {
		s.steps = s.steps[1:]
	}
}

func (s *sim) failf(format string, args ...any) {
	s.t.Helper()
	s.t.Fatalf("%s\n%s", fmt.Sprintf(format, args...), strings.Join(s.steps, "\n"))
}

func (s *sim) check(err error) {
	s.t.Helper()
	if err != nil {
		s.failf("%v", err)
	}
}

func (n *simNode) start() {
	n.up, n.compared, n.begun = true, [simQueues]bool{}, [simQueues]bool{}
	v, err := Open(Options{
		Dir: "view", FS: n.fs, Queues: simQueues, Now: func() int64 { return n.s.now.UnixMilli() }, Logger: slog.New(slog.DiscardHandler),
		Late: func(*store.Record) {}, Failed: func(err error) { n.s.t.Error(err) }, Elapsed: n.s.elapsed,
	})
	n.s.check(err)
	n.v, n.compaction = v, nil
	n.s.note("node %d starts", n.slot)
}

// crash kills a process. It loses its unsynced data and sometimes its whole disk, but some of its
// in-flight records may still be stored.
func (n *simNode) crash() {
	s := n.s
	s.count.crashes++
	fs := n.fs.CrashClone(vfs.CrashCloneCfg{})
	s.check(n.v.Close())
	n.up, n.fs = false, fs
	fresh := s.rng.IntN(4) == 0
	if fresh {
		n.fs = vfs.NewCrashableMem()
	}
	kept := n.net[:0]
	for _, p := range n.net {
		if s.rng.IntN(2) == 0 {
			kept = append(kept, p)
		}
	}
	n.net = kept
	s.note("node %d crashes, disk lost: %v", n.slot, fresh)
}

func simTopic(i int) string { return fmt.Sprintf("f%d/%d", i%3, i) }

// publish appends a message to a random topic and puts its record in flight.
func (s *sim) publish(n *simNode) {
	i := s.rng.IntN(simTopics)
	if s.rng.IntN(20) > 0 { // Some topics change so rarely that their records have to be rewritten.
		i /= 2
	}
	s.last[i]++
	payload := fmt.Sprint(s.last[i])
	if s.rng.IntN(4) == 0 {
		payload = ""
	}
	s.count.published++
	rec := AppendRecord(nil, &store.Message{Topic: simTopic(i), Payload: []byte(payload), QoS: 1}, s.now.UnixMilli())
	SetPosition(rec, store.Position{Queue: store.Queue(i), Offset: s.last[i]})
	n.net = append(n.net, simPacket{rec, s.now})
}

// deliver stores one of a node's in-flight records, usually the oldest. Occasionally the record
// stays in flight and is stored again later.
func (s *sim) deliver(n *simNode) {
	if len(n.net) == 0 {
		return
	}
	i := 0
	if s.rng.IntN(3) == 0 {
		i = s.rng.IntN(len(n.net))
	}
	p := n.net[i]
	twice := s.rng.IntN(10) == 0
	if !twice || s.now.Sub(p.since) > simLate {
		n.net = append(n.net[:i:i], n.net[i+1:]...)
	} else {
		s.count.doubled++
	}
	if s.now.Sub(p.since) <= simLate {
		s.append(p.rec)
	}
}

// read lets a node read up to limit entries from a queue, and reports whether there were any.
func (s *sim) read(n *simNode, q, limit int) bool {
	if !n.up {
		return false
	}
	l := &s.log[q]
	if !n.compared[q] {
		s.compare(n, q)
		s.offerStart(n, q)
	}
	next, _ := n.v.Next(q)
	if next < l.first {
		s.count.gaps++
		s.rebuild(n, q, true)
		s.offerStart(n, q)
		next, _ = n.v.Next(q)
	}
	entries := l.entries[next-l.first:]
	entries = entries[:min(limit, len(entries))]
	if len(entries) > 0 {
		to := next + int64(len(entries))
		s.check(n.v.Read(q, entries, to, simMark{to, l.seqs[to-1-l.first]}.encode()))
		next = to
	}
	if !n.begun[q] && next >= n.goal[q] {
		n.begun[q] = true
		s.check(n.v.Begin(q))
		s.renew(n, time.Time{})
	}
	return len(entries) > 0
}

// compare checks whether the records that a node has read still exist, as the real reader does
// after reconnecting.
func (s *sim) compare(n *simNode, q int) {
	l := &s.log[q]
	next, bookmark := n.v.Next(q)
	n.compared[q], n.goal[q] = true, l.end()
	isIncomplete := next < n.proofs[q].next && l.isGone(n.proofs[q])
	if next > l.first && (len(bookmark) == 0 || l.isGone(parseSimMark(bookmark)) || isIncomplete) {
		s.rebuild(n, q, false)
	}
}

func (s *sim) rebuild(n *simNode, q int, gap bool) {
	s.note("node %d rebuilds queue %d, which starts at %d; gap: %v", n.slot, q, s.log[q].first, gap)
	n.begun[q], n.goal[q] = false, s.log[q].end()
	s.check(n.v.Rebuild(q, s.log[q].first, gap))
}

// renew makes a node rewrite the records that were lost or were stored before the given time.
func (s *sim) renew(n *simNode, before time.Time) {
	opts := &RenewOptions{
		Queues: slices.Repeat([]view.RefreshCutoff{{Before: before.UnixMilli()}}, simQueues),
		Chosen: func(topic string) bool { return s.chosen(topic) == n },
	}
	for after := ""; ; {
		recs, next, err := n.v.Renew(after, opts)
		s.check(err)
		for _, rec := range recs {
			n.net = append(n.net, simPacket{rec.Data, s.now})
		}
		after = next
		if next == "" {
			return
		}
	}
}

// chosen returns the running node that is responsible for rewriting a topic's record, or nil if no
// node is running.
func (s *sim) chosen(topic string) (best *simNode) {
	bestWeight := uint64(0)
	for _, n := range s.nodes {
		if w := xxhash.Sum64String(fmt.Sprint(topic, n.slot)); n.up && (best == nil || w > bestWeight) {
			best, bestWeight = n, w
		}
	}
	return best
}

// step advances the clock and performs one random action.
func (s *sim) step() {
	s.now = s.now.Add(time.Duration(s.rng.IntN(1000)) * time.Millisecond)
	n := s.nodes[s.rng.IntN(len(s.nodes))]
	switch at := s.rng.IntN(1000); {
	case at < 250:
		if n.up {
			s.publish(n)
		}
	case at < 550:
		s.deliver(n)
	case at < 930:
		s.read(n, s.rng.IntN(simQueues), 1+s.rng.IntN(20))
	case at < 950:
		s.compact(n)
	case at < 960:
		if n.up {
			n.crash()
		}
	case at < 980:
		if !n.up {
			n.start()
		}
	case at < 984:
		s.now = s.now.Add(time.Duration(s.rng.IntN(300)) * time.Second)
	case at < 987:
		s.trim()
	case at < 990:
		s.truncate()
	case at < 991:
		s.loseAll()
	case at < 995:
		if n.up {
			s.check(n.v.Flush())
		}
	default:
		if n.up {
			s.renew(n, s.now.Add(-simRetention/2))
		}
	}
}
