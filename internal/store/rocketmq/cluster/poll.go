package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// A broker that finds a queue empty suspends the long poll without looking again. A message that
// arrives between those two steps therefore wakes nobody, and waits for the next message or for the
// broker's sweep, which runs every 5 s (PullRequestHoldService). That race is over once the poll is
// suspended, so a single check finds such a message.
//
// A suspended poll can still miss a message. The sweep takes the polls out of their list, compares
// them with the end of the queue, and puts them back. A message that arrives between the last two
// steps also waits for the next message or sweep. That window is tiny, and covering it would take
// repeated checks of every idle queue, so a node accepts the delay.

// PollCheckDelay is how long a long poll may go unanswered before the end of its queue is checked.
// A busy queue answers sooner, and so costs no checks.
const PollCheckDelay = 100 * time.Millisecond

// poll is a long poll in flight.
type poll struct {
	c      *Cluster
	q      *Queue
	offset int64

	answered atomic.Bool
	response chan PullResponse
}

// StartPoll is like StartPull, but lets the broker wait for a message for up to LongPollTimeout.
//
// If isUrgent is not nil, it decides whether to check for a missed message. It is called on
// another goroutine.
func (c *Cluster) StartPoll(ctx context.Context, q *Queue, offset int64, isUrgent func() bool) <-chan PullResponse {
	p := &poll{c: c, q: q, offset: offset, response: make(chan PullResponse, 1)}
	timer := time.AfterFunc(PollCheckDelay, func() {
		if ctx.Err() == nil && (isUrgent == nil || isUrgent()) {
			p.check(ctx)
		}
	})
	c.Pull(q, offset, MaxPullMessages, LongPollTimeout, func(res remoting.PullResult, err error) {
		timer.Stop()
		p.answer(res, err)
	})
	return p.response
}

// answer passes on the first response, which is either the poll's own or its replacement's.
func (p *poll) answer(res remoting.PullResult, err error) {
	if !p.answered.Swap(true) {
		p.response <- PullResponse{res, err}
	}
}

// check fetches a message that the poll has missed. It ignores errors, because the poll is still in
// flight, and reports a broker that has failed.
func (p *poll) check(ctx context.Context) {
	// Behind RocketMQ's proxy, checking with a pull would take another connection for each queue.
	if p.c.EndOrZero(ctx, p.q) <= p.offset || p.answered.Load() {
		return
	}

	// The poll may just have a large response on a slow link, which must not be sent twice.
	p.c.Pull(p.q, p.offset, 1, 0, func(res remoting.PullResult, err error) {
		if err == nil && res.Status == remoting.Found {
			p.answer(res, nil)
		}
	})
}

// EndOrZero returns the broker offset of the end of q. It returns 0 if the broker does not respond,
// so that no reader waits for messages that would not arrive either.
func (c *Cluster) EndOrZero(ctx context.Context, q *Queue) int64 {
	addr, err := q.Broker.LiveAddr()
	if err != nil {
		return 0
	}
	end, err := c.Client.MaxOffset(ctx, addr, q.Name.Topic, q.Name.ID)
	if err != nil {
		q.Broker.NoteFailure(err)
		return 0
	}
	return end
}
