package queuelog

import (
	"context"
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// pullAhead is how many pulls a reader has under way while it is behind.
const pullAhead = 4

// awaitPull waits as cluster.AwaitPoll does. The answer comes from the log that the offsets of q are about.
func (l *Logs) awaitPull(ctx context.Context, q *Log, answer <-chan cluster.PullAnswer, overdue <-chan struct{}) (remoting.PullResult, error) {
	res, err := l.cluster.AwaitPoll(ctx, q.Queue, answer, overdue)
	if err == nil {
		err = l.checkGeneration(ctx, q, res.Generation)
	}
	return res, err
}

// PullOnce pulls at most so many messages at RocketMQ's offset of q. The answer comes from the log that the offsets of q are about.
func (l *Logs) PullOnce(ctx context.Context, q *Log, offset int64, most int32) (remoting.PullResult, error) {
	return l.awaitPull(ctx, q, l.cluster.StartPull(q.Queue, offset, most, 0), nil)
}

// Puller reads a queue onwards. While it is behind, it has several pulls under way, because a broker answers each with
// few messages. One goroutine uses it.
type Puller struct {
	L      *Logs
	Q      *Log
	Next   int64 // RocketMQ's offset behind the messages that were returned
	Epoch  int64 // of the queue when Next was set, see Offsets.Epoch
	Limit  int64 // RocketMQ's offset from which on it pulls nothing; 0: none
	Oldest int64 // RocketMQ's offset of the queue's first message, as of the last answer
	flying []flight
	Share  bool        // pulls are shared with other readers, see ranges
	shared *sharedPull // whose answer Pull has returned last; nil: of no other reader's
	step   int64       // messages in a full answer, as far as is known
	single int         // pulls to come one by one, because it guessed wrong where the next answer begins

	// Overdue tells that the queue has a message which the long poll has not brought; nil: nobody tells. A broker misses a message that comes
	// while it puts the poll aside, and looks again only with the next message or after up to 5 s (PullRequestHoldService).
	Overdue <-chan struct{}
}

type flight struct {
	offset int64
	answer <-chan cluster.PullAnswer
	shared *sharedPull // nil: it is not shared
}

// NewPuller returns a Puller that begins at RocketMQ's offset next.
func (l *Logs) NewPuller(q *Log, next int64) Puller {
	return Puller{L: l, Q: q, Next: next, Epoch: q.Offsets.Epoch()}
}

// Pull returns the messages at p.Next. The broker may wait for some for as long as hold. Then the caller calls Advance.
// The error is ErrMoved if the queue was truncated meanwhile.
func (p *Puller) Pull(ctx context.Context, hold time.Duration) (remoting.PullResult, error) {
	var overdue <-chan struct{}
	if len(p.flying) == 0 {
		p.startPull(p.Next, hold)
		overdue = p.Overdue
	}
	f := p.flying[0]
	p.flying, p.shared = p.flying[1:], f.shared
	res, err := p.L.awaitPull(ctx, p.Q, f.answer, overdue)
	if errors.Is(err, cluster.ErrOverdue) {
		res, err = p.L.PullOnce(ctx, p.Q, p.Next, cluster.PullMost)
	}
	if err == nil && p.Epoch != p.Q.Offsets.Epoch() {
		err = ErrMoved
	}
	if err != nil {
		p.flying = nil
	} else {
		p.Oldest = res.MinOffset
	}
	return res, err
}

// Start sends the first pull, so that several Pullers can wait at the same time.
func (p *Puller) Start() {
	if len(p.flying) == 0 && p.Next < p.Limit {
		p.startPull(p.Next, 0)
	}
}

// ErrBeyondEnd says that a Puller's offset is above the end of its queue.
var ErrBeyondEnd = errors.New("the offset is beyond the end of the queue")

// Each calls visit for the messages from p.Next to p.Limit or the end of the queue, until visit
// wants no more. It leaves p.Next after the last message that visit took without an error, and
// returns how many offsets had expired. The messages are not the caller's to change.
func (p *Puller) Each(ctx context.Context, d *codec.Decoder, visit func(*Message) (more bool, err error)) (missed int64, err error) {
	for more := true; more && p.Next < p.Limit; {
		res, err := p.Pull(ctx, 0)
		if err != nil {
			return missed, err
		}
		switch outcome, next := res.Outcome(p.Next); outcome {
		case remoting.Truncated:
			return missed, ErrBeyondEnd
		case remoting.Caught, remoting.Unclear:
			return missed, nil
		case remoting.Missing:
			missed += min(next, p.Limit) - p.Next
			p.Jump(min(next, p.Limit))
		default:
			if more, err = p.visitAnswer(&res, d, visit); err != nil {
				return missed, err
			}
		}
	}
	return missed, nil
}

func (p *Puller) visitAnswer(res *remoting.PullResult, d *codec.Decoder, visit func(*Message) (bool, error)) (more bool, err error) {
	messages, damaged := p.decode(res, d)
	next := p.Next
	for i := range messages {
		m := &messages[i]
		if m.Offset < next {
			continue
		}
		if m.Offset >= p.Limit {
			p.Jump(p.Limit)
			return false, nil
		}
		if more, err = visit(m); err == nil {
			next = m.Offset + 1
		}
		if !more || err != nil {
			p.Jump(next)
			return false, err
		}
	}
	if damaged != nil {
		p.Jump(next)
		return false, damaged
	}
	if next > p.Next {
		res.NextOffset = next
	}
	res.NextOffset = min(res.NextOffset, p.Limit)
	more = res.NextOffset > p.Next
	p.Advance(res, int64(len(messages)))
	return more, nil
}

func (p *Puller) startPull(offset int64, hold time.Duration) {
	if p.Share {
		shared, answer := p.L.ranges.ask(p.L, p.Q, offset, p.most(offset))
		p.flying = append(p.flying, flight{offset, answer, shared})
		return
	}
	p.flying = append(p.flying, flight{offset: offset, answer: p.L.cluster.StartPull(p.Q.Queue, offset, int32(p.most(offset)), hold)})
}

// decode returns the messages of the answer that Pull has returned last.
func (p *Puller) decode(res *remoting.PullResult, d *codec.Decoder) ([]Message, error) {
	if p.shared == nil {
		return decodeAll(res.Body, d)
	}
	return p.L.ranges.read(p.shared, res.Body, d)
}

// most returns how many messages a pull at an offset asks for.
func (p *Puller) most(offset int64) int64 {
	most := int64(cluster.PullMost)
	if p.Share {
		most = rangeBlock - offset%rangeBlock
	}
	if p.Limit > offset {
		most = min(most, p.Limit-offset)
	}
	return most
}

// after returns where a full answer to a pull at an offset ends.
func (p *Puller) after(offset int64) int64 { return offset + min(p.step, p.most(offset)) }

// Advance goes on behind res, in which n messages were found. If there are more, it pulls ahead.
func (p *Puller) Advance(res *remoting.PullResult, n int64) {
	if p.shared == nil || n < p.shared.most { // else n says nothing about the broker's limit
		p.step = n
	}
	p.Next = res.NextOffset
	if len(p.flying) > 0 && p.flying[0].offset != p.Next {
		p.flying = nil
		p.single = 16
	}
	if p.single > 0 {
		p.single--
		return
	}
	at := p.Next
	if k := len(p.flying); k > 0 {
		at = p.after(p.flying[k-1].offset)
	}
	for n > 0 && p.step > 0 && len(p.flying) < pullAhead && at < res.MaxOffset && (p.Limit == 0 || at < p.Limit) {
		p.startPull(at, 0)
		at = p.after(at)
	}
}

// Jump goes on at another offset.
func (p *Puller) Jump(offset int64) {
	p.Next, p.flying = offset, nil
}
