package sessionlog

import "github.com/rocketmqtt/rocketmqtt/internal/store"

// Every node validates every record for itself, and all of them must reach the same result, also
// while they run different versions. The checks in this file may therefore use only the record and
// the state that the log has produced, never this node's clock or identity. Changing a result takes
// a new version of the rules (peer.go), or the nodes would disagree about who owns a session.

// baseRule decides whether the base of a record is valid. Only a migration uses a rule other than
// exactRule (migration.go).
type baseRule interface {
	// checkKey validates a record of a key. h is the key's head, to which the caller applies an
	// accepted record. checkKey may modify it.
	checkKey(x *txn, r *record, h *head, o *outcome) (bool, error)
	// checkHeartbeat validates a heartbeat of the peer p.
	checkHeartbeat(x *txn, r *record, p *peer) bool
	// checkFence validates a record in which another node fences the given node, whose entry is p.
	checkFence(x *txn, r *record, node uint64, p *peer) (bool, error)
}

// exactRule is the base rule (head.isBase). It has three exceptions for records that this version
// never writes: state requests, lost histories and second bases. Nodes of version 0.3 can write
// such records after a snapshot, and would disagree with a node that lacked the exceptions.
//
// Those nodes may have started in the middle of a trimmed log, at an offset called their origin,
// and then had to guess the state of the older keys (package migrate).
type exactRule struct{}

// checkHeartbeat rejects a duplicate, which could otherwise replace a later heartbeat.
func (exactRule) checkHeartbeat(_ *txn, r *record, p *peer) bool { return r.base == p.last }

// checkFence rejects the fence if a heartbeat has overtaken it, which shows that the node is alive.
func (exactRule) checkFence(_ *txn, r *record, _ uint64, p *peer) (bool, error) {
	return r.base == p.last, nil
}

func (exactRule) checkKey(x *txn, r *record, h *head, o *outcome) (bool, error) {
	if x.isStateRequest(r) {
		return false, nil
	}

	// Without its history the key looks new, so the base rule accepts a record without a base.
	if x.isHistoryLost(r, o.before) {
		o.forked = !o.before.tombstone // a deleted key has nothing to lose
		if err := x.discardHistory(r.key, h); err != nil {
			return false, err
		}
	}

	accepted := h.isBase(r) || x.endsFork(r, h)
	if accepted && x.bringsOtherHistory(r, o.before) {
		o.forked = true
	}
	return accepted, nil
}

// bringsOtherHistory reports whether r, which has passed the base rule only by an exception,
// overwrites the key with a state that was not derived from prev. A fenced node's record overwrites
// nothing, because txn.apply rejects it whatever its base is.
func (x *txn) bringsOtherHistory(r *record, prev *head) bool {
	hasOtherBase := prev != nil && !prev.isBase(r)
	return r.kind == kindState && hasOtherBase && x.isAlive(r.node)
}

// isStateRequest reports whether r must be rejected because it only asks for the state of its key.
// If it were accepted as the key's first record, it could replace a history that an offline node
// still knows.
func (x *txn) isStateRequest(r *record) bool {
	return r.kind == kindWill && r.base == none && x.AllValidateWith(store.FeatureStateRequests)
}

// isHistoryLost reports whether r starts its key again, because neither the writer nor any other
// live node has read all of the key's records. No node could then tell the writer the right base,
// so rejecting r would lock the client out.
func (x *txn) isHistoryLost(r *record, prev *head) bool {
	hasHistory := prev != nil && prev.last != none
	if !hasHistory || r.base != none || !x.isAlive(r.node) {
		return false
	}
	return !x.MayBeKnown(prev.last, r.node) || x.isStartOfHistoryLost(r, prev)
}

// isStartOfHistoryLost reports whether the writer of r, a record without a base, had to treat the
// key as new even though its latest records were read. They are useless without the earlier ones.
func (x *txn) isStartOfHistoryLost(r *record, prev *head) bool {
	if r.kind == kindWill { // the writer is still asking for the state
		return false
	}

	// Without a base, baseTime is the store time at the writer's origin.
	origin, _ := x.OriginOf(r.node)
	writerMissedStart := origin > 0 && r.baseTime > prev.since
	return writerMissedStart && !x.MayBeKnown(origin-1, r.node) && x.AllValidateWith(store.FeatureCorrections)
}

// discardHistory removes the session or group of a key, and resets its head h.
func (x *txn) discardHistory(key string, h *head) error {
	*h = x.newHead()
	return x.removeAll(key)
}

// endsFork reports whether r is a state record whose second base is the key's last accepted record.
// Nodes that disagreed about a key wrote such a record, so that both sides would accept it.
func (x *txn) endsFork(r *record, h *head) bool {
	if r.kind != kindState {
		return false
	}

	d := newDecoder(r.body)
	d.Bytes() // the head
	d.Bytes() // the session or group
	second := record{base: d.Int(), baseTime: d.Int()}
	hasSecondBase := d.Err == nil
	return hasSecondBase && h.isBase(&second) && x.AllValidateWith(store.FeatureSecondBases)
}

// MayBeKnown implements migrate.Nodes. If in doubt it returns true, because false lets the caller
// discard a session.
func (x *txn) MayBeKnown(offset int64, writer uint64) bool {
	w := x.peers[writer]
	if w == nil {
		return true // the writer's first heartbeat has not been read yet
	}

	for _, p := range x.peers {
		mayHaveRead := !p.fenced && p.origin <= offset
		// The writer cannot know of a node whose last heartbeat precedes the writer's origin, and
		// it has to reach the same result.
		mayBeKnownToWriter := p.last >= w.origin || p.last == none
		if mayHaveRead && mayBeKnownToWriter {
			return true
		}
	}
	return false
}

// OriginOf implements migrate.Nodes. Unlike isAlive, it does not count an unknown node as alive.
func (x *txn) OriginOf(node uint64) (origin int64, alive bool) {
	if p := x.peers[node]; p != nil {
		return p.origin, !p.fenced
	}
	return 0, false
}
