package userlist

import (
	"context"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/notes"
)

// announceInterval keeps the announcement about as young as the newest user, so that RocketMQ does
// not delete it much earlier while no node is running.
const announceInterval = time.Hour

func (r *Replicator) onRegistry(ctx context.Context, f func(context.Context, *cluster.Queue) error) notes.Results {
	isDown := func(q *cluster.Queue) bool { return !q.Broker.MayRead() }
	return notes.OnAll(ctx, r.Registry.Notes.LiveQueues(), notes.Stragglers{Timeout: stragglerTimeout, Ignore: isDown}, f)
}

// search looks for an announcement, using a function that reads a queue of the registry.
func (r *Replicator) search(ctx context.Context, read func(context.Context, *cluster.Queue) error) (all bool, err error) {
	results := r.onRegistry(ctx, read)
	if results.Err() == nil {
		r.searched.Store(true)
	}
	return results.AllSucceeded(), results.Err()
}

func (r *Replicator) announce(ctx context.Context) error {
	return r.onRegistry(ctx, r.announceOn).Err()
}

// announceOn writes the announcement to a queue of the registry, unless it has a recent one.
func (r *Replicator) announceOn(ctx context.Context, q *cluster.Queue) error {
	r.mu.Lock()
	last, now := r.announcedAt[q.Broker.Name], r.Clock().UnixMilli()
	r.mu.Unlock()
	if last > max(now-announceInterval.Milliseconds(), r.Registry.RenewalCutoff(q.Broker).Before) {
		return nil
	}
	_, err := r.Registry.Notes.Write(ctx, q, tag, []byte(r.Topic))
	if err == nil {
		r.recordAnnouncement(q.Broker.Name, now)
	}
	return err
}

func (r *Replicator) recordAnnouncement(broker string, at int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.announcedAt[broker] = max(r.announcedAt[broker], at)
	if !r.announced.Swap(true) {
		syncutil.Wake(r.wake)
	}
}

// forgetAnnouncement is called when a queue of the registry may have lost its notes.
func (r *Replicator) forgetAnnouncement(q *cluster.Queue) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.announcedAt, q.Broker.Name)
}
