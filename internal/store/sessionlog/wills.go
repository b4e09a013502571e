package sessionlog

import (
	"encoding/binary"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// When a will becomes due, it moves from its session to the key's head (head.wills), and stays
// there until its message is in the message log. It is therefore published exactly once, whatever
// happens to the session or the nodes in the meantime. It passes through three states:
//
//	pending  the connection, the will delay or the session has ended
//	claimed  one node will send it to a given position; no other may while that node is alive
//	sent     the message is in the log, and the will is removed
//
// When a node dies, the others fence it (peer.go), and view.Txn.MarkConnectionLost makes its
// clients' wills due. Each node periodically calls PendingWills and publishes the results
// (session/will/publisher.go). The store claims each will with ClaimWill
// (rocketmq/sessions/will.go), and applyWillStep validates the claim in log order.
//
// The claim decides a race with a returning client. A delayed will is canceled if the client
// reconnects before the claim, and published if it reconnects afterwards. A node that takes over
// the claim of a dead node first looks for the message at the position in that claim. Any live node
// may write will records, regardless of who owns the client ID, and they are subject to the base
// rule like all others.
//
// When a client is taken over from a live node, that node decides in its final record whether the
// will is due, because it may have just received a DISCONNECT. If it does not answer, it is assumed
// to have received none.

// maxPendingWills is the maximum number of pending wills per client. Beyond that, the oldest will
// is dropped and counted.
const maxPendingWills = 8

// pendingWill is a will that has been moved out of its session.
type pendingWill struct {
	will      store.Will
	dueAt     int64  // when it became due, in Unix milliseconds
	undecided bool   // the previous owner has yet to decide whether the will is due
	claimant  uint64 // ID of the node that has claimed the will, or 0
	Claim
}

// Claim tells where to look for a will message that may have been sent. If the message is in the
// log, it is in At.Queue at or after At.Offset, and was stored no earlier than Since (in Unix
// milliseconds). If Since is 0, the message has not been sent.
type Claim struct {
	At    store.Position
	Since int64
}

// willOp is an operation on a pending will.
type willOp byte

const (
	// willClaim claims the will for the writer, if prevSince matches the current claim.
	willClaim willOp = iota + 1
	willSent         // the will message is in the log
	// willRelease gives up the claim that prevSince identifies, because the writer has not sent the
	// will.
	willRelease
)

// willStep is one operation in the body of a will record.
type willStep struct {
	op        willOp
	id        uint64 // store.Will.ID
	prevSince int64  // Claim.Since of the claim that this step expects to replace
	claim     Claim
}

func (s *willStep) append(b []byte) []byte {
	b = binary.AppendUvarint(append(b, byte(s.op)), s.id)
	b = binary.AppendVarint(b, s.prevSince)
	return s.claim.append(b)
}

func (s *willStep) read(d *decoder) {
	s.op, d.B = willOp(d.B[0]), d.B[1:]
	s.id, s.prevSince = d.Uint(), d.Int()
	s.claim.read(d)
}

func (c *Claim) append(b []byte) []byte {
	b = binary.AppendVarint(binary.AppendUvarint(b, uint64(c.At.Queue)), c.At.Offset)
	return binary.AppendVarint(b, c.Since)
}

func (c *Claim) read(d *decoder) {
	c.At = store.Position{Queue: store.Queue(d.Uint()), Offset: d.Int()}
	c.Since = d.Int()
}

func appendPendingWills(b []byte, list []pendingWill) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for i := range list {
		w := &list[i]
		b = view.AppendWill(b, &w.will)
		b = binary.AppendVarint(b, w.dueAt)
		b = append(b, 0)
		if w.undecided {
			b[len(b)-1] = 1
		}
		b = binary.BigEndian.AppendUint64(b, w.claimant)
		b = w.append(b)
	}
	return b
}

func (d *decoder) decodePendingWills() (list []pendingWill) {
	for n := d.Uint(); n > 0 && d.Err == nil; n-- {
		var w pendingWill
		if will := d.Will(); will != nil {
			w.will = *will
		}
		w.dueAt, w.undecided, w.claimant = d.Int(), d.Uint() != 0, d.uint64()
		w.read(d)
		list = append(list, w)
	}
	return list
}

// claimedBy reports whether the given node has claimed one of the key's wills.
func (h *head) claimedBy(node uint64) bool {
	return h != nil && slices.ContainsFunc(h.wills, func(w pendingWill) bool { return w.claimant == node })
}

// hasDueWill reports whether the key has a pending will that must be published.
func (h *head) hasDueWill() bool {
	return h != nil && slices.ContainsFunc(h.wills, func(w pendingWill) bool { return !w.undecided })
}

// hasUndecidedWill reports whether the key has a will that the previous owner has yet to decide on.
func (h *head) hasUndecidedWill() bool {
	return slices.ContainsFunc(h.wills, func(w pendingWill) bool { return w.undecided })
}

// addPendingWill adds w to the key's pending wills. It copies the list first, because h may share
// it with another head.
func (x *txn) addPendingWill(h *head, w *store.Will, undecided bool) {
	list := slices.Clone(h.wills)
	if len(list) == maxPendingWills {
		list = list[1:]
		x.droppedWills++
	}
	h.lastMovedWill, h.shutdownWill = w.ID, false
	list = append(list, pendingWill{will: *w, dueAt: x.rec.Time, undecided: undecided})
	h.wills = list
}

// decideWills resolves the key's undecided wills. They become due if isDue is true, and are dropped
// otherwise.
func (x *txn) decideWills(h *head, isDue bool) {
	if !h.hasUndecidedWill() {
		return
	}
	list := slices.Clone(h.wills)
	for i := range list {
		if list[i].undecided && isDue { // claimGrace must not restart for an earlier will
			list[i].undecided, list[i].dueAt = false, x.rec.Time
		}
	}
	h.wills = slices.DeleteFunc(list, func(w pendingWill) bool { return w.undecided })
}

// moveSessionWill moves the session's will, if it has one, to the key's pending wills.
func (x *txn) moveSessionWill(key string, h *head, undecided bool) error {
	w, err := x.Will(key)
	if err != nil || w == nil {
		return err
	}
	x.addPendingWill(h, w, undecided)
	return x.WillDone(key)
}

// settleWillAtConnect decides what happens to a session's will when its client connects again
// [MQTT-3.1.2-8] [MQTT-3.1.3-9]. It must be called before h.owner is updated for the connect
// record.
func (x *txn) settleWillAtConnect(r *record, h *head, session *view.Head, o *outcome) error {
	ends := !o.sessionPresent
	h.lastMovedWill = 0
	if session == nil { // without a session there is no will
		return nil
	}
	w, err := x.Will(r.key)
	if err != nil || w == nil {
		return err
	}
	switch {
	case session.WillDue != 0: // the will's connection has ended
		if !ends && session.WillDue > x.rec.Time {
			o.canceled = w // the client has reconnected in time
			return nil
		}
		if node := uint64(session.Run); session.Connected && !x.isAlive(node) {
			o.noteLost(w.ID, x.peers[node])
		}
		return x.moveSessionWill(r.key, h, false)
	case h.prevOwner != 0: // the will belongs to a connection that never received CONNACK
		return nil
	case !ends && w.Delay > 0:
		o.canceled = w
		return nil
	}
	return x.moveSessionWill(r.key, h, x.isAlive(h.owner) && h.owner != r.node)
}

// settleWillAtChange decides what happens to a session's will when the change c is applied.
func (x *txn) settleWillAtChange(c *store.Change, h *head) error {
	switch c.Kind {
	// do not restore a will that the preceding connect record has already made pending
	case store.Connect:
		hasMovedWill := h.lastMovedWill != 0
		if hasMovedWill && c.Will != nil && c.Will.ID == h.lastMovedWill {
			c.Will = nil
		}
	case store.Detach:
		if c.WillAt == store.Immediately {
			return x.moveSessionWill(c.Client, h, false)
		}
	case store.Remove:
		session, err := x.Head(c.Client)
		if err != nil || session == nil || (session.WillDue == 0 && c.WillAt == 0) {
			return err
		}
		return x.moveSessionWill(c.Client, h, false)
	}
	return nil
}

// applyWills applies the steps in a will record.
func (x *txn) applyWills(r *record, h *head, o *outcome) error {
	if o.before == nil {
		return nil // an unknown key has no wills
	}
	o.accepted = true
	d := newDecoder(r.body)
	for len(d.B) > 0 {
		var s willStep
		s.read(&d)
		if d.Err != nil {
			return nil
		}
		if err := x.applyWillStep(r, h, &s); err != nil {
			return err
		}
	}
	return nil
}

func (x *txn) applyWillStep(r *record, h *head, s *willStep) error {
	i := h.findDueWill(s.id)
	if i < 0 && s.op == willClaim && s.prevSince == 0 {
		w, err := x.Will(r.key)
		if err != nil || w == nil || w.ID != s.id {
			return err
		}
		if err := x.moveSessionWill(r.key, h, false); err != nil {
			return err
		}
		i = h.findDueWill(s.id)
	}
	if i < 0 {
		return nil
	}
	list := slices.Clone(h.wills)
	switch w := &list[i]; {
	case s.op == willSent:
		list = slices.Delete(list, i, i+1)
	case w.Since != s.prevSince || (w.claimant != r.node && mayPublish(x.peers, w.claimant)):
	case s.op == willClaim:
		w.claimant, w.Claim = r.node, s.claim
	case s.op == willRelease:
		w.claimant, w.Claim = 0, Claim{}
	}
	h.wills = list
	return nil
}

// findDueWill returns the index in h.wills of the due will with the given ID, or -1 if there is
// none.
func (h *head) findDueWill(id uint64) int {
	return slices.IndexFunc(h.wills, func(w pendingWill) bool { return !w.undecided && w.will.ID == id })
}
