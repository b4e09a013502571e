package sessionlog

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// willFinder finds the wills that this node should publish and the sessions that it should expire.
// Both depend on which nodes are alive, and wait for the same grace period.
type willFinder struct {
	*env
	view   *localView
	writer *writer
	queues queueSet
}

// claimGrace is how long a will must have been due before nodes other than the responsible one may
// claim it. The responsible node may be overloaded, or may not publish wills at all
// (enableMetaModule=false).
const claimGrace = time.Second

// ownerGrace replaces claimGrace while the client is connected to a live node, which may be about
// to withdraw the will.
const ownerGrace = 5 * time.Second

// expiryGrace is how long a session must have been expired before nodes other than the responsible
// one may remove it. The responsible node may only be running an import, or have version 0.6, which
// never removes the sessions of a dead node.
const expiryGrace = 5 * time.Second

// PendingWills lists the wills that this node should publish; see store.Store.
func (f *willFinder) PendingWills(now time.Time, from string, max int) (list []store.PendingWill, next string, err error) {
	done, err := f.view.keeper.Use()
	if err != nil {
		return nil, "", err
	}
	defer done()
	if from == "" || from[0] != keyDueWills {
		list, next, err = f.dueWillsInSessions(now, from, max)
		if err != nil || next != "" {
			return list, next, err
		}
		from = string(keyDueWills)
	}
	size := 0
	err = kv.Range(f.view.db, []byte(from), []byte{keyDueWills + 1}, func(dbKey, _ []byte) error {
		if len(list) >= max || size >= view.MaxWillPage {
			next = string(dbKey)
			return kv.Stop
		}
		wills, err := f.collectPendingWills(string(dbKey[3:]), now, nil)
		for _, w := range wills {
			list, size = append(list, w), size+w.Will.Size()
		}
		return err
	})
	return list, next, err
}

// dueWillsInSessions lists the due wills that are still part of their sessions and that this node
// may claim.
func (f *willFinder) dueWillsInSessions(now time.Time, from string, max int) (list []store.PendingWill, next string, err error) {
	sessions, next, err := view.LoadWillsDue(f.view.db, now, from, max, func(key string, due int64) (bool, error) {
		if waits, err := f.mustWait(key, due, now); waits || err != nil {
			return true, err
		}
		mine, err := f.mayClaim(key, due, now)
		return !mine, err
	})
	for _, s := range sessions {
		list = append(list, store.PendingWill{Client: s.Client, Principal: s.Principal, Will: s.Will, Stopped: s.Stopped})
	}
	return list, next, err
}

// collectPendingWills appends the key's pending wills to the given list, if this node has claimed
// them or may claim them.
func (f *willFinder) collectPendingWills(key string, now time.Time, list []store.PendingWill) ([]store.PendingWill, error) {
	// The owner of its partition publishes a delayed message, in order.
	if store.IsDelayedKey(key) || !f.writer.isWritable(key) {
		return list, nil
	}
	h, err := f.view.headOf(key)
	if err != nil || f.writer.checkReady(key) != nil {
		return list, err
	}
	for i := range h.wills {
		w := &h.wills[i]
		if w.undecided {
			continue
		}
		mine, other := f.claimStatus(key, w.claimant)
		if !mine && !other {
			mine, err = f.mayClaim(key, w.dueAt, now)
			if err != nil {
				return nil, err
			}
		}
		if mine {
			list = append(list, store.PendingWill{Client: key, Principal: h.principal, Will: &w.will})
		}
	}
	return list, nil
}

// EarlierWills lists the pending wills of a client's earlier connections; see store.Store.
func (f *willFinder) EarlierWills(client string) (list []store.PendingWill, err error) {
	h, err := f.view.lookUp(client)
	if err == nil {
		err = f.writer.checkReady(client)
	}
	if err != nil {
		return nil, err
	}
	for i := range h.wills {
		w := &h.wills[i]
		_, elsewhere := f.claimStatus(client, w.claimant)
		busy := w.undecided || elsewhere || f.writer.isSettlingWills(client)
		list = append(list, store.PendingWill{Client: client, Principal: h.principal, Will: &w.will, Busy: busy})
	}
	return list, nil
}

// claimStatus reports whether the claimant of a key's will is this node, or another node that is
// still alive.
func (f *willFinder) claimStatus(key string, claimant uint64) (mine, other bool) {
	q := f.queueOf(key)
	qu := &f.queues[q]
	qu.readMu.Lock()
	defer qu.readMu.Unlock()
	if claimant == 0 || claimant == f.writer.nodeID(q) {
		return claimant != 0, false
	}
	return false, mayPublish(qu.peers, claimant)
}

// mayClaim reports whether this node may claim a will that has been due since the given time, in
// Unix milliseconds.
func (f *willFinder) mayClaim(key string, since int64, now time.Time) (bool, error) {
	qu := f.queues.of(key)
	qu.readMu.Lock()
	defer qu.readMu.Unlock()
	if !qu.serving || f.writer.isSettlingWills(key) {
		return false, nil
	}
	h, err := f.view.headOf(key)
	grace := claimGrace
	if h.owner != 0 {
		grace = ownerGrace
	}
	return qu.isResponsibleLocked(key, &h) || now.UnixMilli()-since >= grace.Milliseconds(), err
}

// WillStatus looks up a will that is pending or can be claimed from its session. It returns the
// will's current claim, if any, and whether this node holds that claim. ok is false if there is no
// such will.
func (f *willFinder) WillStatus(client string, id uint64) (claim Claim, mine, ok bool, err error) {
	done, err := f.view.keeper.Use()
	if err != nil {
		return Claim{}, false, false, err
	}
	defer done()
	h, err := f.view.headOf(client)
	if err == nil {
		err = f.writer.checkReady(client)
	}
	if err != nil {
		return Claim{}, false, false, err
	}
	if i := h.findDueWill(id); i >= 0 {
		w := &h.wills[i]
		mine, _ := f.claimStatus(client, w.claimant)
		return w.Claim, mine, true, nil
	}
	s, _, err := view.Load(f.view.db, client)
	if err != nil {
		return Claim{}, false, false, err
	}
	return Claim{}, false, s != nil && s.Will != nil && s.Will.ID == id, nil
}

// mustWait reports whether a session's will or expiry has to wait, although it has been due since
// the given time. Either its queue is unavailable, or its node stopped or died so recently that the
// client may still return.
func (f *willFinder) mustWait(key string, due int64, now time.Time) (bool, error) {
	if !f.writer.isWritable(key) {
		return true, nil
	}
	session, err := view.HeadOf(f.view.db, key)
	if err != nil || session == nil || (!session.Connected && !session.Stopped) {
		return false, err
	}

	qu := f.queues.of(key)
	qu.readMu.Lock()
	defer qu.readMu.Unlock()
	if waits, err := f.isJustHeldLocked(key, session, now); waits || err != nil || session.Stopped {
		return waits, err
	}
	p, brokerNow := qu.peers[uint64(session.Run)], qu.brokerTimeLocked(now)
	inGrace := session.WillDue != 0 && p != nil && p.fenced && f.writer.isInGrace(qu.number, p, brokerNow)
	return inGrace || due > brokerNow, nil
}

// Expired lists up to max client IDs whose sessions have expired by the given time. The sessions
// that this node is responsible for come first, so that the nodes share a large backlog instead of
// competing for its oldest part.
func (f *willFinder) Expired(now time.Time, max int) ([]string, error) {
	done, err := f.view.keeper.Use()
	if err != nil {
		return nil, err
	}
	defer done()

	var overdue []string
	own, err := view.Expired(f.view.db, now, max, func(key string, due int64) (bool, error) {
		if f.queues.of(key).isChosen(key, 0) { // an expired session has no owner
			return f.mustWait(key, due, now)
		}
		if len(overdue) == max || now.UnixMilli()-due < expiryGrace.Milliseconds() {
			return true, nil
		}
		waits, err := f.mustWait(key, due, now)
		if !waits {
			overdue = append(overdue, key)
		}
		return true, err
	})
	if err != nil {
		return nil, err
	}
	return append(own, overdue[:min(len(overdue), max-len(own))]...), nil
}
