package sessionlog

import "github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog/migrate"

// baseRule decides whether the base of a record is valid. Only a migration uses another rule than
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
type exactRule struct{}

func (exactRule) checkHeartbeat(_ *txn, r *record, p *peer) bool { return r.base == p.last }

func (exactRule) checkFence(_ *txn, r *record, _ uint64, p *peer) (bool, error) {
	return r.base == p.last, nil
}

func (exactRule) checkKey(x *txn, r *record, h *head, o *outcome) (bool, error) {
	if x.isStateRequest(r) {
		return false, nil
	}
	if x.isHistoryLost(r, o.before) {
		o.forked = !o.before.tombstone
		if err := x.discardHistory(r.key, h); err != nil {
			return false, err
		}
	}
	accepted := h.isBase(r) || x.endsFork(r, h)
	o.forked = o.forked || (accepted && x.isAlive(r.node) && r.kind == kindState && o.before != nil && !o.before.isBase(r))
	return accepted, nil
}

// isStateRequest reports whether r must be rejected because it only asks for the state of its key.
func (x *txn) isStateRequest(r *record) bool {
	return r.kind == kindWill && r.base == none && x.AllSupportRules(4)
}

// isHistoryLost reports whether r starts its key again, because neither the writer nor any other
// live node has read all of the key's records.
func (x *txn) isHistoryLost(r *record, prev *head) bool {
	if prev == nil || r.base != none || prev.last == none || !x.isAlive(r.node) {
		return false
	}
	origin, _ := x.OriginOf(r.node)
	return !x.MayBeKnown(prev.last, r.node) ||
		(r.kind != kindWill && origin > 0 && r.baseTime > prev.since && !x.MayBeKnown(origin-1, r.node) && x.AllSupportRules(1))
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
	var second record
	d := newDecoder(r.body)
	_, _, second.base, second.baseTime = d.Bytes(), d.Bytes(), d.Int(), d.Int()
	return d.Err == nil && h.isBase(&second) && x.AllSupportRules(5)
}

// MayBeKnown implements migrate.Nodes.
func (x *txn) MayBeKnown(offset int64, writer uint64) bool {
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

// AllSupportRules implements migrate.Nodes. It ignores a node without any heartbeat, once enough of
// the log has been read to see one from every live node.
func (x *txn) AllSupportRules(version int64) bool {
	for _, p := range x.peers {
		if !p.fenced && p.rules < version && (p.last != none || x.rec.Time < x.firstTime+migrate.MaxSilence) {
			return false
		}
	}
	return true
}

// OriginOf implements migrate.Nodes.
func (x *txn) OriginOf(node uint64) (origin int64, alive bool) {
	if p := x.peers[node]; p != nil {
		return p.origin, !p.fenced
	}
	return 0, false
}
