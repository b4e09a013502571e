package registry

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
)

// isRefused reports whether creation of a topic should not be attempted now, because RocketMQ
// recently refused it or because the table of refusals is full.
func (r *Registry) isRefused(name string) bool {
	part := r.refusalShard(name).Load()
	if part == nil {
		return false
	}
	now := time.Now()
	if until, ok := (*part)[name]; ok {
		return now.Before(until)
	}
	if len(*part) < maxRefusalsPerShard {
		return false
	}
	for _, until := range *part {
		if !now.Before(until) {
			return false // An entry has expired, so the shard is not really full.
		}
	}
	return true
}

// noteRefused remembers that RocketMQ refused to create a topic. Clients control the names and may
// use a different one for each device, so the table is bounded. While a shard of the table is full,
// every name that hashes to it is treated as refused until old entries expire. Evicting entries
// early would cause a request to RocketMQ for every publish.
func (r *Registry) noteRefused(name string, err error) {
	now := time.Now()
	r.mu.Lock()
	part := r.refusalShard(name)
	next := map[string]time.Time{}
	if old := part.Load(); old != nil {
		for n, until := range *old {
			if now.Before(until) {
				next[n] = until
			}
		}
	}
	if len(next) < maxRefusalsPerShard {
		next[strings.Clone(name)] = now.Add(refusalTTL) // name would keep the whole topic alive
	}
	part.Store(&next)
	r.mu.Unlock()
	r.stats.TopicsRefused.Add(1)
	r.cluster.Log.Warn("RocketMQ refused to create a topic; its messages go to defaultTopic", "topic", name,
		"default", r.opts.DefaultTopic, "err", err,
		"hint", "create the topic, or allow the account to create it")
}

func (r *Registry) refusalShard(name string) *atomic.Pointer[map[string]time.Time] {
	return &r.refused[xxhash.Sum64String(name)%refusalShards]
}
