package bridge

import (
	"math"
	"time"
)

const (
	// The accepted messages are counted by the time at which they were sent, in slots.
	slotTime  = 20 * time.Millisecond
	slotCount = 512
	// maxBurst is the time for which unused capacity is saved up.
	maxBurst = 50 * time.Millisecond
	// headroom is the share of the estimated limit at which sending resumes.
	headroom = 0.92

	// A closed connection may also be a bad link. It counts as a limit only after minPattern
	// further connections have ended in the way that a limit would end them, and only until slowing
	// down has failed to help maxDoubts times.
	minPattern    = 2
	minCloseRate  = 5
	maxDoubts     = 5
	firstDistrust = 30 * time.Second
	maxDistrust   = 10 * time.Minute
)

// pacer limits the rate of outgoing messages. When the remote broker signals a limit, the pacer
// estimates it as the number of messages that were accepted in the preceding second, and continues
// a little below that. It then speeds up: slowly near a limit that it has met twice, and otherwise
// faster and faster, until it is no longer needed.
type pacer struct {
	fixed float64 // Config.MaxPublishRate

	rate      float64 // messages per second; 0 means no limit
	limit     float64 // the last estimate
	confirmed bool    // the last two estimates were similar
	next      time.Time
	since     float64 // the messages that were accepted since the last estimate

	slots [slotCount]struct {
		number int64
		count  int
	}

	carried, carriedBefore float64 // the messages accepted on this connection and the last
	pattern                int
	doubts                 int
	distrust               time.Duration
	distrustUntil          time.Time
}

func (p *pacer) currentRate() float64 {
	if p.fixed > 0 {
		return p.fixed
	}
	return p.rate
}

// take reports whether a message may be sent now, and otherwise when.
func (p *pacer) take(now time.Time) (at time.Time, ok bool) {
	rate := p.currentRate()
	if rate == 0 {
		return now, true
	}
	if now.Before(p.next) {
		return p.next, false
	}
	if now.Sub(p.next) > 2*maxBurst { // after a pause, as opposed to a late timer
		p.next = now
	}
	p.next = latest(p.next, now.Add(-maxBurst)).Add(time.Duration(float64(time.Second) / rate))
	return now, true
}

func slotOf(t time.Time) int64 { return t.UnixNano() / int64(slotTime) }

func (p *pacer) accepted(sent time.Time) {
	n := slotOf(sent)
	s := &p.slots[uint64(n)%slotCount]
	if s.number != n {
		s.number, s.count = n, 0
	}
	s.count++
	p.since++
	p.carried++
}

// estimate returns how many of the messages of the second up to t were accepted.
func (p *pacer) estimate(t time.Time) (count float64) {
	for n, last := slotOf(t.Add(-time.Second))+1, slotOf(t); n <= last; n++ {
		if s := &p.slots[uint64(n)%slotCount]; s.number == n {
			count += float64(s.count)
		}
	}
	return count
}

// limited notes that the remote broker refused or ignored a message that was sent at the given
// time. If it accepts nothing at all, its limit says nothing about the rate.
func (p *pacer) limited(sent time.Time) {
	estimate := p.estimate(sent)
	if p.since == 0 || estimate == 0 {
		return
	}
	if p.rate > 0 && p.rate < 0.95*p.limit { // the estimate included a burst
		estimate = min(estimate, 0.9*p.rate)
	}
	p.confirmed = p.rate > 0 && math.Abs(estimate-p.limit) <= 0.15*p.limit
	p.limit, p.rate, p.since = estimate, max(headroom*estimate, 1), 0
}

// closed is like limited, for a connection that ended without a reason.
func (p *pacer) closed(sent, now time.Time) {
	// A limit for the client lets hardly anything through on the next connection. A limit for the
	// connection lets the same number through each time.
	estimate := p.estimate(sent)
	p.pattern++
	if p.carried > 0.25*estimate && math.Abs(p.carried-p.carriedBefore) > 0.05*p.carried {
		p.pattern = 0
	}
	p.carried, p.carriedBefore = 0, p.carried
	if (p.rate == 0 && p.pattern < minPattern) || p.since == 0 || now.Before(p.distrustUntil) || estimate < minCloseRate {
		return
	}
	switch lasted := p.since / p.limit; { // in seconds at the estimated limit
	case p.rate == 0 || lasted >= 3:
		p.doubts = 0
	case lasted >= 0.3: // otherwise the estimate was just too high
		p.doubts++
	}
	if p.doubts < maxDoubts {
		p.limited(sent)
		return
	}
	p.distrust = min(max(2*p.distrust, firstDistrust), maxDistrust)
	p.distrustUntil = now.Add(p.distrust)
	p.lift()
}

func (p *pacer) lift() { p.rate, p.doubts = 0, 0 }

// tick raises the rate. It is called once per second.
func (p *pacer) tick() {
	const forgetAt = 16 // times the limit
	switch ratio := p.rate / p.limit; {
	case p.rate == 0:
	case ratio > forgetAt:
		p.lift()
	case p.confirmed && ratio < 1.05:
		p.rate += p.limit / 100
	default:
		p.rate *= min(max(ratio, 1.1), 2)
	}
}
