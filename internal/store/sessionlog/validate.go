package sessionlog

import (
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog/migrate"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// txn applies the records of one queue to the view. On a synced node, its results depend only on
// the state and the record, not on the node's clock or on how records are batched.
type txn struct {
	*view.Txn
	q         uint16
	rule      baseRule
	clock     int64 // see queue.clock
	firstTime int64 // see queue.firstTime
	peers     map[uint64]*peer
	now       time.Time // when the records were read, by this process's clock
	rec       *view.Record
	shares    []shareChange // groups that the current record has changed

	defersRelease bool // a fence may leave keys to later transactions (release.go)
	chunk         int  // keys per batch of a fence

	droppedWills int64 // wills dropped because their client had too many pending
	malformed    error // why part of the current record was skipped, or nil
}

// outcome is the result of validating and applying a record.
type outcome struct {
	accepted bool
	// before and after hold the key's head as it was before and after the record. The first is nil
	// for a new key, and the second is nil for a rejected record.
	before, after  *head
	sessionPresent bool // for a connect record: an existing session is resumed
	// transient marks a connect record that has no will and whose session ends with the connection.
	transient bool
	refused   bool // for a connect record: the client ID belongs to another principal

	// forked means that this node had accepted a different history of the key, which the record has
	// replaced. Changes that existed only in that history are lost.
	forked bool

	willOutcome
}

// apply validates a record, and applies it if it is accepted. An error means that the view has
// failed; a rejected record is not an error.
func (x *txn) apply(r *record) (o outcome, err error) {
	if r.isAboutNode() {
		o.accepted, err = x.applyToPeers(r)
		return o, err
	}
	o.before, err = x.releasedHead(r.key)
	if err != nil {
		return o, err
	}
	h := x.newHead()
	if o.before == nil {
		x.MarkAbsent(r.key)
	} else {
		h = *o.before
	}
	if accepted, err := x.rule.checkKey(x, r, &h, &o); err != nil || !accepted || !x.isAlive(r.node) {
		return o, err
	}
	h.last, h.time, h.sourceTime = x.rec.Offset, x.rec.Time, 0
	switch r.kind {
	case kindConnect:
		err = x.applyConnect(r, &h, &o)
	case kindState:
		err = x.applyState(r, &h, &o)
	case kindWill:
		err = x.applyWills(r, &h, &o)
	default:
		err = x.applyOwnerRecord(r, &h, &o)
	}
	if err != nil || !o.accepted {
		return o, err
	}
	if err := x.updateTombstone(r.key, &h); err != nil {
		return o, err
	}
	if o.forked && o.before.tombstone && h.tombstone { // both histories end with a deletion
		o.forked = false
	}
	o.after = &h
	return o, x.put(r.key, o.before, &h)
}

// newHead returns the initial head for a key that the current record creates.
func (x *txn) newHead() head { return head{last: none, guess: migrate.Certain(), since: x.rec.Time} }

// updateTombstone marks h as a tombstone if the key has no owner, session, group or pending will,
// and clears the mark otherwise.
func (x *txn) updateTombstone(key string, h *head) error {
	h.tombstone = false
	if h.owner != 0 {
		return nil
	}
	if filter, ok := shareFilter(key); ok {
		s, err := x.share(filter)
		h.tombstone = s == nil
		return err
	}
	session, err := x.Head(key)
	h.tombstone = session == nil && len(h.wills) == 0
	return err
}

// applyOwnerRecord applies the kinds of record whose acceptance depends on who owns the key: final,
// take, changes and left.
func (x *txn) applyOwnerRecord(r *record, h *head, o *outcome) error {
	switch mine := h.owner == r.node; {
	case r.kind == kindFinal && h.prevOwner == r.node && h.prevOwner != 0:
		o.accepted = true
		return x.applyFinal(r, h, o)
	case r.kind == kindTake && mine && h.prevOwner != 0:
		o.accepted = true
		x.skipHandoff(h, o)
	case r.kind == kindChanges && mine && h.prevOwner == 0, r.kind == kindChanges && !x.isAlive(h.owner):
		o.accepted = true
		if h.shutdownWill { // this may be the record from cancelShutdownWill
			var err error
			o.canceled, err = x.Will(r.key)
			if err != nil {
				return err
			}
		}
		return x.applyChanges(r, h)
	case r.kind == kindLeft && mine:
		o.accepted = true
		return x.applyLeft(r.key, h)
	}
	return nil
}

// applyConnect makes the record's writer the owner, unless the client ID belongs to another
// principal.
func (x *txn) applyConnect(r *record, h *head, o *outcome) error {
	c, ok := x.parse(r.body, r.key, store.Connect)
	if !ok {
		return nil // reject a record that no node can decode
	}
	session, err := x.Head(r.key)
	if err != nil {
		return err
	}
	if x.belongsToOtherPrincipal(h, session, c.Principal) {
		o.refused = true
		return nil
	}
	o.accepted = true
	o.sessionPresent = session != nil && !x.isExpired(session) && !c.Clean
	wasConnected := session != nil && session.Connected

	// Both steps need the old owner, and the will must be moved before its session is removed.
	if err := x.settleWillAtConnect(r, h, session, o); err != nil {
		return err
	}
	x.setPrevOwner(r, h, o)

	if !o.sessionPresent {
		if err := x.remove(r.key, session); err != nil {
			return err
		}
		h.sentUpTo, h.unclean = nil, false
	} else if wasConnected { // its exact progress is unknown, unless a final record brings it
		h.unclean = true
	}
	h.owner, h.principal, h.tombstone, h.shutdownWill = r.node, c.Principal, false, false

	// If nothing outlives the connection, the head is all that has to be stored.
	o.transient = !o.sessionPresent && c.Expiry == 0 && c.Will == nil
	if o.transient {
		return nil
	}
	c.Clean = false // the old session has already been removed
	return x.Change(x.rec, &c)
}

// belongsToOtherPrincipal reports whether a client ID is closed to the given principal, who could
// otherwise read or end another user's session. session may be nil. A stored session with an expiry
// interval of 0 counts as expired even while it is connected, so the writer has to protect it
// (writer.wouldEvictOtherPrincipalLocked).
func (x *txn) belongsToOtherPrincipal(h *head, session *view.Head, principal string) bool {
	if session == nil { // a transient connection has only a head
		return x.isAlive(h.owner) && h.principal != principal
	}
	return !x.isExpired(session) && session.Principal != principal
}

// setPrevOwner determines which node, if any, must hand off the session to the writer of a connect
// record.
func (x *txn) setPrevOwner(r *record, h *head, o *outcome) {
	switch {
	case !o.sessionPresent:
		h.newSession = true
		if !h.hasUndecidedWill() {
			h.prevOwner = 0
		} else if h.prevOwner == 0 {
			h.prevOwner = h.owner
		}
	case h.prevOwner == 0 && x.isAlive(h.owner) && h.owner != r.node:
		h.prevOwner, h.newSession = h.owner, false
	}
	if h.prevOwner != 0 && (!x.isAlive(h.prevOwner) || h.prevOwner == r.node) {
		x.skipHandoff(h, o)
	}
}

// skipHandoff stops waiting for the previous owner, which makes the will of its connection due.
func (x *txn) skipHandoff(h *head, o *outcome) {
	for i := range h.wills {
		if h.wills[i].undecided {
			o.noteLost(h.wills[i].will.ID, x.peers[h.prevOwner])
		}
	}
	h.prevOwner = 0
	x.decideWills(h, true)
}

// isExpired reports whether a session has expired. A session with an expiry interval of 0 ended
// with its connection, whether or not that was recorded [MQTT-3.1.2-23].
func (x *txn) isExpired(s *view.Head) bool {
	return s.Expiry == 0 || (s.ExpiresAt != 0 && s.ExpiresAt <= x.rec.Time)
}

// removeAll removes the session or group of a key.
func (x *txn) removeAll(key string) error {
	session, err := x.Head(key)
	if err != nil {
		return err
	}
	return x.remove(key, session)
}

func (x *txn) remove(key string, session *view.Head) error {
	if filter, ok := shareFilter(key); ok {
		return x.putShare(filter, nil)
	}
	if session == nil {
		return nil
	}
	return x.Change(x.rec, &store.Change{Kind: store.Remove, Client: key})
}

// applyFinal applies the previous owner's handoff, which is a Detach or a Remove change. Both
// decide whether the will is due, but only a Detach carries the session's position.
func (x *txn) applyFinal(r *record, h *head, o *outcome) error {
	h.prevOwner = 0
	c, ok := x.parse(r.body, r.key, 0)
	o.disconnected = !ok || c.WillAt == 0
	x.decideWills(h, !o.disconnected)
	if !ok || c.Kind != store.Detach || h.newSession {
		return nil
	}
	h.unclean, h.sentUpTo = false, c.SentUpTo
	c.Kind, c.Follows = store.Progress, false
	return x.Change(x.rec, &c)
}

// errMisplaced means that a change is for another client, or that its kind is not allowed in the
// record that contains it.
var errMisplaced = errors.New("change does not belong in this record")

// parse decodes a change for the given client. The change must be of kind k or, if k is 0, of any
// kind allowed in a changes record. parse returns false for a change that is damaged or from a
// later version. All nodes skip such a change, so that one writer cannot stop the cluster.
func (x *txn) parse(b []byte, client string, k store.ChangeKind) (c store.Change, ok bool) {
	c, err := view.ParseChange(b)
	if err == nil && (c.Client != client || (k != 0 && c.Kind != k) || (k == 0 && !allowedInChanges(c.Kind))) {
		err = errMisplaced
	}
	if err == nil {
		err = view.Validate(&c)
	}
	if err != nil {
		x.malformed = fmt.Errorf("change of kind %d for client %.200q: %w", c.Kind, client, err)
	}
	return c, err == nil
}

// allowedInChanges reports whether a change of kind k may appear in a changes record. The other
// kinds are carried by heartbeats or are local to one node.
func allowedInChanges(k store.ChangeKind) bool {
	switch k {
	case store.Checkpoint, store.Bookmark, store.GroupProgress:
		return false
	}
	return true
}

// applyChanges applies the changes in a record, in order.
func (x *txn) applyChanges(r *record, h *head) error {
	if filter, ok := shareFilter(r.key); ok {
		return x.shareChanges(r, filter)
	}
	d := newDecoder(r.body)
	for len(d.B) > 0 {
		b := d.Bytes()
		if d.Err != nil {
			return nil
		}
		if c, ok := x.parse(b, r.key, 0); ok {
			if err := x.applyChange(&c, h); err != nil {
				return err
			}
		}
	}
	return nil
}

func (x *txn) applyChange(c *store.Change, h *head) error {
	if err := x.settleWillAtChange(c, h); err != nil {
		return err
	}
	if err := x.Change(x.rec, c); err != nil {
		return err
	}
	switch c.Kind {
	case store.Detach:
		h.owner, h.prevOwner = 0, 0
		h.unclean, h.sentUpTo = false, c.SentUpTo
		h.shutdownWill = c.Stops && c.WillAt != 0
	case store.Remove:
		h.owner, h.prevOwner, h.sentUpTo = 0, 0, nil
		h.unclean, h.shutdownWill = false, false
	case store.WillDone:
		h.shutdownWill = false
	}
	return nil
}

// applyLeft ends the ownership of a node that has no connection for the client ID.
func (x *txn) applyLeft(key string, h *head) error {
	return x.orphan(key, h)
}

// applyState replaces the key's head and its session or group with those in a state record.
func (x *txn) applyState(r *record, h *head, o *outcome) error {
	d := newDecoder(r.body)
	var then head
	if err := then.decode(d.Bytes()); err != nil {
		return nil
	}
	dump := d.Bytes()
	if d.Err != nil {
		return nil
	}
	if err := x.replace(r.key, dump); err != nil {
		if errors.Is(err, store.ErrCorrupt) {
			return nil
		}
		return err
	}
	then.sourceTime = then.versionTime()
	then.last, then.guess, then.time, then.since = h.last, h.guess, h.time, h.time
	*h = then
	o.accepted = true
	if h.owner == 0 || x.isAlive(h.owner) {
		return nil
	}
	return x.orphan(r.key, h)
}

// replace overwrites the stored session or group with dump.
func (x *txn) replace(key string, dump []byte) error {
	if filter, ok := shareFilter(key); ok {
		return x.replaceShare(filter, dump)
	}
	return x.Replace(x.rec, key, dump)
}
