package notes

import (
	"context"
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// This file has the rules of a reader with Options.SkipHistory.

// maxResponseGap is the longest time between two responses to a follower that keeps up. A broker
// answers an idle long poll up to 5 s after its timeout.
const maxResponseGap = cluster.LongPollTimeout + 7*time.Second

// wasInterrupted reports whether old notes may have piled up after r.next, because the reader is
// new, has failed, is too slow or was paused.
func (r *reader) wasInterrupted() bool { return time.Since(r.verifiedAt) > maxResponseGap }

// resumeOrSkip is the counterpart of resume. After a reconnect, the offsets may belong to another
// log, and skipping is cheaper than finding that out.
func (r *reader) resumeOrSkip(ctx context.Context, res remoting.PullResult) error {
	if r.wasInterrupted() || res.Generation != r.conn || res.MaxOffset < r.next {
		return r.skipToEnd(ctx)
	}
	r.verifiedAt = time.Now()
	return r.applyToEnd(ctx, res)
}

// skipToEnd continues at the end of the queue. It also pulls once, because a broker reports an end
// even for a topic that it lacks or that this node may not read.
func (r *reader) skipToEnd(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.QueryTimeout)
	defer cancel()

	c := r.topic.cluster
	addr, err := r.q.MasterAddr()
	if err != nil {
		return err
	}
	r.verifiedAt = time.Now()
	end, err := c.Client.MaxOffset(ctx, addr, r.q.Name.Topic, r.q.Name.ID)
	if err != nil {
		return c.ReadError(r.q, err)
	}

	res, err := r.pull(ctx, end, cluster.MaxPullMessages)
	if err != nil {
		return err
	}
	if res.MaxOffset < end { // A proxy may send the two requests to different replicas.
		return c.ReadError(r.q, errors.New("the end of the queue has moved back"))
	}
	r.position = position{next: end, conn: res.Generation}
	return r.applyToEnd(ctx, res)
}
