package retained

import (
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// simLog is one queue of the simulated log. As in RocketMQ, offsets are reused after a truncation.
type simLog struct {
	first   int64 // offset of entries[0]
	entries []view.Entry
	seqs    []int64 // each entry's position among all records ever appended
	synced  int64   // entries below this offset survive a truncation
	starts  []simStart
}

// simMark identifies a record by the offset after it and by its sequence number.
type simMark struct{ next, seq int64 }

func (m simMark) encode() []byte { return binary.AppendVarint(binary.AppendVarint(nil, m.next), m.seq) }

func parseSimMark(b []byte) simMark {
	d := view.Decoder{B: b}
	return simMark{d.Int(), d.Int()}
}

func (l *simLog) end() int64 { return l.first + int64(len(l.entries)) }

// isGone reports whether a truncation has removed a record.
func (l *simLog) isGone(m simMark) bool {
	return m.next > l.first && (m.next > l.end() || l.seqs[m.next-1-l.first] != m.seq)
}

// append stores a record in the log.
func (s *sim) append(rec []byte) {
	var r record
	s.check(r.decode(rec))
	q := QueueOf(r.Topic, simQueues)
	l := &s.log[q]
	s.seq++
	s.count.stored++
	s.note("stored in queue %d at %d: %s=%q, message %d, rewritten %v", q, l.end(), r.Topic, r.Payload, r.Offset, r.rewritten)
	l.entries = append(l.entries, view.Entry{Offset: l.end(), Time: s.now.UnixMilli(), Data: slices.Clone(rec)})
	l.seqs = append(l.seqs, s.seq)
	i := r.Queue
	s.seen[i] = max(s.seen[i], r.Offset)
	if len(r.Payload) == 0 {
		s.ended[i] = max(s.ended[i], r.Offset)
	}
	if !s.lossy {
		s.sync(q, l.end())
	}
}

// sync makes the records of queue q durable up to the given offset.
func (s *sim) sync(q int, to int64) {
	l := &s.log[q]
	for ; l.synced < to; l.synced++ {
		if l.synced < l.first {
			continue
		}
		var r record
		s.check(r.decode(l.entries[l.synced-l.first].Data))
		if i := r.Queue; r.Offset > s.known[i].offset {
			s.known[i] = simRecord{r.Offset, string(r.Payload)}
		}
	}
}

// truncate removes some of the records that were stored in the last few seconds.
func (s *sim) truncate() {
	if !s.lossy {
		return
	}
	q := s.rng.IntN(simQueues)
	l := &s.log[q]
	to := l.synced
	for to < l.end() && (to < l.first || l.entries[to-l.first].Time < s.now.Add(-10*time.Second).UnixMilli()) {
		to++
	}
	s.sync(q, to)
	if l.synced >= l.end() {
		return
	}
	cut := l.synced + s.rng.Int64N(l.end()-l.synced)
	s.sync(q, cut)
	s.cut(q, cut)
}

func (s *sim) cut(q int, to int64) {
	l := &s.log[q]
	s.note("queue %d is truncated from %d to %d", q, l.end(), to)
	s.count.truncations++
	at := to - l.first
	l.entries, l.seqs = l.entries[:at:at], l.seqs[:at:at]
	l.synced = min(l.synced, to)
	for _, n := range s.nodes {
		n.compared[q] = false
	}
	s.now = s.now.Add(time.Second) // the broker restarts
}

// loseAll deletes all records of a queue, provided that a running node has read them.
func (s *sim) loseAll() {
	q := s.rng.IntN(simQueues)
	l := &s.log[q]
	for _, n := range s.nodes {
		if !n.up || !n.compared[q] || !n.begun[q] {
			continue
		}
		if next, _ := n.v.Next(q); next == l.end() {
			s.sync(q, l.end())
			s.cut(q, l.first)
			s.drain()
			return
		}
	}
}

// trim removes the records older than simRetention, after the nodes have rewritten them. It does
// nothing if no node is running.
func (s *sim) trim() {
	if s.chosen("") == nil {
		return
	}
	s.drain()
	for _, n := range s.nodes {
		if n.up {
			s.renew(n, s.now.Add(-simRetention/2))
		}
	}
	s.drain()
	for q := range s.log {
		l := &s.log[q]
		at := 0
		for at < len(l.entries) && l.entries[at].Time < s.now.Add(-simRetention).UnixMilli() {
			at++
		}
		if at > 0 {
			s.count.trims++
			s.note("queue %d now starts at %d", q, l.first+int64(at))
		}
		// in a real cluster, the rewritten records would have been synced long ago
		s.sync(q, l.end())
		l.entries, l.seqs = l.entries[at:], l.seqs[at:]
		l.first += int64(at)
	}
}

// drain stores all in-flight records and lets the running nodes read them, until nothing is left to
// rewrite.
func (s *sim) drain() {
	for more := true; more; {
		more = false
		for _, n := range s.nodes {
			for n.up && len(n.net) > 0 {
				s.deliver(n)
			}
		}
		for _, n := range s.nodes {
			for q := range simQueues {
				more = s.read(n, q, 1<<20) || more
			}
			if n.up {
				s.renew(n, time.Time{})
				more = more || len(n.net) > 0
			}
		}
	}
}

// heal stops injecting faults and checks that all nodes converge.
func (s *sim) heal() {
	s.note("faults are disabled")
	for _, n := range s.nodes {
		if !n.up {
			n.start()
		}
	}
	s.drain()
	for q := range s.log {
		s.sync(q, s.log[q].end())
	}
	fresh := &simNode{s: s, slot: len(s.nodes), fs: vfs.NewCrashableMem()}
	fresh.start()
	for q := range simQueues {
		s.read(fresh, q, 1<<20)
	}
	s.checkAgreement(append(slices.Clone(s.nodes), fresh))
	s.check(fresh.v.Close())
	s.count.healed++
}

// simOffset returns a message's offset, which the simulation uses as its payload.
func simOffset(payload string) (offset int64, ok bool) {
	offset, err := strconv.ParseInt(payload, 10, 64)
	return offset, err == nil
}

// checkAgreement checks that all nodes have the same retained messages, and that each is the last
// message of its topic.
func (s *sim) checkAgreement(nodes []*simNode) {
	want := listRetained(s.t, s.nodes[0].v)
	for _, n := range nodes {
		if got := listRetained(s.t, n.v); got != want {
			s.failf("node %d has\n%s\nbut node 0 has\n%s", n.slot, got, want)
		}
	}
	payloads := map[string]string{}
	for _, kv := range strings.Fields(want) {
		topic, payload, _ := strings.Cut(kv, "=")
		payloads[topic] = payload
	}
	for i := range simTopics {
		known := &s.known[i]
		at, exists := simOffset(payloads[simTopic(i)])
		ok := (!exists && (known.payload == "" || s.ended[i] > known.offset)) || (exists && at >= known.offset &&
			at <= s.seen[i] && (at > known.offset || known.payload != ""))
		if !ok {
			s.failf("%s retains message %d; last durable message %+v, last stored %d, last deletion %d",
				simTopic(i), at, *known, s.seen[i], s.ended[i])
		}
	}
}
