package consumer

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// This file decides how a pump goes on after a call has failed.

const (
	minRetry, maxRetry = 250 * time.Millisecond, 30 * time.Second
	// maxRejections is the number of consecutive rejected messages after which the cause is more
	// likely the receiver, such as a wrong secret.
	maxRejections = 10
	// maxBatchBytes limits the size of a batch, unless it has only one message.
	maxBatchBytes = 512 << 10
)

func nextBackoff(d time.Duration) time.Duration { return min(max(2*d, minRetry), maxRetry) }

// batchLimit remembers the size of a batch that the receiver accepts. It grows again slowly,
// because the receiver's limit may be raised.
type batchLimit struct{ bytes, successes int }

func (b *batchLimit) noteTooLarge(bytes int) { *b = batchLimit{bytes: min(b.bytes, bytes/2)} }

func (b *batchLimit) noteSuccess() {
	const successesToGrow = 100
	b.successes++
	if b.successes == successesToGrow {
		*b = batchLimit{bytes: min(b.bytes+b.bytes/2, maxBatchBytes)}
	}
}

// rejections limits the rate at which rejected messages are dropped while nothing succeeds.
type rejections struct {
	count    int
	interval time.Duration
	nextDrop time.Time
}

func (r *rejections) isSuspicious() bool { return r.count >= maxRejections }

// take reports whether a rejected message may be dropped now.
func (r *rejections) take(now time.Time) bool {
	if now.Before(r.nextDrop) {
		return false
	}
	r.count++
	if r.isSuspicious() {
		r.interval = nextBackoff(r.interval)
		r.nextDrop = now.Add(r.interval)
	}
	return true
}

func (p *pump) noteSuccess() {
	p.delivered, p.succeededAt = true, time.Now()
	p.limit.noteSuccess()
	if p.rejections.isSuspicious() {
		p.Update(func(c *Condition) { c.rejections = 0 })
		for i := range p.lanes {
			p.lanes[i].retryAt = time.Time{}
		}
	}
	p.rejections = rejections{}
}

func (p *pump) handleFailure(l *lane) {
	f, first, now := &Failure{Err: l.result}, l.queue[0], time.Now()
	responded := errors.As(l.result, &f)
	switch {
	case f.Rejected && l.batch > 1: // find the message that the receiver objects to
		l.batch /= 2
		if f.TooLarge {
			p.limit.noteTooLarge(l.bytes)
		}
	case f.Rejected && p.DropRejected && p.rejections.take(now):
		p.CountDrop(&first.Record, DropRefused)
		p.LogDrop("out", first.Topic, f.Error())
		p.completeBatch(l)
		if p.rejections.isSuspicious() {
			p.reportDown(f)
			p.Update(func(c *Condition) { c.rejections = p.rejections.count })
		}
	default:
		format := "%w (%s)"
		if responded {
			format = "%w to %s"
		}
		p.resumeAt = now.Add(max(f.RetryAfter, p.resumeAt.Sub(now)))
		p.retryLater(l, fmt.Errorf(format, f.Err, describeBatch(l.queue[:l.batch])), f.Response)
	}
	p.repay(l)
}

func (p *pump) retryLater(l *lane, err error, response string) {
	l.backoff, l.err, l.response = nextBackoff(l.backoff), Shorten(err.Error()), response
	l.retryAt = time.Now().Add(l.backoff/2 + rand.N(l.backoff/2))
	p.reportFailures()
	p.reportDown(err)
}

func (p *pump) reportDown(err error) {
	p.state, p.delivered = Disconnected, false
	p.SetState(Disconnected, p.about.Address, err)
}

// repay gives back the memory of a lane's large messages, which other consumers may be waiting for.
func (p *pump) repay(l *lane) {
	l.queue = slices.DeleteFunc(l.queue, func(m *Message) bool {
		if m.IsBorrowed() && m.PacketID != 0 {
			p.Session.Unload(&m.Delivery)
		} else if m.IsBorrowed() && l.backoff != 0 {
			p.drop(m, DropOffline)
			return true
		}
		return false
	})
}
