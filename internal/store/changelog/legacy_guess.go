package changelog

import (
	"errors"
	"slices"
	"time"
)

// A node that begins to read a queue whose oldest records were dropped does not know what the names were that stood there, and so cannot judge what is
// written about them. It waits for the state that is written of each name again before its records are dropped (Changelog.Renew), and judges nothing before that.
// What it sees of their bases until then tells whether a state counts: not if a record before it was built on a later one. If one was built on the same, that may not have counted, and the state is taken. When it was the state
// that did not count, it is appended again (legacy_late.go), and this node learns from that, whatever was built on the first one (isMistaken).
//
// As for what stands at the very begin, within graveTime, a record of it may be a second copy of one that was dropped. So no name is taken for a new one
// there, and a state counts for certain only when something was built on it. Every name that is left was written again since.
//
// All that ends when no node lives that has read more: what it does not know is lost then, for everybody. Beats say where their writers began to read, so that is
// seen in the log, and by all nodes at the same record. A node that was away meanwhile and comes back with its view finds it out too, and takes for new what others
// had to, also a name that they had read something of, and not all (isUnjudged).

// listenTime is how long a node that begins in the middle of the log listens for others that know more, before it says that it does not.
const listenTime = 10 * time.Second

// from is what a beat says of where this node began to read the queue: 0, if that was the begin, or it is not known yet whether anybody knows more.
func (qu *queue) from(now time.Time) int64 {
	if now.Sub(qu.live) < listenTime {
		return 0
	}
	return qu.origin
}

// isKnown says whether a node that lives, as far as the writer of a record can have read, may know what stood at offset.
func (x *txn) isKnown(offset int64, writer uint64) bool {
	w := x.peers[writer]
	if w == nil {
		return true // its first beat is still to come
	}
	for _, p := range x.peers {
		if !p.fenced && p.from <= offset && (p.last >= w.from || p.last == none) {
			return true
		}
	}
	return false
}

// isLost says whether what this node knows of the name of a record, or knows that it does not, is worth nothing: the writer has read less, and so have all others.
func (x *txn) isLost(r *record, was *head) bool {
	switch {
	case was == nil || !x.lives(r.node):
		return false
	case was.old:
		return was.last == none && !x.isKnown(x.origin-1, r.node)
	}
	return r.base == none && was.last != none && (!x.isKnown(was.last, r.node) || x.isUnjudged(r, was))
}

// isUnjudged says whether the writer of the first record of a name had to take it for new though it had read something of it, since it has not read all, and neither has anybody else that lives.
func (x *txn) isUnjudged(r *record, was *head) bool {
	w := x.peers[r.node]
	return r.kind != kindWill && w != nil && w.from > 0 && r.at > was.since && !x.isKnown(w.from-1, r.node) && x.allJudgeBy(1)
}

// begins says whether the record that is being applied stands at the begin of a queue whose oldest records were dropped.
func (x *txn) begins() bool { return x.origin > 0 && x.rec.Time < x.since+graveTime }

// isNotNew says whether a state shows that a name was there before this node began to read, though it took it for a new one: a broker has dropped records that were not written again
// yet. Only of a node that is known to live: what a dead one has written may come late.
func (x *txn) isNotNew(r *record, was *head) bool {
	p := x.peers[r.node]
	return r.kind == kindState && r.base != none && r.base < x.origin && was.below == none && p != nil && !p.fenced
}

// isMistaken says whether a state shows that the one before it, which this node took for the last record, did not count: its writer has read more, and has counted a later record than that one was built on, but not that one.
// What the log has lost, and gets again, shows nothing; nor does a base that is later than all that counted here and was not read, since it may be lost.
func (x *txn) isMistaken(r *record, was *head) bool {
	if r.kind != kindState || was.below == none || r.base <= was.below || !x.hasReadMore(r.node) || !x.allJudgeBy(1) {
		return false
	}
	if r.base >= was.last && (!slices.Contains(was.seen, r.base) || !x.allJudgeBy(4)) {
		return false
	}
	var then head
	d := newDecoder(r.body)
	return then.decode(d.Bytes()) == nil && then.last == r.base && then.time == r.at && then.since < was.since
}

// hasReadMore reports whether a node lives, and began to read the queue before this one.
func (x *txn) hasReadMore(node uint64) bool {
	p := x.peers[node]
	return p != nil && !p.fenced && p.from < x.origin
}

// noteOtherBase remembers a record that is void by its base, if this node knows the name from a state: the record may count for nodes that have read more (isMistaken).
func (x *txn) noteOtherBase(r *record, was *head) error {
	if was == nil || was.old || was.below == none {
		return nil
	}
	h := *was
	h.remember(x.rec.Offset)
	return x.put(r.name, was, &h)
}

// remember adds the offset of a record to seen. The oldest one makes room.
func (h *head) remember(offset int64) {
	h.seen = append(slices.Clone(h.seen[max(0, len(h.seen)+1-seenMost):]), offset)
}

// isOld says whether a record is about a name of which this node cannot know what it was before: it has not read all of its records.
func (x *txn) isOld(r *record, was *head) bool {
	if was != nil && !was.old && !x.isNotNew(r, was) && !x.isMistaken(r, was) || was == nil && (x.origin == 0 || r.base == none && !x.begins()) {
		return false
	}
	if r.base >= x.rec.Offset { // that was lost when the log went back: void, whatever the name was
		return false
	}
	return x.isKnown(x.origin-1, r.node)
}

// seenMost is how many records of a name that does not count yet are remembered. What is built on one that is not is void, until the next state.
const seenMost = 16

// judgeOld says whether a record of such a name is to be judged, and h is what it is built on then.
func (x *txn) judgeOld(r *record, h *head) (judge bool, err error) {
	h.old = true
	switch {
	case h.last != none && h.isBase(r): // the state that was taken for the last record was it
		h.old, h.seen = false, nil
		return true, nil
	case x.isBaseLost(r, h):
	case r.kind == kindState && (r.base > h.below || r.base == h.below && h.last == none):
		h.old = x.begins() || r.base == h.below
		h.below, h.seen = r.base, nil
		if h.old {
			h.seen = []int64{x.rec.Offset}
		}
		return true, nil
	case r.base >= x.origin && !slices.Contains(h.seen, r.base): // it was lost when the log went back
	case r.base > h.below: // if there was a state that was taken for the last record, it was not
		h.below, h.last, h.owner, h.former, h.owed, h.spare = r.base, none, 0, 0, nil, false
		h.seen = slices.DeleteFunc(slices.Clone(h.seen), func(at int64) bool { return at <= r.base })
		if err := x.removeAll(r.name); err != nil {
			return false, err
		}
	}
	h.remember(x.rec.Offset)
	return false, nil
}

// isBaseLost reports whether the base of a record was lost for certain when the log went back: this node has read that offset, and would remember a record of the name there.
// Such a record is void for all nodes that have read more, a state too.
func (x *txn) isBaseLost(r *record, h *head) bool {
	if r.base < x.origin || x.rec.Time-r.at >= graveTime || slices.Contains(h.seen, r.base) {
		return false
	}
	return h.below == none && len(h.seen) < seenMost || len(h.seen) > 0 && h.seen[0] < r.base
}

// putOld keeps what was seen of such a name.
func (x *txn) putOld(name string, was, h *head) error {
	if h.last == none {
		h.gone, h.time = true, x.rec.Time
	}
	return x.put(name, was, h)
}

// doubtNamesOf is told of a fence that this node cannot judge. If it stands in the first seconds of the log, it may have changed the node's sessions and groups for all who have read more.
// So this node waits for their next states, as if it had begun to read behind the fence.
func (x *txn) doubtNamesOf(node uint64, fence *record) error {
	if fence.base >= x.origin || x.rec.Time >= x.since+silentTime || !x.isKnown(x.origin-1, fence.node) {
		return nil
	}
	if err := x.eachOwned(node, x.doubt); err != nil {
		return err
	}
	return x.fenceShares(node, func(filter string, _ *share) error { return x.doubt(shareName(filter)) })
}

// doubt drops what this node knows of a name, but for the offset of its last record.
func (x *txn) doubt(name string) error {
	was, err := x.head(name)
	if err != nil || was == nil {
		return err
	}
	h := x.unknown()
	h.old, h.below, h.seen = true, was.last-1, []int64{was.last}
	return errors.Join(x.removeAll(name), x.putOld(name, was, &h))
}

// allJudgeBy says whether every node that lives knows these rules.
func (x *txn) allJudgeBy(rules int64) bool {
	for _, p := range x.peers {
		if !p.fenced && p.rules < rules && !x.isSilent(p) {
			return false
		}
	}
	return true
}

// silentTime is how long a node that lives goes without a beat in the log at most, in milliseconds: less than it takes until others fence it.
const silentTime = 5000

// isSilent says whether no beat of a node was read since this one began, though one would stand there if it lived, or will soon.
func (x *txn) isSilent(p *peer) bool { return p.last == none && x.rec.Time >= x.since+silentTime }

// knowsLast says whether this node can tell if base is the last beat of p that counts. At the begin of a log whose oldest records were dropped that beat may be gone: then it is the last one when none was read since, for long
// enough. Or one was read that only repeats it: checkBeatBase finds that out by what the two were built on.
func (x *txn) knowsLast(base int64, p *peer) bool {
	switch {
	case base == p.last || !x.begins():
		return true
	case p.last == none:
		return x.isSilent(p) && x.allJudgeBy(2)
	}
	return x.allJudgeBy(3)
}
