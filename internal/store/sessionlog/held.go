package sessionlog

import (
	"cmp"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// noticeTime is how long a will has been held, at least, before a node claims it. Each node looks
// for held wills once per second, and withdraws them if their programs have returned to it.
// This matters only if Timers.WillGrace is short, or ends before the fence.
const noticeTime = 2 * time.Second

// EachWillDue implements store.HeldWills.
func (f *willFinder) EachWillDue(by time.Time, visit func(client string, dueAt int64)) error {
	done, err := f.view.keeper.Use()
	if err != nil {
		return err
	}
	defer done()
	return view.EachWillDue(f.view.db, by, visit)
}

// HeldWill implements store.HeldWills.
func (f *willFinder) HeldWill(client string) (held *store.HeldWill, err error) {
	qu := f.queues.of(client)
	err = qu.update(func() error {
		session, w, err := view.WillOfLostConnection(f.view.db, client)
		if err != nil || w == nil {
			return err
		}

		var lostAt int64
		switch p := qu.peers[uint64(session.Run)]; {
		case session.Stopped:
			h, err := f.view.headOf(client)
			if err != nil {
				return err
			}
			lostAt = qu.nodeTimeLocked(h.versionTime())
		case p == nil: // it was fenced more than fencedPeerTTL ago
			lostAt = qu.nodeTimeLocked(qu.clock - fencedPeerTTL)
		case p.fenced:
			lostAt = qu.nodeTimeLocked(cmp.Or(p.lastHeartbeat, p.time))
		default: // a live node has released the client ID; see applyLeft
			return nil
		}
		held = &store.HeldWill{Principal: session.Principal, Will: w, DueAt: session.WillDue, Stopped: session.Stopped, LostAt: lostAt}
		return nil
	})
	return held, err
}

// WithdrawHeldWill implements store.HeldWills. The claim decides a race with other nodes, of any
// version. It names no position, so if this node dies before the second record, the will is
// published.
func (f *willFinder) WithdrawHeldWill(client string, id uint64) (withdrawn bool, err error) {
	done := store.NewWaiter()
	f.writer.ClaimWill(client, id, Claim{}, Claim{}, done)
	if err := done.Wait(); err != nil {
		return false, err
	}

	// With a position, the claim is an earlier one of this node, which may have sent the message.
	claim, mine, _, err := f.WillStatus(client, id)
	if !mine || claim != (Claim{}) {
		return false, err
	}
	f.writer.WillSent(client, id, done)
	err = done.Wait()
	return err == nil, err
}

// isJustHeldLocked reports whether the will of a session has been held for less than noticeTime.
// The queue's readMu must be held.
func (f *willFinder) isJustHeldLocked(key string, session *view.Head, now time.Time) (bool, error) {
	qu := f.queues.of(key)
	if session.WillDue == 0 || f.opts.WillGrace == 0 {
		return false, nil
	}
	if !session.Stopped {
		p := qu.peers[uint64(session.Run)]
		return p != nil && p.fenced && (p.release.pending || f.opts.Now().Sub(p.release.lastAt) < noticeTime), nil
	}

	h, err := f.view.headOf(key)
	age := now.Sub(time.UnixMilli(qu.nodeTimeLocked(h.versionTime())))
	return age.Abs() < noticeTime, err // the broker's clock may have been set back since
}
