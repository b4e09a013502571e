package logical

import (
	"context"
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// pullAhead is the number of pulls that a reader keeps in flight while it is behind.
const pullAhead = 4

// awaitPull waits like cluster.AwaitPoll, and then verifies that q's offset mapping is valid for
// the response.
func (l *Logs) awaitPull(
	ctx context.Context, q *Log, response <-chan cluster.PullResponse, overdue <-chan struct{},
) (remoting.PullResult, error) {
	res, err := l.cluster.AwaitPoll(ctx, q.Queue, response, overdue)
	if err == nil {
		err = l.checkGeneration(ctx, q, res.Generation)
	}
	return res, err
}

// PullOnce pulls a limited number of messages at a broker offset of q. It verifies that q's offset
// mapping is valid for the response.
func (l *Logs) PullOnce(ctx context.Context, q *Log, offset int64, limit int32) (remoting.PullResult, error) {
	return l.awaitPull(ctx, q, l.cluster.StartPull(q.Queue, offset, limit), nil)
}

// Puller reads a queue sequentially. While it is behind, it keeps several pulls in flight, because
// a broker returns only a few messages per pull. It is not safe for concurrent use.
type Puller struct {
	L        *Logs
	Q        *Log
	Next     int64 // broker offset of the next message to return
	Epoch    int64 // truncation epoch of the queue when Next was set; see Offsets.Epoch
	Limit    int64 // broker offset at which to stop; 0 means no limit
	Oldest   int64 // broker offset of the queue's first message, as of the last response
	inFlight []pendingPull
	Share    bool // whether to share pulls with other readers; see pullCache
	// The shared pull whose response Pull returned last; nil if it was not shared.
	shared      *sharedPull
	step        int64 // estimated number of messages in a full response
	serialPulls int   // remaining pulls without read-ahead, after a mispredicted offset

	// Overdue, if not nil, signals that the queue has a message that the long poll has not
	// returned. It ends a wait that the poll's own check has not prevented, for example because
	// that check failed.
	Overdue <-chan struct{}
}

type pendingPull struct {
	offset   int64
	response <-chan cluster.PullResponse
	shared   *sharedPull // nil if the pull is not shared
	reserved int64       // bytes taken from the budget for read-ahead
}

// NewPuller returns a Puller that starts at the broker offset next.
func (l *Logs) NewPuller(q *Log, next int64) Puller {
	return Puller{L: l, Q: q, Next: next, Epoch: q.Offsets.Epoch()}
}

// Pull returns the messages at p.Next. After processing them, the caller must call Advance. Pull
// returns ErrOffsetsChanged if the queue was truncated in the meantime.
func (p *Puller) Pull(ctx context.Context) (remoting.PullResult, error) {
	if len(p.inFlight) == 0 {
		p.startPull(p.Next)
	}
	return p.awaitFirst(ctx, nil)
}

// Poll is like Pull, but waits for a message at the end of the queue. It ignores Limit and Share.
// For isUrgent, see cluster.Cluster.StartPoll.
func (p *Puller) Poll(ctx context.Context, isUrgent func() bool) (remoting.PullResult, error) {
	if len(p.inFlight) > 0 {
		return p.Pull(ctx)
	}
	response := p.L.cluster.StartPoll(ctx, p.Q.Queue, p.Next, isUrgent)
	p.inFlight = append(p.inFlight, pendingPull{offset: p.Next, response: response})
	return p.awaitFirst(ctx, p.Overdue)
}

func (p *Puller) awaitFirst(ctx context.Context, overdue <-chan struct{}) (remoting.PullResult, error) {
	f := p.takeFirst()
	p.shared = f.shared
	res, err := p.L.awaitPull(ctx, p.Q, f.response, overdue)
	if errors.Is(err, cluster.ErrOverdue) {
		res, err = p.L.PullOnce(ctx, p.Q, p.Next, cluster.MaxPullMessages)
	}
	if err == nil && p.Epoch != p.Q.Offsets.Epoch() {
		err = ErrOffsetsChanged
	}
	if err != nil {
		p.Discard()
	} else {
		p.Oldest = res.MinOffset
	}
	return res, err
}

// Start sends the first pull, so that several Pullers can wait at the same time.
func (p *Puller) Start() {
	if len(p.inFlight) == 0 && p.Next < p.Limit {
		p.startPull(p.Next)
	}
}

// ErrBeyondEnd means that a Puller's offset is past the end of its queue.
var ErrBeyondEnd = errors.New("the offset is beyond the end of the queue")

// Each calls visit for the messages from p.Next up to p.Limit, which must be set, or up to the end
// of the queue. It stops early if visit returns false. It leaves p.Next after the last message that
// visit accepted without an error, and returns the number of offsets that had expired. The callback
// must not modify the messages.
func (p *Puller) Each(ctx context.Context, d *codec.Decoder, visit func(*Message) (more bool, err error)) (missed int64, err error) {
	defer func() { p.Discard(); p.shared = nil }()
	for more := true; more && p.Next < p.Limit; {
		res, err := p.Pull(ctx)
		if err != nil {
			return missed, err
		}
		switch outcome, next := res.Outcome(p.Next); outcome {
		case remoting.Truncated:
			return missed, ErrBeyondEnd
		case remoting.CaughtUp, remoting.Unclear:
			return missed, nil
		case remoting.Missing:
			missed += min(next, p.Limit) - p.Next
			p.Jump(min(next, p.Limit))
		default:
			more, err = p.visitResponse(&res, d, visit)
			if err != nil {
				return missed, err
			}
		}
	}
	return missed, nil
}

func (p *Puller) visitResponse(res *remoting.PullResult, d *codec.Decoder, visit func(*Message) (bool, error)) (more bool, err error) {
	messages, decodeErr := p.decode(res, d)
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
		more, err = visit(m)
		if err == nil {
			next = m.Offset + 1
		}
		if !more || err != nil {
			p.Jump(next)
			return false, err
		}
	}
	if decodeErr != nil {
		p.Jump(next)
		return false, decodeErr
	}
	if next > p.Next {
		res.NextOffset = next
	}
	res.NextOffset = min(res.NextOffset, p.Limit)
	more = res.NextOffset > p.Next
	p.Advance(res, int64(len(messages)))
	return more, nil
}

func (p *Puller) startPull(offset int64) {
	if p.Share {
		key := blockKey{q: p.Q, epoch: p.Q.Offsets.Epoch(), block: offset / pullBlockSize}
		shared, response := p.L.pulls.start(p.L, key, offset, p.pullSize(offset))
		p.inFlight = append(p.inFlight, pendingPull{offset: offset, response: response, shared: shared})
		return
	}
	p.inFlight = append(p.inFlight, pendingPull{
		offset: offset, response: p.L.cluster.StartPull(p.Q.Queue, offset, int32(p.pullSize(offset))),
	})
}

// decode returns the messages of the response that Pull returned last.
func (p *Puller) decode(res *remoting.PullResult, d *codec.Decoder) ([]Message, error) {
	if p.shared == nil {
		return decodeAll(res.Body, d)
	}
	return p.L.pulls.read(p.shared, res.Body, d)
}

// pullSize returns the number of messages to request in a pull at the given offset.
func (p *Puller) pullSize(offset int64) int64 {
	limit := int64(cluster.MaxPullMessages)
	if p.Share {
		limit = pullBlockSize - offset%pullBlockSize
	}
	if p.Limit > offset {
		limit = min(limit, p.Limit-offset)
	}
	return limit
}

// predictNext returns the offset at which a full response to a pull at the given offset would end.
func (p *Puller) predictNext(offset int64) int64 { return offset + min(p.step, p.pullSize(offset)) }

// Advance moves past res, which contained n messages. If the queue has more messages, it starts
// read-ahead pulls.
func (p *Puller) Advance(res *remoting.PullResult, n int64) {
	// A shared pull that returned as many messages as it requested does not reveal the broker's
	// limit per response.
	if p.shared == nil || n < p.shared.limit {
		p.step = n
	}
	p.Next = res.NextOffset
	if len(p.inFlight) > 0 && p.inFlight[0].offset != p.Next {
		p.Discard()
		p.serialPulls = 16
	}
	if p.serialPulls > 0 {
		p.serialPulls--
		return
	}
	at := p.Next
	if k := len(p.inFlight); k > 0 {
		at = p.predictNext(p.inFlight[k-1].offset)
	}
	for n > 0 && p.step > 0 && len(p.inFlight) < pullAhead && at < res.MaxOffset && (p.Limit == 0 || at < p.Limit) {
		size := int64(len(res.Body))
		if !p.L.reserveAhead(size) {
			return
		}
		p.startPull(at)
		p.inFlight[len(p.inFlight)-1].reserved = size
		at = p.predictNext(at)
	}
}

// Jump continues at a different broker offset and discards the pulls in flight.
func (p *Puller) Jump(offset int64) {
	p.Next = offset
	p.Discard()
}
