package sessions

import (
	"context"
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// errQueueGone means that an earlier attempt's queue no longer exists, so the message has to be
// sent like a new one.
var errQueueGone = errors.New("the queue no longer exists")

// findAttempt searches for a message whose earlier attempt had an unknown outcome. That attempt
// began at the given position and time.
func (k *Keeper) findAttempt(
	ctx context.Context, topic, key string, from store.Position, since int64,
) (at store.Position, found bool, err error) {
	k.cluster.BeforeWait()
	// This process has not fetched the topic's route yet.
	if k.cluster.FindQueue(from.Queue) == nil {
		_, _ = k.registry.SelectQueue(topic) // If this fails, FindKey reports the error.
	}
	at, found, err = k.logs.FindKey(ctx, from, since, key)
	if k.cluster.IsGone(from.Queue, err) {
		err = errQueueGone
	}
	return at, found, err
}

// findDurable is like findAttempt, for a message that is acknowledged once it has been found. It
// fails unless that message is as durable as required.
func (k *Keeper) findDurable(
	ctx context.Context, topic, key string, from store.Position, since int64,
) (at store.Position, found bool, err error) {
	// A master may hide a message until its slave has it, and the message would be sent again.
	if q := k.cluster.FindQueue(from.Queue); q != nil {
		if err := q.Broker.CheckDurable(); err != nil {
			k.cluster.BeforeWait()
			return at, false, err
		}
	}
	at, found, err = k.findAttempt(ctx, topic, key, from, since)
	if q := k.cluster.FindQueue(from.Queue); found && err == nil && q != nil {
		err = k.cluster.ConfirmDurable(ctx, q.Broker)
	}
	return at, found && err == nil, err
}

// queueForRetry returns the queue for a message that findAttempt has not found in the given queue.
// It prefers that queue, because readers drop the duplicate there if the earlier request is still
// executed, which is likely in a broker that has just resumed. It does not insist on a queue that
// rejects messages, or the retries would never end.
func (k *Keeper) queueForRetry(topic string, searched store.Queue) (*cluster.Queue, error) {
	if q := k.cluster.FindQueue(searched); q != nil && (q.IsWritable() || q.Broker.ReturnedWithin(k.opts.QueueFailover)) {
		return q, nil
	}
	return k.registry.SelectQueue(topic)
}
