package userlog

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

func (l *Log) onRegistry(ctx context.Context, f func(context.Context, *cluster.Queue) error) notes.Results {
	isDown := func(q *cluster.Queue) bool { return !q.Broker.MayRead() }
	return notes.OnAll(ctx, l.Registry.Notes.LiveQueues(), notes.Stragglers{Timeout: stragglerTimeout, Ignore: isDown}, f)
}

// search looks for an announcement, using a function that reads a queue of the registry.
func (l *Log) search(ctx context.Context, read func(context.Context, *cluster.Queue) error) (all bool, err error) {
	results := l.onRegistry(ctx, read)
	if results.Err() == nil {
		l.searched.Store(true)
	}
	return results.AllSucceeded(), results.Err()
}

func (l *Log) announce(ctx context.Context) error {
	return l.onRegistry(ctx, l.announceOn).Err()
}

// announceOn writes the announcement to a queue of the registry, unless it has a recent one.
func (l *Log) announceOn(ctx context.Context, q *cluster.Queue) error {
	l.mu.Lock()
	last, now := l.announcedAt[q.Broker.Name], l.Clock().UnixMilli()
	l.mu.Unlock()
	if last > max(now-announceInterval.Milliseconds(), l.Registry.RenewalCutoff(q.Broker).Before) {
		return nil
	}
	_, err := l.Registry.Notes.Write(ctx, q, tag, []byte(l.Topic))
	if err == nil {
		l.recordAnnouncement(q.Broker.Name, now)
	}
	return err
}

func (l *Log) recordAnnouncement(broker string, at int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.announcedAt[broker] = max(l.announcedAt[broker], at)
	if !l.announced.Swap(true) {
		syncutil.Wake(l.wake)
	}
}

// forgetAnnouncement is called when a queue of the registry may have lost its notes.
func (l *Log) forgetAnnouncement(q *cluster.Queue) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.announcedAt, q.Broker.Name)
}
