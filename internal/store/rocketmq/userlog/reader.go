package userlog

import (
	"context"
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// maxReadAhead is the number of pulls in flight during a long read. A broker returns 32 messages
// per pull, and users that were created one by one have a message each.
const maxReadAhead = 8

// verifyInterval is how often an idle queue is checked for having been replaced. A proxy hides the
// restart of a broker, and the new queue may happen to be as long as the old one.
const verifyInterval = 10 * time.Second

// reader merges the notes of one queue into the list.
type reader struct {
	log  *Log
	q    *cluster.Queue
	next int64
	last string // the ID of the message before next, or "" if none has been read
	conn uint64 // the connection generation of the last response, or 0 after an error

	verified time.Time // when the broker was last asked for the message before next
}

// readToEnd reads at least up to the offset at which the queue ended when it was called.
func (r *reader) readToEnd(ctx context.Context) error {
	res, err := r.resume(ctx)
	ahead := map[int64]<-chan cluster.PullResponse{}
	for end := res.MaxOffset; err == nil && r.next < end; {
		from := r.next
		err = r.apply(&res)
		if err != nil || r.next >= end {
			break
		}
		// Guess that the next responses are as long as this one. Be cautious after a wrong guess.
		depth := int64(maxReadAhead)
		if ahead[r.next] == nil {
			clear(ahead)
			depth = 2
		}
		for at, step := r.next, r.next-from; at < min(end, r.next+depth*step) && len(ahead) < maxReadAhead; at += step {
			if ahead[at] == nil {
				ahead[at] = r.log.Cluster.StartPull(r.q, at, cluster.MaxPullMessages, 0)
			}
		}
		res, err = r.log.Cluster.AwaitPull(ctx, r.q, ahead[r.next])
		delete(ahead, r.next)
	}
	if err != nil {
		r.conn = 0
		r.log.Cluster.RestoreIfMissing(r.q, err)
	}
	return err
}

// resume pulls the next messages. It starts over if the broker no longer has the last message that
// was read, because the queue was then truncated or replaced. Renewal restores what it has lost.
func (r *reader) resume(ctx context.Context) (remoting.PullResult, error) {
	res, err := r.pull(ctx, r.next, cluster.MaxPullMessages)
	if err != nil {
		return res, err
	}
	unchanged := res.Generation == r.conn && res.MaxOffset == r.next && time.Since(r.verified) < verifyInterval
	r.conn = res.Generation
	if unchanged || r.next == 0 {
		return res, nil
	}
	r.verified = time.Now()
	previous, err := r.pull(ctx, r.next-1, 1)
	if err != nil {
		return res, err
	}
	if m, _, err := message.Decode(previous.Body); err == nil && idOf(&m) == r.last {
		return res, nil
	}
	r.next, r.last = 0, ""
	r.log.List.Lost(r.q.Broker.Name)
	return r.pull(ctx, 0, cluster.MaxPullMessages)
}

func (r *reader) pull(ctx context.Context, offset int64, limit int32) (remoting.PullResult, error) {
	return r.log.Cluster.AwaitPull(ctx, r.q, r.log.Cluster.StartPull(r.q, offset, limit, 0))
}

// apply merges the response to a pull at r.next, and advances r.next.
func (r *reader) apply(res *remoting.PullResult) error {
	_, next := res.Outcome(r.next)
	if next <= r.next || res.Generation != r.conn {
		return r.log.Cluster.ReadError(r.q, errors.New("the broker has restarted or lost messages during the read"))
	}
	for body := res.Body; len(body) > 0; {
		m, rest, err := message.Decode(body)
		body = rest
		if len(body) == 0 {
			r.last = idOf(&m)
		}
		tags, _ := message.Property(m.Properties, "TAGS")
		if err != nil || string(tags) != tag || !r.log.List.Merge(r.q.Broker.Name, m.Body, m.StoreTimestamp) {
			r.log.Skipped.Add(1)
		}
	}
	r.next = next
	return nil
}

func idOf(m *message.Message) string {
	id, _ := message.Property(m.Properties, "UNIQ_KEY")
	return string(id)
}
