package sessionlog

import (
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog/migrate"
)

// A queue is migrated if versions 0.1 or 0.2 wrote its view, or if they used its log and the log
// has neither a snapshot nor its first record. A migrating node behaves like a stranded one: it
// serves no sessions, and writes a reset unless another node supplies a snapshot. The difference is
// that it replays the log with the rules of package migrate, so its reset has the old sessions.
//
// The guesses are stored in the heads, where the released versions keep theirs. The replay
// therefore continues from an old view, and an old version can reopen the view after a refusal.

// migrationRule applies the decisions of package migrate to the view.
type migrationRule struct {
	origin int64 // see queue.origin
}

func (m migrationRule) stepOf(x *txn, r *record) *migrate.Step {
	s := &migrate.Step{
		Nodes: x, Origin: m.origin, OriginTime: x.firstTime,
		Offset: x.rec.Offset, Time: x.rec.Time, Writer: r.node, Base: r.base, BaseTime: r.baseTime, IsState: r.kind == kindState,
	}
	var source head
	if d := newDecoder(r.body); s.IsState && source.decode(d.Bytes()) == nil {
		s.Source = source.migrationKey()
	}
	return s
}

func (h *head) migrationKey() *migrate.Key {
	if h == nil {
		return nil
	}
	return &migrate.Key{Last: h.last, Time: h.time, Since: h.since, Guess: h.guess}
}

func (m migrationRule) checkKey(x *txn, r *record, h *head, o *outcome) (bool, error) {
	step, prev := m.stepOf(x, r), o.before
	uncertain := step.IsUncertain(prev.migrationKey())
	if !uncertain && x.isStateRequest(r) {
		return false, nil
	}

	// An uncertain key keeps a guessed state. Without one, it is new if no node can supply it.
	lost := x.isHistoryLost(r, prev)
	if prev != nil && prev.guess.Uncertain {
		lost = prev.last == none && x.isAlive(r.node) && !step.IsHistoryKnown()
	}
	if lost {
		if err := x.discardHistory(r.key, h); err != nil {
			return false, err
		}
	}

	switch {
	case uncertain:
		return m.guessBase(x, step, r.key, prev, h)
	case h.isBase(r) || x.endsFork(r, h):
		step.NoteAccepted(&h.guess)
		return true, nil
	// No node has accepted a fenced node's record, which could displace a real candidate.
	case prev != nil && x.isAlive(r.node):
		if noted := *prev; step.NoteRejected(&noted.guess) {
			return false, x.put(r.key, prev, &noted)
		}
	}
	return false, nil
}

func (m migrationRule) guessBase(x *txn, step *migrate.Step, key string, prev, h *head) (bool, error) {
	k := h.migrationKey()
	decision := step.GuessBase(k)
	h.guess = k.Guess
	switch decision {
	case migrate.Accept:
		return true, nil
	case migrate.Discard:
		h.last, h.owner, h.prevOwner, h.wills, h.shutdownWill = none, 0, 0, nil, false
		if err := x.removeAll(key); err != nil {
			return false, err
		}
	}
	return false, m.putUncertain(x, key, prev, h)
}

// putUncertain stores the head of an uncertain key. Without a state, it expires like a tombstone.
func (migrationRule) putUncertain(x *txn, key string, prev, h *head) error {
	if h.last == none {
		h.tombstone, h.time = true, x.rec.Time
	}
	return x.put(key, prev, h)
}

func (m migrationRule) checkHeartbeat(x *txn, r *record, p *peer) bool {
	if r.base != p.last && m.stepOf(x, r).MayAssumeBase(p.assumedBase) {
		p.assumedBase = r.base
		return true
	}
	return r.base == p.last
}

func (m migrationRule) checkFence(x *txn, r *record, node uint64, p *peer) (bool, error) {
	switch step := m.stepOf(x, r); {
	case step.CanValidateFence(p.last):
		return m.checkHeartbeat(x, r, p), nil
	case !step.MayHaveFenced():
		return false, nil
	}
	if err := m.distrustOwned(x, node); err != nil {
		return false, err
	}
	return false, x.fenceShares(node, func(filter string, _ *share) error { return m.distrust(x, shareName(filter)) })
}

// distrustOwned calls distrust for each key that a node owns, which ends that ownership.
func (m migrationRule) distrustOwned(x *txn, node uint64) error {
	for {
		keys, err := x.listOwned(node, "")
		if err != nil {
			return err
		}
		for _, key := range keys {
			if err := m.distrust(x, key); err != nil {
				return err
			}
		}
		if len(keys) < x.chunk {
			return nil
		}
		// after a crash, the fence is replayed and handles the remaining keys
		if err := x.Apply(); err != nil {
			return err
		}
	}
}

// distrust discards everything about a key except the offset of its last record.
func (m migrationRule) distrust(x *txn, key string) error {
	prev, err := x.head(key)
	if err != nil || prev == nil {
		return err
	}
	h := x.newHead()
	h.guess = migrate.Distrust(prev.last)
	return errors.Join(x.removeAll(key), m.putUncertain(x, key, prev, &h))
}

// maxListedKeys limits how many keys the refusal of a migration names.
const maxListedKeys = 20

// checkMigrationLocked returns ErrUpgrade if a reset of the queue would lack keys that were
// recently in use. Their clients would get empty sessions, which no old view could replace
// afterwards. readMu must be held.
func (qu *queue) checkMigrationLocked(now time.Time) error {
	if qu.snapshots.status != migrating || qu.opts.Finalize {
		return nil
	}
	// A node of version 0.3 is already serving these clients, and would write the reset itself.
	if qu.hearsGuessingNodeLocked(now) {
		return nil
	}

	listed, count, err := qu.findUnrecoveredKeysLocked()
	if err != nil || count == 0 {
		return err
	}
	return fmt.Errorf("%w: RocketMQ has deleted the history of %d clients or groups in queue %d, including %.200q; "+
		"first start a node that has its old dataDir, or set finalizeUpgrade=true to continue without them",
		ErrUpgrade, count, qu.number, listed)
}

// hearsGuessingNodeLocked reports whether a node of version 0.3 is running. That takes a recent
// heartbeat, because a node that has crashed may not have been fenced. readMu must be held.
func (qu *queue) hearsGuessingNodeLocked(now time.Time) bool {
	for node, a := range qu.snapshots.others {
		p := qu.peers[node]
		isGuessingNode := p != nil && !p.fenced && p.version == version03
		if isGuessingNode && now.Sub(a.readAt) < qu.opts.FenceAfter/2 {
			return true
		}
	}
	return false
}

// findUnrecoveredKeysLocked counts the keys of which the migration has seen records but has no
// state, and lists up to maxListedKeys of them. readMu must be held.
func (qu *queue) findUnrecoveredKeysLocked() (listed []string, count int, err error) {
	err = kv.Each(qu.view.db, queueKey(keyTombstone, uint16(qu.number)), func(dbKey, _ []byte) error {
		// putUncertain stores such a key as a tombstone. Unlike a deleted key, it has no accepted
		// record.
		_, key := splitNumber(dbKey)
		h, err := qu.view.headOf(key)
		if err != nil || h.last != none {
			return err
		}
		// A key with a saved state is not lost, because the repair restores it after the reset.
		if saved, err := qu.view.savedStateOf(qu.number, key); err != nil || saved != nil {
			return err
		}

		if filter, ok := shareFilter(key); ok {
			key = filter
		}
		count++
		if count <= maxListedKeys {
			listed = append(listed, key)
		}
		return nil
	})
	return listed, count, err
}
