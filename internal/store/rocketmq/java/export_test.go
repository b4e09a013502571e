package java

import (
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/consume"
)

// This file exposes the internals of Proxies to tests that run a complete store.

// Limits that the tests exercise.
const (
	Linger           = linger
	MaxMissedEntries = maxMissedEntries
	LMQPageSize      = lmqPageSize
	MaxRetries       = maxRetries
	MaxQueuedMoves   = maxQueuedMoves
)

// Wildcards returns the registered filters, or nil while LMQs are not being written.
func (p *Proxies) Wildcards() map[string][]codec.Wildcard {
	if w := p.wildcards.Load(); w != nil {
		return *w
	}
	return nil
}

// EnableLMQs turns on LMQ writing with no registered filters.
func (p *Proxies) EnableLMQs() { p.wildcards.Store(&map[string][]codec.Wildcard{}) }

// SetWaiting fills the move queue with n sessions and pretends that all workers are busy, so that
// the queue does not drain. An n of 0 resets the queue.
func (p *Proxies) SetWaiting(n int) {
	p.moves.mu.Lock()
	defer p.moves.mu.Unlock()
	p.moves.waiting, p.moves.running = make([]departure, n), moveWorkers
	if n == 0 {
		p.moves.running = 0
	}
}

// CountWaiting returns the number of sessions in the move queue.
func (p *Proxies) CountWaiting() int {
	p.moves.mu.Lock()
	defer p.moves.mu.Unlock()
	return len(p.moves.waiting)
}

// SelectQueue returns the queue for an MQTT topic.
func (p *Proxies) SelectQueue(topic string) (*cluster.Queue, error) {
	return p.registry.SelectQueue(topic)
}

// HasTrailingSlashes reports whether the node has read a message whose topic ends in a slash.
func (p *Proxies) HasTrailingSlashes() bool { return p.source.HasTrailingSlashes() }

// Watched returns the watched first-level topics in sorted order. It first ends the linger period
// of the other topics.
func (p *Proxies) Watched() []string {
	p.source.LeaveIdle(time.Now())
	p.source.LeaveIdle(time.Now().Add(2 * consume.Linger))
	all := p.source.Subscribed()
	slices.Sort(all)
	return all
}

// TopicsOf returns the RocketMQ topics that may contain messages matching filter.
func (p *Proxies) TopicsOf(filter string) []string { return p.registry.TopicsOf(filter) }
