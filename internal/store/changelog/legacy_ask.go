package changelog

import (
	"math/bits"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// A node that begins where older records were dropped cannot judge what is written of a name before its next state (legacy_guess.go). Brokers whose disk is nearly full drop records at any age,
// also those that were not written again yet. So the first record that such a node writes of a name asks, and nodes that have read more answer with the state: that there is a session,
// or that the writer's own record has begun one. Of names that others write about it asks by a record without a body.

// isQuestion reports whether the record does nothing but ask.
func (r *record) isQuestion() bool { return r.kind == kindWill && r.base == none }

// beginTimeLocked is when the record was stored that this node began with, in Unix milliseconds; 0: with the first one that there ever was. qu.reading is held.
func (qu *queue) beginTimeLocked() int64 {
	if qu.origin == 0 {
		return 0
	}
	return max(qu.since, 1)
}

// noteBeginTimeLocked has chains know that. qu.reading is held.
func (c *Changelog) noteBeginTimeLocked(q int) {
	begins := c.queues[q].beginTimeLocked()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.begins[q] = begins
}

// isAskedLocked reports whether the writer of a record asks for the state of its name, and this node has read more. mu is held.
func (c *Changelog) isAskedLocked(q int, hp *happening) bool {
	if hp.base != none || hp.at == 0 || hp.mine || c.begins[q] != 0 && c.begins[q] >= hp.at {
		return false
	}
	if hp.kind == kindState { // it is from the writer's old view (repair.go), and may name nodes whose fences the writer has not read
		return true
	}
	return !hp.valid || c.queues[q].newest < hp.at+graveTime // later the writer can tell that a name is new
}

// askForStateLocked appends a record that does nothing but ask, when another node has written of a name that this one cannot judge: at the first time, and when that happens again and again. mu is held.
func (c *Changelog) askForStateLocked(q int, hp *happening, e *effects) {
	if c.begins[q] == 0 || hp.mine || hp.valid || hp.kind == kindState || hp.isQuestion() || hp.was == nil || !hp.was.old || hp.was.last != none || bits.OnesCount(uint(len(hp.was.seen))) != 1 {
		return
	}
	c.askFor(q, hp.name, e)
}

func (c *Changelog) askFor(q int, name string, e *effects) {
	c.seq++
	r := record{kind: kindWill, node: c.nodes[q], seq: c.seq, base: none, at: c.begins[q], name: name}
	e.appends = append(e.appends, appended{q, r.append(nil)})
}

// askForAllStatesLocked is askForStateLocked for the names that were read before the queue's end was reached, up to a limit. reading and mu are held.
func (c *Changelog) askForAllStatesLocked(q int, e *effects) error {
	if c.begins[q] == 0 {
		return nil
	}
	n := 0
	return kv.Range(c.db, []byte{keyHead}, []byte{keyHead + 1}, func(key, value []byte) error {
		name := string(key[1:])
		if c.queueOf(name) != q {
			return nil
		}
		var h head
		if err := h.decode(value); err != nil || !h.old || h.last != none {
			return err
		}
		if n++; n > askMost {
			return kv.Stop
		}
		c.askFor(q, name, e)
		return nil
	})
}

// awaitAnswerLocked waits for the answer to a connect. mu is held.
func (c *Changelog) awaitAnswerLocked(ch *chain) {
	ch.asked = ch.head.seen[len(ch.head.seen)-1] + 1
	ch.until = c.opts.Now().Add(askPatience * c.opts.Handover)
	c.waiting[ch] = struct{}{}
}

// askPatience is how often Options.Handover an answer is waited for. Nodes of earlier versions give none.
const askPatience = 3

// askMost is how many names are asked for at once. Of the others is asked when something is written, or somebody comes.
const askMost = 10_000

// noteAnswerLocked is told of the state of a name for which this node has asked. If that follows its own connect, it owns the client id by that, and there was no session. mu is held.
func (c *Changelog) noteAnswerLocked(ch *chain, r *record, e *effects) {
	mine := r.base == ch.asked-1 && ch.head.owner == c.nodes[ch.q]
	c.askNoMore(ch)
	if mine {
		c.joined(ch, e)
	}
}

func (c *Changelog) askNoMore(ch *chain) {
	if ch.asked != 0 {
		ch.asked = 0
		delete(c.waiting, ch)
	}
}
