package will

import (
	"errors"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Many programs choose a random client ID at each start. If such a program returns after its node
// has stopped, its old will is still held under the old ID, and would replace the "online" that the
// program has just retained. A connection therefore withdraws one held will that has the same user,
// topic and payload, and whose node was lost before the connection began.
//
// The node of the connection does that, because only it knows whether the connection has withdrawn
// a will already. The store decides a race with a node that wants to publish the will.

// maxCandidates limits the held wills that one call of Withdraw tries. It needs a second one only
// if several devices have identical wills, and their nodes compete for them.
const maxCandidates = 32

// Withdrawn is a will that a connection has withdrawn.
type Withdrawn struct {
	Client, Principal string
	Will              *store.Will // nil if the will had left its session
	// DueAt is when the will would have been published, in Unix milliseconds.
	DueAt int64
}

// ScanHeld updates the index of the held wills, and reports whether there are any. It must be
// called regularly, by one goroutine. It loads each will only once.
func (p *Publisher) ScanHeld() bool {
	before := p.held.current()
	found, err := p.listHeld(before)
	if err != nil {
		if !errors.Is(err, store.ErrClosed) {
			p.opts.Log.Error("failed to list pending will messages", "err", err)
		}
		return false
	}

	// A will leaves its session when it is claimed. A connection then has to wait for it.
	for client, h := range before {
		if found[client] == nil && len(found) < maxHeld && p.findPending(h) != willGone {
			found[client] = h
		}
	}
	p.held.replace(found)
	return len(found) > 0
}

// listHeld returns the held wills that are in their sessions, by client ID. It omits those whose
// delay ends after the next grace period, so that its cost does not depend on sleeping devices.
func (p *Publisher) listHeld(known map[string]*heldWill) (map[string]*heldWill, error) {
	type entry struct {
		client string
		dueAt  int64
	}
	found, notHeld := map[string]*heldWill{}, map[string]int64{}
	var unknown []entry
	skipped := 0
	err := p.opts.Store.EachWillDue(p.opts.Now().Add(p.opts.Grace+lookAhead), func(client string, dueAt int64) {
		switch h := known[client]; {
		case store.KindOf(client).IsHidden(): // a disconnect event is published in any case
		case dueAt == store.Immediately: // such a will has no grace period
		case len(found)+len(notHeld)+len(unknown) == maxHeld:
			skipped++
		case p.notHeld[client] == dueAt:
			notHeld[client] = dueAt
		case h != nil && h.dueAt == dueAt:
			found[h.client] = h
		default:
			unknown = append(unknown, entry{client, dueAt})
		}
	})
	if err != nil {
		return nil, err
	}
	if skipped > 0 {
		p.opts.Log.Warn("too many wills are waiting; some cannot be withdrawn under a new client ID", "skipped", skipped, "limit", maxHeld)
	}

	for _, e := range unknown {
		switch h, err := p.opts.Store.HeldWill(e.client); {
		case err != nil:
			return nil, err
		case h == nil:
			notHeld[e.client] = e.dueAt
		default:
			found[e.client] = &heldWill{
				client: e.client, id: h.Will.ID, fingerprint: fingerprintOf(h.Principal, h.Will), dueAt: h.DueAt, lostAt: p.lostAt(h),
			}
		}
	}
	p.notHeld = notHeld
	return found, nil
}

// lookAhead lets listHeld find a will at once if the clock of its node was a little ahead.
const lookAhead = 2 * time.Second

// lostAt returns the time after which a connection can be the return of a will's program.
func (p *Publisher) lostAt(h *store.HeldWill) int64 {
	if !h.Stopped {
		return h.LostAt
	}
	// The record of the disconnect may have been stored after the program had returned. The node
	// computed the due time before that.
	return min(h.LostAt, h.DueAt-max(1000*int64(h.Will.Delay), p.opts.Grace.Milliseconds()))
}

// IsHeld reports whether a client ID had a held will at the last ScanHeld.
func (p *Publisher) IsHeld(client string) bool { return p.held.current()[client] != nil }

// WillInGrace implements store.Events.WillInGrace. Without it, each PublishDue of the grace period
// would load the sessions of the whole fleet, just when the devices need the CPU to reconnect.
func (p *Publisher) WillInGrace(client string, dueAt int64) bool {
	h := p.held.current()[client]
	return h != nil && h.dueAt == dueAt && p.InGrace()
}

// MayWithdraw reports whether Withdraw has anything to try. It does not block.
func (p *Publisher) MayWithdraw(user string, own *store.Will, began int64) bool {
	return len(p.held.current()) > 0 && p.held.has(fingerprintOf(user, own), began)
}

// Withdraw withdraws a held will for a connection that has the will own, and that began at the
// given time, in Unix milliseconds. It returns nil if it has withdrawn none, and may then be called
// again after the next ScanHeld.
//
// If the matching will has just been claimed, Withdraw waits until it is published, so that the
// connection's first message follows it.
func (p *Publisher) Withdraw(user string, own *store.Will, began int64) *Withdrawn {
	fingerprint := fingerprintOf(user, own)
	var missed *heldWill
	for range maxCandidates {
		h := p.held.take(fingerprint, began)
		if h == nil {
			break
		}
		withdrawn, err := p.withdraw(h)
		if withdrawn != nil {
			return withdrawn
		}
		if err != nil { // the will is still there, so the next ScanHeld offers it again
			if !errors.Is(err, store.ErrClosed) {
				p.opts.Log.Error("failed to withdraw the will of a client that has returned; will retry", "client", h.client, "err", err)
			}
			return nil
		}
		missed = h
	}

	if missed != nil {
		p.awaitPublished(missed)
	}
	return nil
}

// withdraw returns nil and no error if the will is gone, or is being published or withdrawn.
func (p *Publisher) withdraw(h *heldWill) (*Withdrawn, error) {
	w, isNew := p.begin(h.client, h.id)
	if !isNew {
		return nil, nil
	}
	defer p.end(h.client, w, nil)

	// The index may be a second old. These reads save a write for each will that has gone since.
	stored, err := p.opts.Store.HeldWill(h.client)
	if err != nil {
		return nil, err
	}
	result := &Withdrawn{Client: h.client}
	if stored != nil && stored.Will.ID == h.id {
		graceEnds := max(h.lostAt, p.started.UnixMilli()) + p.opts.Grace.Milliseconds()
		result.Principal, result.Will, result.DueAt = stored.Principal, stored.Will, max(h.dueAt, graceEnds)
	} else if p.findPending(h) != willPending {
		return nil, nil
	}

	withdrawn, err := p.opts.Store.WithdrawHeldWill(h.client, h.id)
	if !withdrawn {
		return nil, err
	}
	return result, nil
}

// willState is the state of a will that is no longer in its session.
type willState int

const (
	willGone    willState = iota
	willPending           // this node could claim it, or cannot tell
	willBusy              // store.PendingWill.Busy
)

func (p *Publisher) findPending(h *heldWill) willState {
	earlier, err := p.opts.Store.EarlierWills(h.client)
	i := slices.IndexFunc(earlier, func(w store.PendingWill) bool { return w.Will.ID == h.id })
	switch {
	case err == nil && i < 0:
		return willGone
	case err == nil && earlier[i].Busy:
		return willBusy
	}
	return willPending
}

// awaitPublished waits for at most WithdrawalTimeout while any node is working on a will. Unlike
// Await, it neither publishes nor discards anything, because the will may be another device's.
func (p *Publisher) awaitPublished(h *heldWill) {
	timeout := time.After(WithdrawalTimeout)
	for poll := minWillPoll; p.first(h.client) != nil || p.findPending(h) == willBusy; poll = min(2*poll, store.MaxWillPoll) {
		select {
		case <-time.After(poll):
		case <-timeout:
			return
		case <-p.opts.Stop:
			return
		}
	}
}

// WithdrawalTimeout is how long a connection's first packets may wait for Withdraw. It is below the
// shortest keep alive that programs commonly use, 5 s.
const WithdrawalTimeout = 4 * time.Second
