package rocketmq

import (
	"context"
	"iter"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/notes"
)

// Bans are distributed as notes (small records) in the registry, a system topic that every node
// tails. They therefore need no additional topic or permission.
const (
	banTag = "MQTT_SYS_BAN"
	// banInterval is how often a node writes automatic bans, retries failed writes, and rewrites
	// bans that RocketMQ is about to delete.
	banInterval = 5 * time.Second
)

// Bans is the list of banned clients. See package replica for the methods.
type Bans interface {
	Len() int
	Unshared(broker string, after int64) iter.Seq[[]byte]
	Merge(broker string, note []byte, storedAt int64) bool
	Lost(broker string)
}

func (s *Store) readBans() {
	if bans := s.opts.Bans; bans != nil {
		s.registry.Notes.OnNote(banTag, func(n notes.Note) bool { return bans.Merge(n.Queue.Broker.Name, n.Body, n.StoredAt) })
		s.registry.Notes.OnLost(func(q *cluster.Queue) { bans.Lost(q.Broker.Name) })
	}
}

func (s *Store) shareBansPeriodically() {
	for s.opts.Bans != nil {
		syncutil.Sleep(s.ctx, banInterval)
		if s.ctx.Err() != nil {
			return
		}
		if err := s.ShareBans(s.ctx); err != nil && s.ctx.Err() == nil {
			s.log.Warn("failed to share bans with the other nodes; retrying", "err", err)
		}
	}
}

// ShareBans writes to RocketMQ the bans that are not stored there or are about to be deleted. It
// writes to every broker, so that a node that starts during an outage still finds the bans. It
// succeeds if at least one broker stores them.
func (s *Store) ShareBans(ctx context.Context) error {
	if s.opts.Bans.Len() == 0 {
		return nil
	}
	return notes.OnAll(ctx, s.registry.Notes.LiveQueues(), notes.Stragglers{}, s.shareBansWith).Err()
}

func (s *Store) shareBansWith(ctx context.Context, q *cluster.Queue) error {
	for note := range s.opts.Bans.Unshared(q.Broker.Name, s.registry.RenewalCutoff(q.Broker).Before) {
		now := s.opts.Clock().UnixMilli()
		if _, err := s.registry.Notes.Write(ctx, q, banTag, note); err != nil {
			return err
		}
		s.opts.Bans.Merge(q.Broker.Name, note, now)
	}
	return nil
}
