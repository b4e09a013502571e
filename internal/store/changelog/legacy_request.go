package changelog

import (
	"math/bits"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// A node that starts reading a trimmed queue cannot validate a key's records until it sees the
// key's next state record (legacy_guess.go). It cannot rely on the periodic rewrite for that,
// because a broker whose disk is nearly full trims records of any age, including those that have
// not been rewritten yet.
//
// The first record that such a node writes for a key therefore doubles as a state request. Nodes
// that have read more of the log answer with a state record, which shows either that a session
// already exists or that the requester's own record has started one. For keys that only other nodes
// write, the node appends an explicit request, which is a will record without a base or a body.

// isStateRequest reports whether the record's only purpose is to request the state of its key.
func (r *record) isStateRequest() bool { return r.kind == kindWill && r.base == none }

// originTimeLocked returns the store time, in Unix milliseconds, of the record at which this node
// started guessing. It returns 0 if the node's state covers the whole log. readMu must be held.
func (qu *queue) originTimeLocked() int64 {
	if qu.origin == 0 {
		return 0
	}
	return max(qu.firstTime, 1)
}

// publishOriginTimeLocked copies the queue's origin time to localQueue, where chains can read it
// under mu. readMu must be held.
func (c *Changelog) publishOriginTimeLocked(q int) {
	originTime := c.queues[q].originTimeLocked()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.local[q].originTime = originTime
}

// isStateRequestedLocked reports whether this node should answer a record with the state of its
// key. It should if the record's writer needs that state and has read less of the log than this
// node. mu must be held.
func (c *Changelog) isStateRequestedLocked(q int, rec *readRecord) bool {
	if rec.base != none || rec.baseTime == 0 || rec.mine || c.local[q].originTime != 0 && c.local[q].originTime >= rec.baseTime {
		return false
	}
	// The state comes from the writer's old view (repair.go), so it may name nodes whose fences the
	// writer has not read.
	if rec.kind == kindState {
		return true
	}
	// once tombstoneTTL has passed since the writer's origin, the writer can tell by itself that a
	// key is new
	return !rec.accepted || c.queues[q].clock < rec.baseTime+tombstoneTTL
}

// requestStateLocked appends a state request when another node has written a record that this node
// cannot validate. It does so for the first such record of a key, and again whenever the number of
// such records reaches a power of two. mu must be held.
func (c *Changelog) requestStateLocked(q int, rec *readRecord, e *effects) {
	if c.local[q].originTime == 0 || rec.mine || rec.accepted || rec.kind == kindState || rec.isStateRequest() ||
		rec.before == nil || !rec.before.uncertain || rec.before.last != none || bits.OnesCount(uint(len(rec.before.candidates))) != 1 {
		return
	}
	c.appendStateRequest(q, rec.key, e)
}

func (c *Changelog) appendStateRequest(q int, key string, e *effects) {
	c.seq++
	r := record{kind: kindWill, node: c.local[q].nodeID, seq: c.seq, base: none, baseTime: c.local[q].originTime, key: key}
	e.appends = append(e.appends, pendingAppend{q, r.append(nil)})
}

// requestAllStatesLocked requests the state of each key that is still unknown when this node
// reaches the end of the queue, up to maxStateRequests. readMu and mu must be held.
func (c *Changelog) requestAllStatesLocked(q int, e *effects) error {
	if c.local[q].originTime == 0 {
		return nil
	}
	n := 0
	return kv.Range(c.db, []byte{keyHead}, []byte{keyHead + 1}, func(dbKey, value []byte) error {
		key := string(dbKey[1:])
		if c.queueOf(key) != q {
			return nil
		}
		var h head
		if err := h.decode(value); err != nil || !h.uncertain || h.last != none {
			return err
		}
		if n++; n > maxStateRequests {
			return kv.Stop
		}
		c.appendStateRequest(q, key, e)
		return nil
	})
}

// awaitStateLocked makes the chain wait for the state record that answers its connect record. mu
// must be held.
func (c *Changelog) awaitStateLocked(ch *chain) {
	ch.awaitingState = ch.head.candidates[len(ch.head.candidates)-1] + 1
	ch.deadline = c.opts.Now().Add(stateTimeoutFactor * c.opts.HandoffTimeout)
	c.waiting[ch] = struct{}{}
}

// stateTimeoutFactor is the timeout for a state request, as a multiple of Timers.HandoffTimeout.
// Nodes of earlier versions never answer.
const stateTimeoutFactor = 3

// maxStateRequests limits how many states are requested at once. Each remaining key is requested
// when it is next written or its client connects.
const maxStateRequests = 10_000

// onRequestedStateLocked handles a state record that this node has been waiting for. If the state
// is based on this node's own connect record, then that record was accepted: the node owns the
// client ID, and there was no earlier session. mu must be held.
func (c *Changelog) onRequestedStateLocked(ch *chain, r *record, e *effects) {
	mine := r.base == ch.awaitingState-1 && ch.head.owner == c.local[ch.q].nodeID
	c.stopAwaitingState(ch)
	if mine {
		c.completeConnect(ch, e)
	}
}

func (c *Changelog) stopAwaitingState(ch *chain) {
	if ch.awaitingState != 0 {
		ch.awaitingState = 0
		delete(c.waiting, ch)
	}
}
