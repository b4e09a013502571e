package rocketmq

import (
	"context"
	"math"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retire"
)

func (s *Store) newRetirer() *retire.Retirer {
	o := &s.opts
	return retire.New(retire.Options{
		Cluster: s.cluster, Registry: s.registry, Logs: s.logs, Consumer: s.consumer, Clock: o.Clock, CopyBans: s.copyBans,
		ReplacedBrokers: o.ReplacedBrokers, RouteInterval: o.RouteInterval, HeartbeatInterval: o.Timers.HeartbeatInterval,
	})
}

// Retire advances the retirement of a broker; see retire.Retirer.Retire.
func (s *Store) Retire(ctx context.Context, broker, target string) (retire.Status, error) {
	return s.retirer.Retire(ctx, broker, target)
}

// copyBans implements retire.Options.CopyBans.
func (s *Store) copyBans(ctx context.Context, q *cluster.Queue) error {
	if s.opts.Bans == nil {
		return nil
	}
	for _, note := range s.opts.Bans.Unshared(math.MaxInt64) {
		if err := s.registry.WriteNote(ctx, q, banTag, note); err != nil {
			return err
		}
	}
	return nil
}
