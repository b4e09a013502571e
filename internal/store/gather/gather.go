// Package gather decides how long a group commit waits for the publishers that the previous commit
// has just released.
//
// A publisher with a limited window sends its next messages as soon as it is acknowledged. Without
// a wait, the first of them starts the next commit, and the others arrive just too late for it.
// Each window then takes two commits instead of one.
//
// Waiting does not help publishers that are far away or that send at their own pace. A Policy
// therefore watches what arrives after every slow commit, whether it waits or not, and calculates
// how much time waiting saves or would have saved. It waits only while that payoff is positive, so
// it never has to delay a commit just to find out.
//
// The package does no I/O and reads no clock.
package gather

import "time"

const (
	// A commit that is faster than minCost is never worth a wait, because Go's timers can be a
	// millisecond late.
	minCost = time.Millisecond
	// maxCost keeps the wait short after a disk has stalled.
	maxCost = 100 * time.Millisecond
	// A commit of up to smallCommit bytes shows the cost that does not depend on the size.
	smallCommit = 64 << 10

	// The policy waits while that saves the average record this fraction of a commit. The margin
	// keeps a few lucky arrivals from turning it on.
	minPayoff = 0.2
	// roundWeight is the greatest weight of a round in the moving average of the payoff.
	roundWeight = 0.25
)

// Policy is the state for one sequence of commits. It counts only the records whose writers wait
// for the result. The zero value is ready to use, and is not safe for concurrent use.
type Policy struct {
	cost   time.Duration // the part of a commit's duration that a larger batch shares
	payoff float64       // the time that waiting saves per record, in units of cost
	round  round
}

// round is the time from the end of a commit until the records that it released have been replaced
// by new ones, or are no longer expected. The zero value means that there is no round.
type round struct {
	began    time.Time
	last     time.Time // the latest arrival, or began
	released int       // records that the commit has released
	total    int       // records that were released or pending when the round began
	missing  int       // released records that have not been replaced yet

	// Without a wait, the next commit would begin at readyAt. It would have the ready records, but
	// not the late ones.
	readyAt     time.Time
	ready, late int
}

// Commit describes a commit that has succeeded.
type Commit struct {
	Began, Ended time.Time
	Bytes        int
	Released     int // records that it has made durable
	Pending      int // records that have arrived in the meantime
}

// Committed begins a round. Call it before the writers of the commit are notified.
func (p *Policy) Committed(c Commit) {
	p.expire(c.Ended)
	p.estimateCost(c.Ended.Sub(c.Began), c.Bytes)
	p.round = round{}
	if p.cost >= minCost {
		p.round = round{
			began: c.Ended, last: c.Ended, released: c.Released, total: c.Released + c.Pending, missing: c.Released,
			readyAt: c.Ended, ready: c.Pending,
		}
	}
}

// estimateCost follows a faster commit at once, and slower ones gradually. A large commit may be
// slow because of the disk's bandwidth, which a wait would only waste, so it never raises the cost.
func (p *Policy) estimateCost(took time.Duration, bytes int) {
	switch {
	case bytes > smallCommit:
		p.cost = min(took, p.cost)
	case p.cost == 0:
		p.cost = min(took, maxCost)
	default:
		p.cost = min(took, 2*p.cost, maxCost)
	}
}

// InRound reports whether a round is in progress. If not, Arrived and Wait do nothing, so the
// caller need not read its clock.
func (p *Policy) InRound() bool { return p.round.missing > 0 }

// Arrived records that n records have been added to the next commit.
func (p *Policy) Arrived(now time.Time, n int) {
	p.expire(now)
	if !p.InRound() {
		return
	}
	r := &p.round
	if r.ready == 0 {
		r.ready, r.readyAt = n, now
	} else {
		r.late += n
	}
	r.last, r.missing = now, r.missing-n
	if r.missing <= 0 {
		p.endRound(now)
	}
}

// Wait returns how much longer the next commit should wait, or 0 if it should begin now. Each
// arrival changes the answer.
func (p *Policy) Wait(now time.Time) time.Duration {
	p.expire(now)
	if !p.InRound() || !p.pays() {
		return 0
	}
	return p.deadline().Sub(now)
}

func (p *Policy) pays() bool { return p.payoff >= minPayoff }

// deadline returns when the round ends unless another record arrives. A round takes at most half
// as long as a commit. The fewer records are missing, the shorter the pause that ends it, because
// they have less to gain than the others have to lose.
func (p *Policy) deadline() time.Time {
	r := &p.round
	limit := p.cost / 2
	pause := limit * time.Duration(r.missing) / time.Duration(r.total)
	return r.began.Add(min(r.last.Sub(r.began)+pause, limit))
}

// expire ends the round if its deadline has passed.
func (p *Policy) expire(now time.Time) {
	if !p.InRound() {
		return
	}
	switch deadline := p.deadline(); {
	case now.Before(deadline):
	case p.pays() && p.round.ready > 0:
		p.endRound(now) // the records have waited until now, also if the timer was late
	default:
		p.endRound(deadline)
	}
}

// endRound adds the round to the payoff, assuming that the next commit begins at the given time.
func (p *Policy) endRound(end time.Time) {
	r := p.round
	p.round = round{}

	// If most publishers have left, the earlier rounds say nothing about the next one.
	if 2*(r.ready+r.late) < r.total {
		p.payoff = min(p.payoff, 0)
		return
	}

	// A late record saves a commit, less the wait. A ready record loses the wait.
	waited := min(float64(end.Sub(r.readyAt))/float64(p.cost), 1)
	saved := float64(r.late)*(1-waited) - float64(r.ready)*waited

	// If two groups of publishers take turns, only waiting for the larger one can pay, and it has
	// to succeed only once. The rounds of the smaller group must not hide that.
	weight := roundWeight * float64(r.released) / float64(r.total)
	p.payoff += weight * (min(saved/float64(r.total), 1) - p.payoff)
}
