package rocketmq

import (
	"time"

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

// keepBans returns nil if the store was opened without a list of bans.
func (s *Store) keepBans() *notes.Keeper {
	if s.opts.Bans == nil {
		return nil
	}
	return s.registry.Notes.Keep(s.opts.Bans, notes.KeepOptions{
		Tag: banTag, Interval: banInterval,
		Cutoff: func(b *cluster.Broker) int64 { return s.registry.RenewalCutoff(b).Before },
		Failed: func(err error) { s.log.Warn("failed to share bans with the other nodes; retrying", "err", err) },
	})
}

// Bans returns the component that shares Options.Bans with the other nodes. It keeps them on every
// broker, so that a node that starts during an outage still finds them.
func (s *Store) Bans() *notes.Keeper { return s.bans }
