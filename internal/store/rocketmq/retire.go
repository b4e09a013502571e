package rocketmq

import (
	"context"
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retire"
)

func (s *Store) newRetirer() *retire.Retirer {
	o := &s.opts
	return retire.New(retire.Options{
		Cluster: s.cluster, Registry: s.registry, Logs: s.logs, Source: s.source, Clock: o.Clock, CopyLists: s.copyLists,
		QueuesQoS0:      s.QueuesQoS0,
		ReplacedBrokers: o.ReplacedBrokers, RouteInterval: o.RouteInterval, HeartbeatInterval: o.Timers.HeartbeatInterval,
	})
}

// Retire advances the retirement of a broker; see retire.Retirer.Retire.
func (s *Store) Retire(ctx context.Context, req retire.Request) (retire.Status, error) {
	return s.retirer.Retire(ctx, req)
}

// copyLists implements retire.Options.CopyLists.
func (s *Store) copyLists(ctx context.Context, q *cluster.Queue) error {
	var bans, users error
	if s.bans != nil {
		bans = s.bans.CopyTo(ctx, q)
	}
	if s.users != nil {
		users = s.users.CopyTo(ctx, q)
	}
	return errors.Join(bans, users)
}
