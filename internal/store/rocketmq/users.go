package rocketmq

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/userlist"
)

// keepUsers returns nil if the store was opened without a list of users.
func (s *Store) keepUsers() *userlist.Replicator {
	if s.opts.Users == nil {
		return nil
	}
	return userlist.New(userlist.Options{
		Cluster: s.cluster, Registry: s.registry, IDs: s.ids, Clock: s.opts.Clock, Topic: s.opts.Prefix.Users(), List: s.opts.Users,
		Problems:   s.opts.Problems,
		Skipped:    &s.stats.NotRegistered,
		AllSupport: func(f store.Feature) bool { return s.SessionLog().AllSupport(f) },
	})
}

// Users returns the component that shares Options.Users with the other nodes.
func (s *Store) Users() *userlist.Replicator { return s.users }
