package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// ErrEnough is returned by callbacks that need no more messages.
var ErrEnough = errors.New("enough was read")

// AwayPause is how long a broker that does not answer is left alone.
const AwayPause = 250 * time.Millisecond

// PullGroup is the consumer group of all pulls. It is that of the Java proxy, so its access rules hold here too. The
// prefix makes it a system group, which brokers know without its being created.
const PullGroup = "CID_RMQ_SYS_LMQ_PULL"

// Limits of pulls.
const (
	PullMost    = 1024             // messages in one answer; brokers have a limit of their own, 32 by default
	pullBytes   = 1 << 20          // bytes in one answer, which only 5.x obeys
	pullPatient = 5 * time.Second  // for an answer, in addition to the time that the broker may hold it
	PullHold    = 15 * time.Second // of a long poll
	pullExtra   = 15 * time.Second // that the broker may take longer: it looks only every 5 s for polls that are over (PullRequestHoldService)
)

// PullAnswer is the answer to a pull.
type PullAnswer struct {
	remoting.PullResult
	Err error
}

// StartPull asks for the messages of q from RocketMQ's offset on. The channel has room for the answer, whether somebody
// waits for it or not.
func (c *Cluster) StartPull(q *Queue, offset int64, most int32, hold time.Duration) <-chan PullAnswer {
	answer := make(chan PullAnswer, 1)
	c.Pull(q, offset, most, hold, func(res remoting.PullResult, err error) { answer <- PullAnswer{res, err} })
	return answer
}

// Pull is StartPull with a callback, which any goroutine may call. It must not block.
func (c *Cluster) Pull(q *Queue, offset int64, most int32, hold time.Duration, answered func(remoting.PullResult, error)) {
	addr := q.Broker.Addr()
	if addr == "" {
		answered(remoting.PullResult{}, fmt.Errorf("broker %s is in no route", q.Name.Broker))
		return
	}
	r := remoting.PullRequest{
		Group: PullGroup, Topic: q.Name.Topic, QueueID: q.Name.ID, Offset: offset, MaxMsgs: most, MaxBytes: pullBytes, Suspend: hold,
	}
	c.Client.Pull(addr, &r, time.Now().Add(pullLimit(hold)), func(res remoting.PullResult, err error) {
		if err == nil && res.Status == remoting.Found {
			c.noteGap(q, renumber(&res, offset))
		}
		answered(res, err)
	})
}

// pullLimit is how long an answer to a pull may take.
func pullLimit(hold time.Duration) time.Duration {
	if hold == 0 {
		return pullPatient
	}
	return hold + pullExtra
}

// AwaitPull waits for the answer, or for the end of ctx. After a broker's restart, the answer may come from another log
// than answers before.
func (c *Cluster) AwaitPull(ctx context.Context, q *Queue, answer <-chan PullAnswer) (remoting.PullResult, error) {
	return c.AwaitPoll(ctx, q, answer, nil)
}

// ErrOverdue says that a long poll was not answered, though its queue has a message.
var ErrOverdue = errors.New("the answer to a long poll is overdue")

// AwaitPoll is AwaitPull for a long poll. It returns ErrOverdue when it receives from overdue.
func (c *Cluster) AwaitPoll(ctx context.Context, q *Queue, answer <-chan PullAnswer, overdue <-chan struct{}) (remoting.PullResult, error) {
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

// ReadError wraps the error of a question about q. It is always store.ErrAway or store.ErrClosed: whatever a broker
// says, its messages are not gone, and the reader tries again.
func (c *Cluster) ReadError(q *Queue, err error) error {
	if c.Context.Err() != nil {
		return store.ErrClosed
	}
	c.RestoreIfMissing(q, err)
	if IsUnreachable(err) {
		q.Broker.cut.Store(true)
	}
	return fmt.Errorf("%w: topic %s on broker %s: %w", store.ErrAway, q.Name.Topic, q.Name.Broker, err)
}

// EachMessage calls f for each message in the answer to a pull, until f returns an error. An incomplete message ends it
// without an error: the next pull begins there.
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
