package notes

import (
	"context"
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

const (
	// maxReadAhead is the number of pulls in flight during a long read. A broker returns 32
	// messages per pull, and users that were created one by one have a message each.
	maxReadAhead = 8
	// cautiousReadAhead applies until the length of a response has been guessed correctly.
	cautiousReadAhead = 2

	// verifyInterval is how often an idle queue is checked for having been replaced. A proxy hides
	// the restart of a broker, and the new queue may happen to be as long as the old one.
	verifyInterval = 10 * time.Second
)

// reader passes the notes of one queue to the handlers of its topic.
type reader struct {
	topic *Topic
	q     *cluster.Queue
	position
	verifiedAt time.Time // when the position was last found to be valid
}

// position is how far a reader has read.
type position struct {
	next int64
	last messageID // of the message before next; zero if the broker did not have it
	conn uint64    // the connection generation of the last response; 0 before the first
}

// messageID tells apart the messages that have had the same offset. It includes the store time,
// because the messages of other programs may lack a key.
type messageID struct {
	key      string
	storedAt int64
}

func idOf(m *message.Message) messageID {
	key, _ := message.Property(m.Properties, codec.PropUniqKey)
	return messageID{string(key), m.StoreTimestamp}
}

// Reread passes all notes in q to the handlers, on the caller's goroutine. Unlike Follower.CatchUp,
// it does not wait for the follower, so code that Options.AfterRead may be waiting for can use it.
func (t *Topic) Reread(ctx context.Context, q *cluster.Queue) error {
	r := reader{topic: t, q: q}
	return r.readUnlessEmpty(ctx)
}

// readUnlessEmpty is like readToEnd, but also succeeds on a broker that has lost both the topic and
// its messages, where a pull would fail.
func (r *reader) readUnlessEmpty(ctx context.Context) error {
	addr, err := r.q.MasterAddr()
	if err != nil {
		return err
	}
	end, err := r.topic.cluster.Client.MaxOffset(ctx, addr, r.q.Name.Topic, r.q.Name.ID)
	if err != nil || end == 0 {
		return err
	}
	return r.readToEnd(ctx)
}

// readToEnd reads at least up to the offset at which the queue ended when it was called.
func (r *reader) readToEnd(ctx context.Context) error {
	if r.topic.opts.SkipHistory && r.wasInterrupted() {
		return r.skipToEnd(ctx)
	}

	res, err := r.pull(ctx, r.next, cluster.MaxPullMessages)
	if err != nil {
		return err
	}
	return r.resume(ctx, res)
}

// resume takes the response to a pull at r.next, and reads up to the end that it reports. It starts
// over if the queue was truncated or replaced.
func (r *reader) resume(ctx context.Context, res remoting.PullResult) error {
	if r.topic.opts.SkipHistory {
		return r.resumeOrSkip(ctx, res)
	}

	intact, err := r.verify(ctx, &res)
	if err != nil {
		return err
	}
	if intact {
		r.conn = res.Generation
		return r.applyToEnd(ctx, res)
	}

	r.position = position{}
	for _, lost := range r.topic.onLost {
		lost(r.q)
	}
	return r.readToEnd(ctx)
}

// verify reports whether the queue still holds what has been read, given the response to a pull at
// r.next. If in doubt, it asks the broker for the last message that was read.
func (r *reader) verify(ctx context.Context, res *remoting.PullResult) (intact bool, err error) {
	reconnected := r.conn != 0 && r.conn != res.Generation
	idle := !reconnected && res.MaxOffset == r.next
	switch {
	case res.MaxOffset < r.next, reconnected && r.topic.opts.TrustWrites:
		return false, nil
	case r.next == 0, idle && time.Since(r.verifiedAt) < verifyInterval:
		return true, nil
	}

	previous, err := r.pull(ctx, r.next-1, 1)
	if err != nil && r.topic.opts.TrustWrites && !cluster.IsUnreachable(err) {
		return true, nil // An old message that the broker cannot serve must not hold up new notes.
	}
	if err != nil {
		return false, err
	}
	r.verifiedAt = time.Now()
	m, _, _ := message.Decode(previous.Body) // A malformed message yields the same ID each time.
	return idOf(&m) == r.last, nil
}

// applyToEnd applies the response to a pull at r.next, and then the rest of the queue.
func (r *reader) applyToEnd(ctx context.Context, res remoting.PullResult) error {
	c := r.topic.cluster
	ahead := map[int64]<-chan cluster.PullResponse{}
	for end := res.MaxOffset; r.next < end; {
		from := r.next
		err := r.apply(&res)
		if err != nil || r.next >= end {
			return err
		}

		// Guess that the next responses are as long as this one.
		depth := int64(maxReadAhead)
		if ahead[r.next] == nil {
			clear(ahead)
			depth = cautiousReadAhead
		}
		step := r.next - from
		for at := r.next; at < min(end, r.next+depth*step) && len(ahead) < maxReadAhead; at += step {
			if ahead[at] == nil {
				ahead[at] = c.StartPull(r.q, at, cluster.MaxPullMessages)
			}
		}

		res, err = c.AwaitPull(ctx, r.q, ahead[r.next])
		if err != nil {
			return err
		}
		delete(ahead, r.next)
	}
	return nil
}

// apply handles the notes in the response to a pull at r.next, and advances r.next.
func (r *reader) apply(res *remoting.PullResult) error {
	_, next := res.Outcome(r.next)
	if next <= r.next || res.Generation != r.conn {
		return r.topic.cluster.ReadError(r.q, errors.New("the broker has restarted or lost messages during the read"))
	}

	var m message.Message
	for body := res.Body; len(body) > 0; {
		var err error
		m, body, err = message.Decode(body)
		if err != nil || !r.handle(&m) {
			r.topic.opts.Skipped.Add(1)
		}
	}
	r.next, r.last = next, idOf(&m)
	return nil
}

// handle passes a message to the handler of its tag, and reports whether it is a valid note.
func (r *reader) handle(m *message.Message) bool {
	tag, _ := message.Property(m.Properties, "TAGS")
	handler := r.topic.handlers[string(tag)]
	if handler == nil || (!r.topic.opts.AcceptDamaged && m.CheckCRC() != nil) {
		return false
	}
	return handler(Note{Queue: r.q, Body: m.Body, StoredAt: m.StoreTimestamp, Generation: r.conn})
}

func (r *reader) pull(ctx context.Context, offset int64, limit int32) (remoting.PullResult, error) {
	c := r.topic.cluster
	return c.AwaitPull(ctx, r.q, c.StartPull(r.q, offset, limit))
}
