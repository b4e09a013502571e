package sessionlog

import (
	"math"
	"time"
)

// simQueue is one queue of the simulated log. As in RocketMQ, offsets are reused after a
// truncation.
type simQueue struct {
	first       int64   // offset of entries[0]
	entries     []Entry // the entries that nodes read
	meta        []simMeta
	synced      int64 // entries below this offset survive a truncation
	truncations []simTruncation

	snapshots snapshots // only the fields that snapshots.advance maintains
}

// simTruncation records one truncation of a queue.
type simTruncation struct {
	seq int64 // seq of the last entry appended before the truncation
	to  int64
}

// isGone reports whether the last entry that a node has read was truncated. That entry had the
// given seq and was at offset next-1. If it was truncated, isGone also returns the offset that the
// queue was truncated to.
func (qu *simQueue) isGone(next, seq int64) (gone bool, lost int64) {
	if next <= qu.first {
		return false, 0
	}
	if next <= qu.end() && qu.meta[next-1-qu.first].seq == seq {
		return false, 0
	}
	lost = next
	for _, c := range qu.truncations {
		if c.seq >= seq {
			lost = min(lost, c.to)
		}
	}
	return true, lost
}

// simMeta is the oracle's information about an entry.
type simMeta struct {
	seq         int64 // position among all entries ever appended to any queue
	kind        kind
	node        uint64
	number      uint64 // record.seq
	base        int64
	key         string
	hasPosition bool  // the entry is a final record that carries the session's position
	cursor      int64 // the position in that final record
	ends        bool  // the entry may end or change the ownership of its key
}

func (qu *simQueue) end() int64 { return qu.first + int64(len(qu.entries)) }

// simPacket is a record in flight to the log.
type simPacket struct {
	data  []byte
	since time.Time
}

// maxDelay is the longest delay of a record or its duplicate. It is well below tombstoneTTL.
const maxDelay = 4 * time.Minute

// simRetention is the age at which the log trims records. It is more than twice the sum of
// tombstoneTTL and maxDelay.
const simRetention = 40 * time.Minute

// Append implements Log.
func (n *simNode) Append(q int, data []byte) {
	if !n.up {
		return
	}
	if n.legacy {
		data = asLegacyRecord(data)
		if data == nil {
			return
		}
	}
	if n.is05 {
		data = asRecordOf05(data)
	}
	n.net[q] = append(n.net[q], simPacket{data, n.s.now})
	var r record
	if err := r.parse(data); err != nil {
		n.s.failf("node %d appended a malformed record: %v", n.slot, err)
	}
	switch r.kind {
	case kindHeartbeat, kindFence, kindState, kindSnapshot:
		return
	}
	// a will record without a body changes nothing
	if isShare(r.key) || (r.kind == kindWill && len(r.body) == 0) {
		return
	}
	c := n.s.client(r.key)
	resent := n.sent[c.i] == simSent{node: r.node, number: r.seq}
	n.sent[c.i] = simSent{node: r.node, number: r.seq}
	if resent {
		return
	}
	n.prevReadBack[c.i] = simReadBack{n.readBack[c.i], n.calls}
	n.readBack[c.i] = 0
	if conn := n.conns[c.i]; conn != nil && r.kind == kindConnect {
		conn.connectSeq = 0
	}
}

// Unavailable implements Log.
func (n *simNode) Unavailable(q int) error {
	if n.unreachable[q] {
		return errSimUnreachable
	}
	return nil
}

// append stores a record in the log.
func (s *sim) append(q int, data []byte) {
	var r record
	_ = r.parse(data) // simNode.Append has checked it
	qu := &s.log[q]
	s.seq++
	s.note(stepStored, -1, q, r.key, int64(r.kind), qu.end(), r.base, int64(r.node), int64(r.seq))
	qu.entries = append(qu.entries, Entry{Offset: qu.end(), Time: s.now.UnixMilli(), Data: data})
	m := simMeta{seq: s.seq, kind: r.kind, node: r.node, number: r.seq, base: r.base, key: r.key}
	m.inspect(&r)
	qu.meta = append(qu.meta, m)
	s.willsAtRecord(q, &r)
	if r.kind == kindSnapshot {
		s.noteSnapshotRecord(q, &r)
	}
}

// deliver picks an in-flight record and stores it, possibly reordering, losing, duplicating or
// delaying it.
func (s *sim) deliver() {
	n, q := s.nodes[s.rng.IntN(len(s.nodes))], s.rng.IntN(simQueues)
	for range len(s.nodes) * simQueues { // find a nonempty list, if there is one
		if len(n.net[q]) > 0 {
			break
		}
		q = (q + 1) % simQueues
		if q == 0 {
			n = s.nodes[(n.slot+1)%len(s.nodes)]
		}
	}
	if len(n.net[q]) == 0 || n.unreachable[q] {
		return
	}
	i := 0
	if s.oneIn(s.odds.reorder) {
		i = s.rng.IntN(len(n.net[q]))
	}
	p := n.net[q][i]
	switch {
	case s.oneIn(s.odds.lost): // the append fails without storing the record, which stays in flight
		return
	case s.oneIn(s.odds.unsure): // the append fails after storing the record, which stays in flight
		s.append(q, p.data)
		return
	case s.oneIn(s.odds.twice):
		s.append(q, p.data)
	case s.oneIn(s.odds.late):
		s.late = append(s.late, simLate{q, p})
	}
	n.net[q] = append(n.net[q][:i], n.net[q][i+1:]...)
	s.append(q, p.data)
}

// simLate is a record that may still be stored although no node is waiting for it: a duplicate, or
// a record from a dead node.
type simLate struct {
	q int
	simPacket
}

// deliverLate stores or discards one late record.
func (s *sim) deliverLate() {
	if len(s.late) == 0 {
		return
	}
	i := s.rng.IntN(len(s.late))
	l := s.late[i]
	s.late = append(s.late[:i], s.late[i+1:]...)
	if s.now.Sub(l.since) < maxDelay && s.rng.IntN(3) > 0 {
		s.append(l.q, l.data)
	}
}

// simUnsynced is the maximum age of the records that an ordinary truncation removes.
const simUnsynced = 10 * time.Second

// truncate removes some unsynced records from a queue, or occasionally the whole queue.
func (s *sim) truncate() {
	q := s.rng.IntN(simQueues)
	qu := &s.log[q]
	qu.synced = max(qu.synced, qu.first)
	for qu.synced < qu.end() && qu.entries[qu.synced-qu.first].Time < s.now.Add(-simUnsynced).UnixMilli() {
		qu.synced++
	}
	if qu.synced == qu.end() {
		return
	}
	cut := qu.synced + s.rng.Int64N(qu.end()-qu.synced)
	all := s.rng.IntN(4) == 0 // the whole log is deleted
	if all {
		cut = qu.first
	}
	s.now = s.now.Add(2 * time.Millisecond) // the broker restarts
	s.note(stepTruncate, -1, q, "", cut, qu.end())
	at := cut - qu.first
	for _, m := range qu.meta[at:] {
		switch m.kind {
		case kindHeartbeat, kindSnapshot:
		case kindFence: // the fence's effect on every client in the queue is lost
			for _, c := range s.clients {
				if c.q == q {
					c.taint(s.seq)
				}
			}
		default:
			if !isShare(m.key) {
				s.client(m.key).taint(s.seq)
			}
		}
	}
	qu.entries, qu.meta = qu.entries[:at:at], qu.meta[:at:at]
	if all {
		cut, qu.first, qu.synced = 0, 0, 0
		s.relaxChecks(q)
	}
	qu.findSnapshots()
	s.mayReset[q] = s.mayReset[q] || !qu.hasSnapshot()
	qu.truncations = append(qu.truncations, simTruncation{s.seq, cut})
	for _, n := range s.nodes {
		n.compared[q] = false
	}
}

// relaxChecks relaxes the oracle for all clients in queue q after the queue has lost even its old
// records. A node with an outdated view may be the first to restore a session.
func (s *sim) relaxChecks(q int) {
	for _, c := range s.clients {
		if c.q == q {
			c.taint(s.seq)
		}
	}
	for _, w := range s.wills {
		w.relaxed = w.relaxed || w.client.q == q
	}
}

// trim removes the records older than simRetention, after the nodes have rewritten them.
func (s *sim) trim() {
	if s.era == simLegacy || !s.allRead() {
		return
	}
	s.note(stepTrim, -1, 0, "")
	s.count.trimmed++
	for range 3 {
		s.drain()
		for _, n := range s.nodes {
			n.renew(simRetention / 2)
		}
	}
	s.drain()
	s.awaitSnapshots()
	for q := range s.log {
		s.trimQueue(q)
	}
}

// allRead reports whether every node is running and reading every queue.
func (s *sim) allRead() bool {
	for _, n := range s.nodes {
		if !n.awake() {
			return false
		}
		for q := range simQueues {
			if n.unreachable[q] || !n.begun[q] {
				return false
			}
		}
	}
	return true
}

func (s *sim) trimQueue(q int) {
	qu := &s.log[q]
	at := 0
	for at < len(qu.entries) && qu.entries[at].Time < s.now.Add(-simRetention).UnixMilli() {
		at++
	}
	qu.drop(len(qu.entries) - at)
}

// oldestTime returns the store time of the oldest entry in Unix milliseconds, or 0 if the queue has
// never been trimmed.
func (qu *simQueue) oldestTime() int64 {
	switch {
	case qu.first == 0:
		return 0
	case len(qu.entries) == 0:
		return math.MaxInt64
	}
	return qu.entries[0].Time
}

// drop trims the queue, keeping only the given number of the newest entries.
func (qu *simQueue) drop(keep int) {
	at := len(qu.entries) - keep
	qu.entries, qu.meta = qu.entries[at:], qu.meta[at:]
	qu.first += int64(at)
	qu.synced = qu.end() // in a real cluster, the rewritten records would have been synced long ago
}

// drain stores all in-flight records and lets all nodes read them, until no new records appear.
func (s *sim) drain() {
	const maxRounds = 1000 // a healthy exchange of records ends after a few rounds
	rounds := 0
	for more := true; more; {
		rounds++
		if rounds > maxRounds {
			s.failf("the nodes never stop appending records")
		}
		more = false
		for _, n := range s.nodes {
			for q := range simQueues {
				for _, p := range n.net[q] {
					s.append(q, p.data)
				}
				n.net[q] = nil
			}
		}
		for _, n := range s.nodes {
			for q := range simQueues {
				more = s.read(n, q, 1<<20) || more
			}
		}
	}
}
