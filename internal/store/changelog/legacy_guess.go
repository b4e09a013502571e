package changelog

import (
	"errors"
	"slices"
	"time"
)

// A node that starts reading a trimmed queue does not know the earlier history of the queue's keys,
// so it cannot validate their records. Such keys are called uncertain, and the offset at which the
// node started is its origin. The node accepts nothing for an uncertain key until it sees a state
// record. One is appended for every key before the key's records are trimmed (Changelog.Renew).
//
// The node uses the bases that it has seen so far to guess whether that state record was accepted.
// If an earlier record had a higher base, the state was rejected. If an earlier record had the same
// base, either of the two may have been rejected, and the node assumes that the state was accepted.
// If that guess is wrong, the state is appended again (legacy_late.go). The node then adopts the
// new state, even if it has accepted further records on top of the first one (correctsGuess).
//
// A record within tombstoneTTL of the origin may be a duplicate of a trimmed record. In that window
// the node never assumes that a key is new, and it is certain of a state only once another record
// has named that state as its base. Every key that still exists has been rewritten since the
// origin.
//
// Guessing ends when no live node has read more of the log, because the missing history is then
// lost to all nodes. Heartbeats carry their writer's origin, so every node reaches that conclusion
// from the log, at the same record. So does a node that was offline and returns with its view. If
// the other nodes had to treat a key as new, the returning node does too, even if they had read
// part of the key's history (wasAssumedNew).

// listenTime is how long a node that starts in the middle of the log waits before announcing its
// origin, so that it can first hear from nodes that have read more.
const listenTime = 10 * time.Second

// announcedOrigin returns the origin to put in this node's heartbeats. It returns 0 if the node has
// read the whole log. It also returns 0 during listenTime, because the node cannot tell yet whether
// another node has read more.
func (qu *queue) announcedOrigin(now time.Time) int64 {
	if now.Sub(qu.servingSince) < listenTime {
		return 0
	}
	return qu.origin
}

// mayBeKnown reports whether some live node may have read the record at the given offset. It
// considers only the nodes that the given writer could have learned about from the part of the log
// that it has read.
func (x *txn) mayBeKnown(offset int64, writer uint64) bool {
	w := x.peers[writer]
	if w == nil {
		return true // the writer's first heartbeat has not been read yet
	}
	for _, p := range x.peers {
		if !p.fenced && p.origin <= offset && (p.last >= w.origin || p.last == none) {
			return true
		}
	}
	return false
}

// isHistoryLost reports whether this node must discard its head for the record's key, even an
// uncertain one, because neither the writer nor any other live node has read the key's history.
func (x *txn) isHistoryLost(r *record, prev *head) bool {
	switch {
	case prev == nil || !x.isAlive(r.node):
		return false
	case prev.uncertain:
		return prev.last == none && !x.mayBeKnown(x.origin-1, r.node)
	}
	return r.base == none && prev.last != none && (!x.mayBeKnown(prev.last, r.node) || x.wasAssumedNew(r, prev))
}

// wasAssumedNew reports whether the writer of r, a record without a base, had to treat the key as
// new even though it had read some of the key's records. That happens when no live node has read
// all of them.
func (x *txn) wasAssumedNew(r *record, prev *head) bool {
	w := x.peers[r.node]
	return r.kind != kindWill && w != nil && w.origin > 0 && r.baseTime > prev.since && !x.mayBeKnown(w.origin-1,
		r.node) && x.allSupportRules(1)
}

// nearOrigin reports whether the queue was trimmed and the current record was stored within
// tombstoneTTL of this node's origin.
func (x *txn) nearOrigin() bool { return x.origin > 0 && x.rec.Time < x.firstTime+tombstoneTTL }

// predatesOrigin reports whether a state record shows that a key existed before this node's origin,
// although this node treated the key as new. That happens when a broker trims records that have not
// been rewritten yet. Only a writer that is known to be alive is trusted, because a dead node's
// records may arrive late.
func (x *txn) predatesOrigin(r *record, prev *head) bool {
	p := x.peers[r.node]
	return r.kind == kindState && r.base != none && r.base < x.origin && prev.maxBase == none && p != nil && !p.fenced
}

// correctsGuess reports whether the state record r shows that this node was wrong to accept the
// previous state record. That is the case if r's writer has read more of the log and, after the
// previous state's base, has accepted some other record instead of that state.
//
// A state record that restores truncated records proves nothing. Neither does one whose base is
// unknown to this node and later than every record that it has accepted, because that base may have
// been truncated.
func (x *txn) correctsGuess(r *record, prev *head) bool {
	if r.kind != kindState || prev.maxBase == none || r.base <= prev.maxBase || !x.hasReadMore(r.node) || !x.allSupportRules(1) {
		return false
	}
	if r.base >= prev.last && (!slices.Contains(prev.candidates, r.base) || !x.allSupportRules(4)) {
		return false
	}
	var then head
	d := newDecoder(r.body)
	return then.decode(d.Bytes()) == nil && then.last == r.base && then.time == r.baseTime && then.since < prev.since
}

// hasReadMore reports whether node is alive and started reading the queue at a lower offset than
// this node.
func (x *txn) hasReadMore(node uint64) bool {
	p := x.peers[node]
	return p != nil && !p.fenced && p.origin < x.origin
}

// noteOtherBase remembers a record that was rejected because of its base, provided that this node
// learned about the key from a state record. Nodes that have read more may have accepted the
// rejected record (see correctsGuess).
func (x *txn) noteOtherBase(r *record, prev *head) error {
	if prev == nil || prev.uncertain || prev.maxBase == none {
		return nil
	}
	h := *prev
	h.addCandidate(x.rec.Offset)
	return x.put(r.key, prev, &h)
}

// addCandidate adds a record's offset to h.candidates, evicting the oldest one if the list is full.
func (h *head) addCandidate(offset int64) {
	h.candidates = append(slices.Clone(h.candidates[max(0, len(h.candidates)+1-maxCandidates):]), offset)
}

// isUncertain reports whether this node cannot know the prior state of the record's key, because it
// has not read all of the key's records.
func (x *txn) isUncertain(r *record, prev *head) bool {
	if prev != nil && !prev.uncertain && !x.predatesOrigin(r, prev) && !x.correctsGuess(r, prev) ||
		prev == nil && (x.origin == 0 || r.base == none && !x.nearOrigin()) {
		return false
	}
	// the base was lost in a truncation, so the record is rejected whatever the key's state was
	if r.base >= x.rec.Offset {
		return false
	}
	return x.mayBeKnown(x.origin-1, r.node)
}

// maxCandidates is how many records are remembered for an uncertain key. Until the next state
// record, any record whose base is not among them is rejected.
const maxCandidates = 16

// guessBase reports whether a record of an uncertain key should be treated as having a valid base.
// If so, h is the head to apply it to.
func (x *txn) guessBase(r *record, h *head) (accept bool, err error) {
	h.uncertain = true
	switch {
	case h.last != none && h.isBase(r): // the record confirms the state that this node had guessed
		h.uncertain, h.candidates = false, nil
		return true, nil
	case x.isBaseLost(r, h):
	case r.kind == kindState && (r.base > h.maxBase || r.base == h.maxBase && h.last == none):
		h.uncertain = x.nearOrigin() || r.base == h.maxBase
		h.maxBase, h.candidates = r.base, nil
		if h.uncertain {
			h.candidates = []int64{x.rec.Offset}
		}
		return true, nil
	// the base was lost in a truncation
	case r.base >= x.origin && !slices.Contains(h.candidates, r.base):
	case r.base > h.maxBase: // if this node had guessed a state, the guess was wrong
		h.maxBase, h.last, h.owner, h.prevOwner, h.wills, h.shutdownWill = r.base, none, 0, 0, nil, false
		h.candidates = slices.DeleteFunc(slices.Clone(h.candidates), func(at int64) bool { return at <= r.base })
		if err := x.removeAll(r.key); err != nil {
			return false, err
		}
	}
	h.addCandidate(x.rec.Offset)
	return false, nil
}

// isBaseLost reports whether the record's base was certainly lost in a truncation. That is the case
// if this node has read past the base's offset without seeing a record of the key there, and cannot
// have forgotten one. Nodes that have read more reject a record with a lost base, even a state
// record.
func (x *txn) isBaseLost(r *record, h *head) bool {
	if r.base < x.origin || x.rec.Time-r.baseTime >= tombstoneTTL || slices.Contains(h.candidates, r.base) {
		return false
	}
	return h.maxBase == none && len(h.candidates) < maxCandidates || len(h.candidates) > 0 && h.candidates[0] < r.base
}

// putUncertain stores the head of an uncertain key.
func (x *txn) putUncertain(key string, prev, h *head) error {
	if h.last == none {
		h.tombstone, h.time = true, x.rec.Time
	}
	return x.put(key, prev, h)
}

// distrustKeysOf handles a fence that this node cannot validate. If the fence was stored in the
// first few seconds after the origin, nodes that have read more may have accepted it and changed
// the fenced node's sessions and groups. This node therefore waits for the next state record of
// each of those keys, as if it had started reading after the fence.
func (x *txn) distrustKeysOf(node uint64, fence *record) error {
	if fence.base >= x.origin || x.rec.Time >= x.firstTime+maxSilence || !x.mayBeKnown(x.origin-1, fence.node) {
		return nil
	}
	if err := x.eachOwned(node, x.distrust); err != nil {
		return err
	}
	return x.fenceShares(node, func(filter string, _ *share) error { return x.distrust(shareName(filter)) })
}

// distrust discards everything that this node knows about a key except the offset of its last
// record.
func (x *txn) distrust(key string) error {
	prev, err := x.head(key)
	if err != nil || prev == nil {
		return err
	}
	h := x.newHead()
	h.uncertain, h.maxBase, h.candidates = true, prev.last-1, []int64{prev.last}
	return errors.Join(x.removeAll(key), x.putUncertain(key, prev, &h))
}

// allSupportRules reports whether every live node supports at least the given version of the
// validation rules.
func (x *txn) allSupportRules(rules int64) bool {
	for _, p := range x.peers {
		if !p.fenced && p.rules < rules && !x.isSilent(p) {
			return false
		}
	}
	return true
}

// maxSilence is the longest gap between a live node's heartbeats, in milliseconds. It is shorter
// than the timeout after which other nodes fence it.
const maxSilence = 5000

// isSilent reports whether this node has read no heartbeat from the peer p, despite having read
// enough of the log to see one from any live node.
func (x *txn) isSilent(p *peer) bool { return p.last == none && x.rec.Time >= x.firstTime+maxSilence }

// knowsLastHeartbeat reports whether this node can tell if the given base is the last accepted
// heartbeat of the peer p. Near the origin of a trimmed log, that heartbeat may have been trimmed.
// The base is then assumed to be correct if the peer has been silent for long enough. This node may
// also have read only a repetition of that heartbeat, which checkHeartbeatBase detects by comparing
// bases.
func (x *txn) knowsLastHeartbeat(base int64, p *peer) bool {
	switch {
	case base == p.last || !x.nearOrigin():
		return true
	case p.last == none:
		return x.isSilent(p) && x.allSupportRules(2)
	}
	return x.allSupportRules(3)
}
