package changelog

import (
	"encoding/binary"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// peer is what is known of a node in one queue.
type peer struct {
	last    int64  // offset of its last beat; none: it was not read
	below   int64  // the base that was believed (checkBeatBase); none: there was none
	time    int64  // when its last record was stored, Unix milliseconds
	from    int64  // it has read nothing that stood below (legacy_guess.go)
	process uint64 // that it is an id of; 0: no beat of it was read
	fenced  bool
	rules   int64 // that it judges by, as its beats say; 0: those of versions that said nothing of it

	// By the clock of this process, and not stored:
	seen time.Time // when its last beat was read, or that one again
	knew time.Time // when its last new beat was read
	try  time.Time // when this process last tried to fence it
}

// rules is what this version judges records by. Nodes that judge in another way must not part from those of the version before, so what is new holds from the record on at which every node that lives knows it (txn.allJudgeBy).
//
//	1	isMistaken, isUnjudged
//	2	isSilent, of fences
//	3	knowsLast, of fences: a beat that was repeated
//	4	isMistaken, of a state on a record that was void here; a question never counts
//	5	endsFork
//	6	snapshots, which change no result
const (
	rules         = 6
	snapshotRules = 6
)

// lateBeats is how long a node may be late in reading its own beats until others take it for dead: who takes over a session from it waits for it meanwhile.
const lateBeats = 30 * time.Second

// forgetPeer is how long a fenced node is remembered at least, in milliseconds of the log's time. What it
// writes even later is validated by its base alone.
const forgetPeer = 24 * 3600 * 1000

func (p *peer) encode(b []byte) []byte {
	var flags byte
	if p.fenced {
		flags = 1
	}
	b = binary.AppendVarint(binary.AppendVarint(append(b, flags), p.last), p.below)
	b = binary.BigEndian.AppendUint64(binary.AppendVarint(binary.AppendVarint(b, p.time), p.from), p.process)
	return binary.AppendVarint(b, p.rules)
}

func (p *peer) decode(b []byte) error {
	if len(b) == 0 {
		return errShort
	}
	p.fenced = b[0]&1 != 0
	d := newDecoder(b[1:])
	p.last, p.below, p.time, p.from = d.Int(), d.Int(), d.Int(), d.Int()
	p.process = d.uint64()
	if len(d.B) > 0 { // else an earlier version has written it
		p.rules = d.Int()
	}
	return d.Err
}

// peerOf returns a node of the queue, and adds it if it is new. A node may own something before its
// first heartbeat, and has to be fenced if it dies then.
func (x *txn) peerOf(node uint64) (*peer, error) {
	if p := x.peers[node]; p != nil {
		return p, nil
	}
	p := &peer{last: none, below: none, time: x.rec.Time, seen: x.now, knew: x.now}
	x.peers[node] = p
	return p, x.putPeer(node, p)
}

// know is peerOf for its effect.
func (x *txn) know(node uint64) error {
	_, err := x.peerOf(node)
	return err
}

// forgetFencedPeers is called at the begin record of a snapshot, so that all nodes do it at one offset.
func (x *txn) forgetFencedPeers() error {
	for node, p := range x.peers {
		if p.fenced && x.clock-p.time >= forgetPeer {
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

// lives says whether a node may own something.
func (x *txn) lives(node uint64) bool {
	if node == 0 {
		return false
	}
	p := x.peers[node]
	return p == nil || !p.fenced // of one that is not known its beat is still to come
}

// mayPublish says whether a node that has claimed a will may publish it: it lives. One that is not known was fenced long ago (forgetPeer), since with its claim it was known (put).
func mayPublish(peers map[uint64]*peer, node uint64) bool {
	p := peers[node]
	return p != nil && !p.fenced
}

// applyHeartbeat applies a node's beat.
func (x *txn) applyHeartbeat(r *record) (bool, error) {
	p, err := x.peerOf(r.node)
	if err != nil || p.fenced {
		return false, err
	}
	if !x.checkBeatBase(r.base, p) {
		if x.now.Sub(p.knew) < lateBeats {
			p.seen = x.now // it lives: it has written its beat again, since it is late in reading it
		}
		return false, nil
	}
	p.last, p.time, p.from, p.seen, p.knew = x.rec.Offset, x.rec.Time, r.at, x.now, x.now
	if p.process == 0 {
		p.process = processIn(r)
	}
	d := newDecoder(r.body)
	v := d.Positions()
	sound := d.Err == nil
	p.rules = d.Int() // 0 when it ends before
	if err := x.putPeer(r.node, p); err != nil {
		return false, err
	}
	if sound && len(v) > 0 {
		return true, x.MergeCheckpoint(x.rec, v)
	}
	return true, nil
}

// fence applies the fence of a node: valid when its last beat is the one that the writer knew. One that leaves knows best, and whether the fence that it wrote counted once or twice is the same.
func (x *txn) fence(r *record) (bool, error) {
	if len(r.name) != 8 {
		return false, nil
	}
	node := binary.BigEndian.Uint64([]byte(r.name))
	p, err := x.peerOf(node)
	if err != nil || p.fenced {
		return false, err
	}
	if r.node != node {
		if valid, err := x.checkFenceBase(r, node, p); err != nil || !valid {
			return false, err
		}
	}
	p.fenced, p.time = true, x.rec.Time
	if err := x.eachOwned(node, x.orphanOne); err != nil {
		return false, err
	}
	if err := x.fenceShares(node, x.putShare); err != nil {
		return false, err
	}
	if err := x.EndCheckpoint(int64(node)); err != nil {
		return false, err
	}
	return true, x.putPeer(node, p)
}

// orphanChunk bounds the memory that the end of a node with many clients takes.
const orphanChunk = 1000

// eachOwned calls disown with each name that a node owns. disown has to end that ownership.
func (x *txn) eachOwned(node uint64, disown func(name string) error) error {
	prefix := numberKey(keyOwned, x.q, node, "")
	for {
		var names []string
		err := x.Each(prefix, func(key, _ []byte) error {
			if len(names) == orphanChunk {
				return kv.Stop
			}
			_, name := splitNumber(key)
			names = append(names, name)
			return nil
		})
		if err != nil {
			return err
		}
		for _, name := range names {
			if err := disown(name); err != nil {
				return err
			}
		}
		if len(names) < orphanChunk {
			return nil
		}
		if err := x.Apply(); err != nil { // if the process dies before the rest, the same fence goes on with what is left
			return err
		}
	}
}

// orphanOne takes a name from a node that is fenced: its session has lost the connection.
func (x *txn) orphanOne(name string) error {
	was, err := x.head(name)
	if err != nil || was == nil {
		return err
	}
	h := *was
	if err := x.orphaned(name, &h); err != nil {
		return err
	}
	return x.put(name, was, &h)
}

// orphaned ends the ownership of a name whose owner does not say where its session stands. The caller puts h.
func (x *txn) orphaned(name string, h *head) error {
	session, err := x.Head(name)
	if err != nil {
		return err
	}
	x.answer(h, true)
	h.owner, h.former, h.gone = 0, 0, session == nil && len(h.owed) == 0
	if session == nil || !session.Connected {
		return nil
	}
	h.torn = true
	if err := x.Settle(name); err != nil {
		return err
	}
	return x.LoseConnection(x.rec, name)
}
