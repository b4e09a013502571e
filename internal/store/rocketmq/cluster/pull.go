package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// ErrStop is returned by a callback to stop an iteration over messages early.
var ErrStop = errors.New("iteration stopped")

// RetryDelay is how long to wait before retrying a broker that does not respond. Clients
// notice this delay after an outage, but a refused connection must not be retried in a tight loop.
const RetryDelay = 250 * time.Millisecond

// PullGroup is the default consumer group. The Java proxy uses the same group, so existing ACL
// rules also apply to rocketmqtt. The prefix marks it as a system group, which does not have to be
// created on the brokers.
const PullGroup = "CID_RMQ_SYS_LMQ_PULL"

// Group returns the consumer group of all pulls.
func (c *Cluster) Group() string { return cmp.Or(c.opts.Group, PullGroup) }

// Limits for pull requests.
const (
	// MaxPullMessages is the number of messages per response. Brokers apply their own limit, 32 by
	// default, so this one is high enough to let an operator raise theirs.
	MaxPullMessages = 1024
	// maxPullBytes limits the size of a response, and thus the memory of each pull in flight. Only
	// 5.x brokers honor this limit.
	maxPullBytes = 1 << 20
	// pullTimeout is the timeout of a pull that is not a long poll. It allows for a read from the
	// broker's disk, while a client may be waiting.
	pullTimeout = 5 * time.Second
	// LongPollTimeout is how long a broker may hold a long poll. Each idle queue costs one request
	// per timeout, but a longer one would delay the replacement of a poll that was lost.
	LongPollTimeout = 15 * time.Second
	// Extra time for a long poll, because the broker checks for expired polls only every 5 s
	// (PullRequestHoldService).
	longPollSlack = 15 * time.Second
	// How long a connection with long polls may be silent. Behind a load balancer, it can hang
	// while the connection for writes works.
	maxPollSilence = 6 * time.Second
)

// PullResponse is the result of a pull, or its error.
type PullResponse struct {
	remoting.PullResult
	Err error
}

// StartPull requests a limited number of messages from q, starting at a broker offset. The returned
// channel is buffered, so the caller may abandon it.
func (c *Cluster) StartPull(q *Queue, offset int64, limit int32) <-chan PullResponse {
	answer := make(chan PullResponse, 1)
	c.Pull(q, offset, limit, 0, func(res remoting.PullResult, err error) { answer <- PullResponse{res, err} })
	return answer
}

// Pull is like StartPull, but passes the result to a callback, which may run on any goroutine and
// must not block. hold is how long the broker may wait for a message.
func (c *Cluster) Pull(q *Queue, offset int64, limit int32, hold time.Duration, answered func(remoting.PullResult, error)) {
	addr, err := q.Broker.LiveAddr()
	if err != nil {
		answered(remoting.PullResult{}, err)
		return
	}

	r := remoting.PullRequest{
		Group: c.Group(), Topic: q.Name.Topic, QueueID: q.Name.ID, Offset: offset, MaxMsgs: limit, MaxBytes: maxPullBytes, Suspend: hold,
	}
	if hold > 0 {
		r.Keepalive = remoting.Keepalive{Topic: c.opts.ProbeTopic, Silence: maxPollSilence}
	}

	c.Client.Pull(addr, &r, time.Now().Add(pullTimeoutFor(hold)), func(res remoting.PullResult, err error) {
		switch {
		case err != nil:
		case res.Status == remoting.Found:
			c.noteGap(q, renumber(&res, offset))
		case hold == 0: // A long poll is simply repeated.
			err = checkReadable(addr, offset, &res)
		}
		if !c.isOptional(q.Name.Topic) {
			q.Broker.noteResult(reads, err)
		}
		answered(res, err)
	})
}

// checkReadable returns an error if the broker has a message at offset but did not return it, as
// happens when its tiered storage fails. A reader could mistake that response for the end of the
// queue. The error wraps a ResponseError, because the broker itself is reachable.
func checkReadable(addr string, offset int64, res *remoting.PullResult) error {
	if outcome, _ := res.Outcome(offset); outcome != remoting.Unclear || offset >= res.MaxOffset {
		return nil
	}
	return fmt.Errorf("offset %d cannot be read now; check the broker's disk and its tiered storage: %w", offset,
		&remoting.ResponseError{Code: int32(res.Status), Remark: res.Remark, Addr: addr})
}

// pullTimeoutFor returns the timeout of a pull that the broker may hold for the given time.
func pullTimeoutFor(hold time.Duration) time.Duration {
	if hold == 0 {
		return pullTimeout
	}
	return hold + longPollSlack
}

// AwaitPull waits for the response to a pull, or until ctx is done. If the broker has restarted,
// its log may have been truncated or replaced since earlier responses.
func (c *Cluster) AwaitPull(ctx context.Context, q *Queue, answer <-chan PullResponse) (remoting.PullResult, error) {
	return c.AwaitPoll(ctx, q, answer, nil)
}

// ErrOverdue means that a long poll got no response although its queue has a new message.
var ErrOverdue = errors.New("the long poll response is overdue")

// AwaitPoll is like AwaitPull, but for a long poll. It returns ErrOverdue if the overdue channel is
// signaled first.
func (c *Cluster) AwaitPoll(
	ctx context.Context, q *Queue, answer <-chan PullResponse, overdue <-chan struct{},
) (remoting.PullResult, error) {
	select {
	case a := <-answer:
		if a.Err != nil {
			return a.PullResult, c.ReadError(q, a.Err)
		}
		return a.PullResult, nil
	case <-overdue:
		return remoting.PullResult{}, ErrOverdue
	case <-ctx.Done():
		return remoting.PullResult{}, c.ReadError(q, ctx.Err())
	}
}

// ReadError wraps the error of a request about q. The result always says that the store is either
// temporarily unavailable or closed. Readers should retry after any broker error, because none of
// them proves that the messages are gone.
func (c *Cluster) ReadError(q *Queue, err error) error {
	if c.Context.Err() != nil {
		return store.ErrClosed
	}
	c.RestoreIfMissing(q, err)
	if !c.isOptional(q.Name.Topic) {
		q.Broker.NoteFailure(err)
	}
	return q.unavailable(err)
}

// EachMessage calls f for each message in a pull response until f returns an error. An incomplete
// message ends the iteration without an error, because the next pull starts at that message.
func EachMessage(body []byte, f func(m *message.Message) error) error {
	for len(body) > 0 {
		m, rest, err := message.Decode(body)
		switch {
		case errors.Is(err, message.ErrTruncated):
			return nil
		case err != nil:
			return err
		}
		if err := f(&m); err != nil {
			return err
		}
		body = rest
	}
	return nil
}
