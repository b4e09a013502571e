package userlog

import (
	"context"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// announceInterval keeps the announcement about as young as the newest user, so that RocketMQ does
// not delete it much earlier while no node is running.
const announceInterval = time.Hour

func (l *Log) onRegistry(ctx context.Context, f func(context.Context, *cluster.Queue) error) (all bool, err error) {
	return onAll(ctx, l.Registry.LiveQueues(), stragglerTimeout, func(q *cluster.Queue) bool { return q.Broker.IsDown() }, f)
}

// search looks for an announcement, using a function that reads a queue of the registry.
func (l *Log) search(ctx context.Context, read func(context.Context, *cluster.Queue) error) (all bool, err error) {
	all, err = l.onRegistry(ctx, read)
	if err == nil {
		l.searched.Store(true)
	}
	return all, err
}

func (l *Log) announce(ctx context.Context) error {
	_, err := l.onRegistry(ctx, l.announceOn)
	return err
}

// announceOn writes the announcement to a queue of the registry, unless it has a recent one.
func (l *Log) announceOn(ctx context.Context, q *cluster.Queue) error {
	l.mu.Lock()
	last, now := l.announcedAt[q.Broker.Name], l.Clock().UnixMilli()
	l.mu.Unlock()
	if last > max(now-announceInterval.Milliseconds(), l.Registry.RenewalCutoff(q.Broker).Before) {
		return nil
	}
	err := l.Registry.WriteNote(ctx, q, tag, []byte(l.Topic))
	if err == nil {
		l.noteAnnouncement(q.Broker.Name, now)
	}
	return err
}

func (l *Log) noteAnnouncement(broker string, at int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.announcedAt[broker] = max(l.announcedAt[broker], at)
	if !l.announced.Swap(true) {
		syncutil.Wake(l.wake)
	}
}

// RegistryLost is called when a queue of the registry may have lost its notes.
func (l *Log) RegistryLost(q *cluster.Queue) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.announcedAt, q.Broker.Name)
}
