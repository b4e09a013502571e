//go:build !race

package sessionlog

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// stateHash identifies a state of the search.
type stateHash uint64

// stateWriter describes a state without the details that cannot affect what happens next, such as
// offsets, times and random IDs. Runs that differ only in those then reach the same state. A new
// field of a chain or a head belongs here too, or the search skips states that differ only in that
// field.
type stateWriter struct {
	*searchRun
	b []byte
	// Only the equality of two offsets or IDs matters, so they are numbered as they appear.
	offsets []int64
	willIDs []uint64
}

func (r *searchRun) hashState() stateHash {
	w := &stateWriter{searchRun: r, b: make([]byte, 0, 512)}
	w.flags(r.delayed[0][0], r.delayed[0][1], r.delayed[1][0], r.delayed[1][1], r.isFenced, r.hasGrace)
	w.flags(r.deleting[0], r.deleting[1], r.mayDelete[0], r.mayDelete[1], r.isUsed && r.users&(1<<heir) != 0)
	w.number(int(r.events))
	w.number(int(r.users))
	w.writeConns()
	w.writeView(r.observer)

	unread := 0
	for _, n := range r.nodes {
		w.writeNode(n)
		unread = max(unread, r.backlog(n, true))
	}
	entries := r.log[searchQueue]
	for _, en := range entries[len(entries)-unread:] {
		w.offset(en.Offset)
		w.writeRecord(en.Data)
		w.writeTime(en.Time)
	}
	return stateHash(xxhash.Sum64(w.b))
}

// forgetFinishedWork drops what can no longer affect the run.
func (r *searchRun) forgetFinishedWork() {
	for _, n := range r.nodes {
		if !r.deleting[n.name] && r.countConnecting(n) == 0 {
			n.answers = n.answers[:0]
		}
	}
}

// matters reports whether a connection is still part of the state.
func (r *searchRun) matters(c *searchConn) bool {
	n := r.nodes[c.node]
	ch := n.chain()
	hasWork := len(n.delayed) > 0 || (ch != nil && (ch.role != roleOwner || ch.inFlight != nil))
	hasDuty := c.owesWill() || c == r.cleanStart || (c.supersedes && slices.ContainsFunc(c.older, (*searchConn).isOpen))
	return !c.finished || hasWork || hasDuty
}

func (w *stateWriter) flags(flags ...bool) {
	for _, f := range flags {
		w.b = append(w.b, boolByte(f))
	}
}

func (w *stateWriter) number(n int)  { w.b = binary.AppendVarint(w.b, int64(n)) }
func (w *stateWriter) text(s string) { w.b = view.AppendString(w.b, s) }

func numberOf[T comparable](seen *[]T, value T) int {
	if !slices.Contains(*seen, value) {
		*seen = append(*seen, value)
	}
	return slices.Index(*seen, value)
}

func (w *stateWriter) offset(offset int64) {
	w.flags(offset == none)
	w.number(numberOf(&w.offsets, offset))
}

func (w *stateWriter) revision(revision uint64) {
	w.flags(revision == 0)
	if revision != 0 {
		w.offset(int64(revision-1) + none)
	}
}

func (w *stateWriter) willID(id uint64) {
	w.flags(id == 0)
	w.number(numberOf(&w.willIDs, id))
}

func (w *stateWriter) nodeID(id uint64) {
	w.flags(id == 0, id == w.nodes[0].c.nodeID(searchQueue), id == w.nodes[1].c.nodeID(searchQueue))
}

// deadline writes whether a time in Unix milliseconds is set, and whether it has passed.
func (w *stateWriter) deadline(at int64) { w.flags(at == 0, at <= w.now.UnixMilli()) }

// writeTime writes the store time of a record, which only announced connections compare.
func (w *stateWriter) writeTime(stored int64) {
	for _, n := range w.nodes {
		if ch := n.chain(); ch != nil && ch.request != nil && !ch.request.askedAt.IsZero() {
			w.flags(stored > ch.request.askedAt.UnixMilli())
		}
	}
}

func (w *stateWriter) writeConns() {
	conns := slices.DeleteFunc(slices.Clone(w.conns), func(c *searchConn) bool { return !w.matters(c) })
	w.number(len(conns))
	for _, c := range conns {
		w.writeConn(c)
		for _, other := range conns {
			w.flags(slices.Contains(c.older, other))
		}
	}
}

func (w *stateWriter) writeConn(c *searchConn) {
	w.b = append(w.b, byte(c.node), c.user, byte(c.kind))
	w.flags(c.answered, c.accepted, c.left, c.isClosed, c.finished, c.announced, c.mayLose, c.supersedes, c.outdated, c == w.cleanStart)
	w.flags(c.mayBeEnded && !c.finished)
	if c.kind.hasWill() {
		w.flags(c.saidGoodbye, c.willPublished, c.willOverdue, c.willOptional)
	}
}

func (w *stateWriter) writeWill(will *store.Will) {
	w.flags(will != nil)
	if will != nil {
		w.willID(will.ID)
		w.writeConn(w.ownerOfWill(will.Payload))
	}
}

func (w *stateWriter) writeNode(n *searchNode) {
	w.flags(n == w.crashed)
	w.number(len(n.delayed))
	for _, a := range n.delayed {
		w.writeRecord(a.record)
	}
	if n == w.crashed {
		return
	}

	w.text(string(n.answers))
	w.number(n.wills)
	w.number(n.manager.Connected())
	w.number(w.backlog(n, true))
	if w.backlog(n, true) > 0 { // otherwise it equals the observer's view
		w.writeView(n.node)
	}
	w.flags(n.chain() != nil)
	if n.chain() != nil {
		w.writeChain(n.chain())
	}
}

func (w *stateWriter) writeView(n *node) {
	s := w.loadState(n)
	w.writeHead(&s.head)
	w.flags(s.session != nil)
	if w.crashed != nil {
		p := n.c.queues[searchQueue].peers[w.crashed.c.nodeID(searchQueue)]
		w.flags(p != nil && p.fenced)
	}
	if s.session == nil {
		return
	}

	w.text(s.session.Principal)
	w.flags(s.session.Expiry != 0, s.session.Connected, s.session.Stopped)
	w.deadline(s.session.ExpiresAt)
	w.deadline(s.session.WillDue)
	if s.session.Connected {
		w.nodeID(uint64(s.session.Run))
	}
	whole, err := n.c.Load(w.client)
	check(w.t, err)
	w.writeWill(whole.Will)
}

func (w *stateWriter) writeHead(h *head) {
	w.offset(h.last)
	w.nodeID(h.owner)
	w.nodeID(h.prevOwner)
	w.flags(h.tombstone, h.newSession && h.prevOwner != 0, h.shutdownWill)
	if h.owner != 0 {
		w.text(h.principal)
	}
	w.number(len(h.wills))
	for i := range h.wills {
		w.writeWill(&h.wills[i].will)
		w.flags(h.wills[i].undecided, h.wills[i].Since != 0)
		w.nodeID(h.wills[i].claimant)
	}
}

func (w *stateWriter) writeChain(ch *chain) {
	w.writeHead(&ch.head)
	w.number(int(ch.role))
	w.flags(ch.connection != 0, ch.refused, ch.final != nil, ch.restore != nil, ch.inFlight != nil)
	w.writeRequest(ch.request)
	w.writeQueued(ch.queued)
	w.writeQueued(ch.willSteps)
	if ch.final != nil {
		w.writeQueued([]queuedChange{*ch.final})
	}
	w.number(len(ch.withdraw))
	for _, id := range ch.withdraw {
		w.willID(id)
	}
	if f := ch.inFlight; f != nil { // its record is waiting to be stored or read
		w.flags(f.stale, f.withdraws, f.request == ch.request)
		w.writeRequest(f.request)
		w.writeQueued(f.items)
	}
}

func (w *stateWriter) writeRequest(j *connectRequest) {
	w.flags(j != nil)
	if j != nil {
		w.writeChange(j.body)
		w.willID(j.willID)
		w.revision(j.revision)
		w.flags(j.sessionPresent, j.done != nil, j.abandoned, j.rejected, j.askedAt.IsZero(), j.overtaken)
	}
}

func (w *stateWriter) writeQueued(list []queuedChange) {
	w.number(len(list))
	for i := range list {
		w.revision(list[i].revision)
		w.flags(list[i].needsOwner)
		if list[i].kind == 0 {
			w.writeWillSteps(list[i].body)
		} else {
			w.writeChange(list[i].body)
		}
	}
}

func (w *stateWriter) writeRecord(data []byte) {
	var rec record
	check(w.t, rec.parse(data))
	w.number(int(rec.kind))
	w.nodeID(rec.node)
	if rec.kind != kindFence {
		w.offset(rec.base)
	}
	switch rec.kind {
	case kindConnect, kindFinal:
		w.writeChange(rec.body)
	case kindChanges:
		for d := newDecoder(rec.body); len(d.B) > 0; {
			w.writeChange(d.Bytes())
		}
	case kindWill:
		w.writeWillSteps(rec.body)
	}
}

func (w *stateWriter) writeChange(body []byte) {
	c, err := view.ParseChange(body)
	check(w.t, err)
	w.number(int(c.Kind))
	w.text(c.Principal)
	w.flags(c.Clean, c.Expiry != 0, c.Stops)
	w.deadline(c.ExpiresAt)
	w.deadline(c.WillAt)
	w.writeWill(c.Will)
}

func (w *stateWriter) writeWillSteps(body []byte) {
	for d := newDecoder(body); len(d.B) > 0; {
		var s willStep
		s.read(&d)
		w.number(int(s.op))
		w.willID(s.id)
		w.flags(s.prevSince != 0, s.claim.Since != 0)
	}
}
