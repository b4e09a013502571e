package node

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// backlogLimits implements consumer.Options.Limits.
func (n *Node) backlogLimits() (all []consumer.Limit) {
	raise := func(key string) string { return "raise " + key + " (" + n.sourceOf(key) + ") and restart" }
	if expiry := n.cfg.Sessions.MaxMessageExpiry; expiry > 0 {
		const key = "maxMessageExpiry"
		all = append(all, consumer.Limit{Name: key, Remedy: raise(key) + ", which saves only later messages", Age: expiry, IsExpiry: true})
	}

	if n.embedded == nil {
		return append(all, consumer.Limit{
			Name: "fileReservedTime", Remedy: "raise fileReservedTime on the RocketMQ brokers", Age: n.rocketmq.ShortestRetention(),
		})
	}
	if size := n.cfg.Store.RetentionBytes; size > 0 {
		all = append(all, consumer.Limit{Name: "retentionBytes", Remedy: raise("retentionBytes"), Bytes: size})
	}

	// Pending messages outlast retentionTime unless their space is needed.
	if stats, age := n.embedded.Stats(), n.cfg.Store.RetentionTime; age != config.Never && (stats.NearlyFull || stats.Full) {
		all = append(all, consumer.Limit{Name: "retentionTime", Remedy: "make room in the store, which is nearly full", Age: age})
	}
	return all
}

// sourceOf returns where a key is set, such as "service.conf:12" or "--set".
func (n *Node) sourceOf(key string) string {
	if shown := n.settings.shown.Load(); shown != nil { // the bridges start before the console
		if i := slices.IndexFunc(*shown, func(s admin.Setting) bool { return s.Key == key }); i >= 0 {
			return (*shown)[i].Source
		}
	}
	return "where it is set"
}
