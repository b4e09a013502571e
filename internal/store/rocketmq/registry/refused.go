package registry

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
)

const (
	nameSetShards    = 64
	maxNamesPerShard = 64
)

// nameSet remembers for a while that RocketMQ need not be asked about a topic. Clients control the
// names and may use a different one for each device, so the set is bounded. While a shard is full,
// every name that hashes to it counts as a member until old entries expire. Evicting entries early
// would cause a request to RocketMQ for every publish.
type nameSet struct {
	ttl    time.Duration
	mu     sync.Mutex // held while replacing a shard
	shards [nameSetShards]atomic.Pointer[nameShard]
}

// nameShard is never modified.
type nameShard struct {
	until     map[string]time.Time
	fullUntil time.Time // when the first entry of a full shard expires; otherwise zero
}

// contains is like has, but only for the names that were added.
func (s *nameSet) contains(name string) bool {
	part := s.shardOf(name).Load()
	return part != nil && time.Now().Before(part.until[name])
}

// remembers is like contains, but includes the expired entries that have not had to make room.
func (s *nameSet) remembers(name string) bool {
	part := s.shardOf(name).Load()
	return part != nil && !part.until[name].IsZero()
}

// has takes no lock.
func (s *nameSet) has(name string) bool {
	part := s.shardOf(name).Load()
	if part == nil {
		return false
	}
	until, ok := part.until[name]
	if !ok {
		until = part.fullUntil
	}
	return time.Now().Before(until)
}

func (s *nameSet) add(name string) { s.put(name, s.ttl, false) }

func (s *nameSet) put(name string, ttl time.Duration, ignoresLimit bool) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()

	part, next := s.shardOf(name), &nameShard{until: map[string]time.Time{}}
	if old := part.Load(); old != nil {
		maps.Copy(next.until, old.until)
	}
	_, isRenewal := next.until[name]
	if !isRenewal && len(next.until) >= maxNamesPerShard {
		maps.DeleteFunc(next.until, func(_ string, until time.Time) bool { return !now.Before(until) })
	}
	if isRenewal || ignoresLimit || len(next.until) < maxNamesPerShard {
		next.until[strings.Clone(name)] = now.Add(ttl) // name would keep the whole topic alive
	}
	if len(next.until) >= maxNamesPerShard {
		next.fullUntil = slices.MinFunc(slices.Collect(maps.Values(next.until)), time.Time.Compare)
	}
	part.Store(next)
}

func (s *nameSet) shardOf(name string) *atomic.Pointer[nameShard] {
	return &s.shards[xxhash.Sum64String(name)%nameSetShards]
}

// noteRefused remembers that RocketMQ refused to create a topic.
func (r *Registry) noteRefused(name string, err error) {
	r.refused.add(name)
	r.stats.TopicsRefused.Add(1)
	r.cluster.Log.Warn("RocketMQ refused to create a topic; its messages go to defaultTopic", "topic", name,
		"default", r.opts.DefaultTopic, "err", err,
		"hint", "create the topic and add it to staticFirstTopics, or allow the account to create it")
}
