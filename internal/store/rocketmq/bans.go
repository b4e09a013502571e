package rocketmq

import (
	"context"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
)

// Bans are distributed as notes (small records) in the registry, a system topic that every node
// tails. They therefore need no additional topic or permission.
const (
	banTag = "MQTT_SYS_BAN"
	// banInterval is how often a node writes automatic bans, retries failed writes, and rewrites
	// bans that RocketMQ is about to delete.
	banInterval = 5 * time.Second
)

// Bans is the list of banned clients. See package ban for the methods.
type Bans interface {
	Unshared(after int64) (notes [][]byte)
	Merge(note []byte, storedAt int64) bool
	Lost()
}

func (s *Store) readBans() {
	if bans := s.opts.Bans; bans != nil {
		s.registry.OnNote(banTag, func(n registry.Note) bool { return bans.Merge(n.Body, n.StoredAt) })
	}
}

// notesLost is called when a queue of the registry may have lost its notes.
func (s *Store) notesLost(q *cluster.Queue) {
	s.logs.NotesLost(q)
	if s.opts.Bans != nil {
		s.opts.Bans.Lost()
	}
}

func (s *Store) shareBansPeriodically() {
	for s.opts.Bans != nil {
		if cluster.Pause(s.ctx, banInterval); s.ctx.Err() != nil {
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
	var due int64
	for _, q := range s.registry.LiveQueues() {
		due = max(due, s.registry.RenewalCutoff(q.Broker).Before)
	}
	for _, note := range s.opts.Bans.Unshared(due) {
		now := s.opts.Clock().UnixMilli()
		if err := s.registry.Broadcast(ctx, banTag, note); err != nil {
			return err
		}
		s.opts.Bans.Merge(note, now)
	}
	return nil
}
