package sessionlog

import (
	"encoding/binary"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// peer is an entry in a queue's node table, which lists the nodes that have written to the queue.
type peer struct {
	last        int64  // offset of the node's last accepted heartbeat, or none
	assumedBase int64  // the trimmed base that a migration assumed to be correct, or none
	time        int64  // store time of its last heartbeat or of its fence, in Unix milliseconds
	origin      int64  // the node has read nothing below this offset (package migrate)
	process     uint64 // ID of the node's process, or 0 if no heartbeat has been read
	fenced      bool
	version     store.Version // as announced by its heartbeats

	// These are set when this process reads the fence. They serve Members and HeldWill, and are not
	// persisted.
	fate          store.NodeFate
	fencedAt      time.Time
	lastHeartbeat int64 // the value of time before the fence
	release       release

	// The remaining fields use this process's clock and are not persisted.
	lastSeen         time.Time // when its last heartbeat, or a repetition of it, was read
	lastAccepted     time.Time // when its last new heartbeat was read
	lastFenceAttempt time.Time // when this process last appended a fence for it

	clock store.ClockReading // its system clock; see noteClocksLocked
}

// maxHeartbeatLag is how long a node may keep itself alive by repeating a heartbeat that it has not
// read back. The time is limited because every takeover from such a node has to wait for the
// handoff timeout.
const maxHeartbeatLag = 30 * time.Second

// fencedPeerTTL is the minimum time for which a fenced node is remembered, in milliseconds of log
// time. If one of its records arrives even later, that record is validated by its base alone.
const fencedPeerTTL = 24 * 3600 * 1000

// MaxRecordAge is how long after Log.Append a record may be sent. If the log loses a record for
// this reason, its writer repeats it only after catching up, and so learns of its fence first.
const MaxRecordAge = fencedPeerTTL / 2 * time.Millisecond

// hasHeartbeat is false for a node that is known only from its other records. Its version is then
// unknown.
func (p *peer) hasHeartbeat() bool { return p.last != none }

func (p *peer) encode(b []byte) []byte {
	var flags byte
	if p.fenced {
		flags = 1
	}
	b = binary.AppendVarint(binary.AppendVarint(append(b, flags), p.last), p.assumedBase)
	b = binary.BigEndian.AppendUint64(binary.AppendVarint(binary.AppendVarint(b, p.time), p.origin), p.process)
	return binary.AppendVarint(b, int64(p.version))
}

func (p *peer) decode(b []byte) error {
	if len(b) == 0 {
		return errShort
	}
	p.fenced = b[0]&1 != 0
	d := newDecoder(b[1:])
	p.last, p.assumedBase, p.time, p.origin = d.Int(), d.Int(), d.Int(), d.Int()
	p.process = d.uint64()
	if len(d.B) > 0 { // earlier versions do not write this field
		p.version = store.Version(d.Int())
	}
	return d.Err
}

// peerOf returns a node's entry in the node table, adding it if necessary. A node needs an entry
// even before its first heartbeat, because it may already own keys and must be fenced if it dies.
func (x *txn) peerOf(node uint64) (*peer, error) {
	if p := x.peers[node]; p != nil {
		return p, nil
	}
	p := &peer{last: none, assumedBase: none, time: x.rec.Time, lastSeen: x.now, lastAccepted: x.now}
	x.peers[node] = p
	return p, x.putPeer(node, p)
}

// addPeer ensures that a node is in the node table.
func (x *txn) addPeer(node uint64) error {
	_, err := x.peerOf(node)
	return err
}

// forgetFencedPeers removes the nodes that were fenced at least fencedPeerTTL ago. It is called at
// the begin record of a snapshot, so that all nodes do it at the same offset.
func (x *txn) forgetFencedPeers() error {
	for node, p := range x.peers {
		if p.fenced && x.clock-p.time >= fencedPeerTTL {
			for p.release.pending { // the log's clock has jumped
				if err := x.releaseChunk(node, p); err != nil {
					return err
				}
			}
			delete(x.peers, node)
			if err := x.Delete(numberKey(keyPeer, x.q, node, "")); err != nil {
				return err
			}
		}
	}
	return nil
}

func (x *txn) putPeer(node uint64, p *peer) error {
	return x.Set(numberKey(keyPeer, x.q, node, ""), p.encode(nil))
}

// isAlive reports whether a node may own keys, which is true until it is fenced.
func (x *txn) isAlive(node uint64) bool {
	if node == 0 {
		return false
	}
	p := x.peers[node]
	return p == nil || !p.fenced // an unknown node has not sent its first heartbeat yet
}

// mayPublish reports whether a node that has claimed a will is still alive and may publish it. A
// claim adds the claimant to the node table (see txn.put), so an unknown node must have been fenced
// more than fencedPeerTTL ago.
func mayPublish(peers map[uint64]*peer, node uint64) bool {
	p := peers[node]
	return p != nil && !p.fenced
}

// applyToPeers applies a heartbeat or a fence, and reports whether it was accepted. If the record
// changes how units are assigned, every group counts as changed, so that its nodes look again.
func (x *txn) applyToPeers(r *record) (accepted bool, err error) {
	supported := allSupport(x.peers, store.FeatureQuotas)
	if r.kind == kindHeartbeat {
		accepted, err = x.applyHeartbeat(r)
	} else {
		accepted, err = x.applyFence(r)
	}
	if err != nil || supported == allSupport(x.peers, store.FeatureQuotas) {
		return accepted, err
	}

	return accepted, x.eachShare(func(filter string, s *share) error {
		x.noteShare(filter, s)
		return nil
	})
}

// applyHeartbeat validates and applies a heartbeat. It reports whether the heartbeat was accepted.
func (x *txn) applyHeartbeat(r *record) (bool, error) {
	p, err := x.peerOf(r.node)
	if err != nil || p.fenced {
		return false, err
	}
	if !x.rule.checkHeartbeat(x, r, p) {
		if x.now.Sub(p.lastAccepted) < maxHeartbeatLag {
			// the node is alive, but repeats its heartbeat because it has not read it back yet
			p.lastSeen = x.now
		}
		return false, nil
	}

	p.last, p.time, p.origin, p.lastSeen, p.lastAccepted = x.rec.Offset, x.rec.Time, r.baseTime, x.now, x.now
	if p.process == 0 {
		p.process = processOf(r)
	}

	d := newDecoder(r.body)
	v := d.Positions()
	decoded := d.Err == nil            // a damaged checkpoint could make sessions skip messages
	p.version = store.Version(d.Int()) // 0 if the body ends before this field
	if err := x.putPeer(r.node, p); err != nil {
		return false, err
	}
	if decoded && len(v) > 0 {
		return true, x.MergeCheckpoint(x.rec, v)
	}
	return true, nil
}

// applyFence validates and applies a fence record, and reports whether it was accepted. A fence is
// accepted only if its base is the fenced node's last heartbeat. A node that fences itself at
// shutdown is exempt, because it knows that it is gone and a duplicate of its fence is harmless.
func (x *txn) applyFence(r *record) (bool, error) {
	if len(r.key) != 8 {
		return false, nil
	}
	node := binary.BigEndian.Uint64([]byte(r.key))
	p, err := x.peerOf(node)
	if err != nil || p.fenced {
		return false, err
	}
	if r.node != node {
		if valid, err := x.rule.checkFence(x, r, node, p); err != nil || !valid {
			return false, err
		}
	}
	p.lastHeartbeat = p.time
	p.fenced, p.time, p.fate, p.fencedAt = true, x.rec.Time, store.NodeDead, x.now
	if r.node == node {
		p.fate = store.NodeLeft
	}
	if err := x.beginRelease(node, p); err != nil {
		return false, err
	}
	if err := x.fenceShares(node, x.putShare); err != nil {
		return false, err
	}
	return true, x.putPeer(node, p)
}

// orphan ends the ownership of a key whose owner will not report the session's position, and treats
// the connection as lost. The caller must store h.
func (x *txn) orphan(key string, h *head) error {
	session, err := x.Head(key)
	if err != nil {
		return err
	}
	x.decideWills(h, true)
	h.owner, h.prevOwner, h.tombstone = 0, 0, session == nil && len(h.wills) == 0
	if session == nil || !session.Connected {
		return nil
	}
	h.unclean = true
	if err := x.ApplyFinalCheckpoint(key); err != nil {
		return err
	}
	return x.MarkConnectionLost(x.rec, key)
}
