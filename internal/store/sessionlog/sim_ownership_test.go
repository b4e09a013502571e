package sessionlog

import (
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// This file inspects the log to check properties that the oracle in sim_oracle_test.go cannot see,
// because a violation would cause only QoS 1 duplicates or have no effect on devices. It checks
// that sessions are handed off, that expired sessions are not resumed, and that a dead node's
// records are rejected.

// inspect extracts the details that the oracle needs from a newly stored record.
func (m *simMeta) inspect(r *record) {
	if r.kind == kindFinal {
		c, err := view.ParseChange(r.body)
		m.hasPosition, m.cursor = err == nil && c.Kind == store.Detach, offsetIn(c.Cursor, simData)
	}
	m.ends = r.kind == kindLeft || r.kind == kindState
	if r.kind != kindChanges || isShare(r.key) {
		return
	}
	for d := newDecoder(r.body); len(d.B) > 0 && d.Err == nil; {
		if c, err := view.ParseChange(d.Bytes()); err != nil || c.Kind == store.Detach || c.Kind == store.Remove {
			m.ends = true
		}
	}
}

// index returns the index of the entry with the given seq, and whether that entry still exists.
func (qu *simQueue) index(seq int64) (int, bool) {
	return slices.BinarySearchFunc(qu.meta, seq, func(m simMeta, seq int64) int { return int(m.seq - seq) })
}

// writer returns the ID of the node that wrote the record with the given seq, or 0 if the record no
// longer exists.
func (s *sim) writer(q int, seq int64) uint64 {
	if i, ok := s.log[q].index(seq); ok {
		return s.log[q].meta[i].node
	}
	return 0
}

// recordsOf returns a key's records for which above < seq < below.
func (qu *simQueue) recordsOf(key string, above, below int64) (list []simMeta) {
	from, _ := qu.index(above + 1)
	to, _ := qu.index(below)
	for _, m := range qu.meta[from:max(from, to)] {
		if m.key == key {
			list = append(list, m)
		}
	}
	return list
}

// mayBeFenced reports whether the queue has a fence for the given node with above < seq < below.
func (qu *simQueue) mayBeFenced(node uint64, above, below int64) bool {
	return slices.ContainsFunc(qu.recordsOf(nodeKey(node), above, below), func(m simMeta) bool { return m.kind == kindFence })
}

// checkHandoff checks that a node which took over a session waited for the handoff, and received
// the position that the previous owner reported.
func (c *simClient) checkHandoff(conn *simConn, old *store.Session) {
	qu, t := &c.s.log[c.q], conn.tenure
	before := c.previousTenure(t)
	if before == nil || before.id == t.id || old == nil || conn.clean || c.tainted || len(qu.truncations) > 0 {
		return
	}
	at, ok := qu.index(t.connectSeq)
	if _, known := qu.index(before.connectSeq); !ok || !known || qu.mayBeFenced(before.id, before.connectSeq, t.connectSeq) {
		return
	}
	for _, m := range qu.recordsOf(c.name, before.connectSeq, t.connectSeq) {
		if m.kind == kindConnect || m.ends {
			return // the client may have had no owner, or a different one
		}
	}
	since := qu.recordsOf(c.name, t.connectSeq, conn.n.seen[c.q]+1)
	if slices.ContainsFunc(since, func(m simMeta) bool { return m.kind == kindConnect }) {
		// another node already owns the client, and the loaded session reflects that node's changes
		return
	}
	// last holds the possible offsets of the last accepted record
	last, uncertain := []int64{qu.first + int64(at)}, false
	for _, m := range since {
		switch {
		case !slices.Contains(last, m.base):
		// any live node may write these between the connect and final records
		case m.kind == kindWill || m.kind == kindState:
			i, _ := qu.index(m.seq)
			// the record was certainly accepted, because its base was the only candidate
			if len(last) == 1 && !qu.mayBeFenced(m.node, 0, m.seq) {
				last = last[:0]
			}
			last = append(last, qu.first+int64(i))
		case m.kind == kindTake && m.node == t.id:
			return
		case m.kind == kindFinal && m.node == before.id && (len(last) > 1 || qu.mayBeFenced(m.node, before.connectSeq, m.seq)):
			uncertain = true // the final record may have been rejected
		case m.kind == kindFinal && m.node == before.id:
			if m.hasPosition && (old.UncleanDisconnect || offsetIn(old.Cursor, simData) < m.cursor) {
				c.s.failf("%s: node %d handed off the session at %d, but node %d did not receive its position",
					c.name, before.node, m.seq, t.node)
			}
			return
		}
	}
	if !uncertain {
		c.s.failf("%s: node %d resumed the session at %d without a handoff from, or a forced takeover of, node %d",
			c.name, t.node, t.connectSeq, before.node)
	}
}

// detached notes an accepted Detach, after which the session expires at the given time unless the
// client reconnects.
func (c *simClient) detached(seq int64, at time.Time) {
	c.detachSeq, c.detachExpiry = seq, at
}

// checkNotExpired checks that a connect record did not resume an expired session.
func (c *simClient) checkNotExpired(conn *simConn, old *store.Session) {
	qu := &c.s.log[c.q]
	i, ok := qu.index(conn.connectSeq)
	if _, known := qu.index(c.detachSeq); !ok || !known || old == nil || c.tainted || len(qu.truncations) > 0 || c.detachExpiry.IsZero() {
		return
	}
	for _, m := range qu.recordsOf(c.name, c.detachSeq, conn.connectSeq) {
		if m.kind == kindConnect || m.ends {
			return
		}
	}
	if stored := time.UnixMilli(qu.entries[i].Time); c.detachSeq < conn.connectSeq && stored.After(c.detachExpiry) {
		c.s.failf("%s: a connect record stored at %v resumed a session that expired at %v",
			c.name, stored.Sub(simEpoch), c.detachExpiry.Sub(simEpoch))
	}
}

// fromFenced returns the indexes of the records in a batch whose writers this node already knows to
// be fenced. It ignores heartbeats and fences.
func (n *simNode) fromFenced(q int, meta []simMeta) (list []int) {
	for i := range meta {
		m := &meta[i]
		if p := n.c.queues[q].peers[m.node]; p != nil && p.fenced && m.kind != kindHeartbeat && m.kind != kindFence {
			list = append(list, i)
		}
	}
	return list
}

// checkFencedRejected checks that none of the records listed by fromFenced became the last record
// of its key. offset is the offset of the batch.
func (s *sim) checkFencedRejected(n *simNode, q int, meta []simMeta, offset int64, list []int) {
	for _, i := range list {
		h, err := n.c.headOf(meta[i].key)
		if err != nil {
			s.failf("%v", err)
		}
		if h.last == offset+int64(i) {
			s.failf("node %d, queue %d: the record at %d was accepted although its writer had been fenced", n.slot, q, h.last)
		}
	}
}
