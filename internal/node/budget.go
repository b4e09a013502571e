package node

import (
	"context"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// measures describes what the node does at each level of memory pressure.
var measures = [...]string{
	memory.Shrink: "shrinking its caches",
	memory.Slow:   "shrinking its caches and slowing down publishers",
	memory.Refuse: "slowing down publishers and refusing new connections and subscriptions",
}

// watchMemory keeps n.pressure up to date until the returned function is called.
func (n *Node) watchMemory() (stop func()) {
	if n.control.Memory == nil {
		return func() {}
	}
	n.pressure.Transient = n.transientMemory
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	log := throttle.New(n.log, 10*time.Second, time.Now)
	go func() {
		defer close(done)
		n.pressure.Watch(ctx, n.cfg.MemoryBudget().Heap, n.control.Memory, func(from, to memory.Level, used int64) {
			if from == memory.Normal || to == memory.Normal {
				n.console.topics.Resize(n.pressure.CacheLimit)
			}
			switch {
			case to > from && to >= memory.Slow:
				log.Warn("memory is short", "action", measures[to], "heapBytes", used, "memoryLimit", n.cfg.Process.MemoryLimit,
					"hint", health.MemoryShort.Hint)
			case from >= memory.Slow && to < memory.Slow:
				log.Info("memory is no longer short", "heapBytes", used)
				n.sessions.ResumeDeliveries()
			}
		})
	}()
	return func() { cancel(); <-done }
}

// transientMemory implements memory.Pressure.Transient.
func (n *Node) transientMemory() int64 {
	traffic, tree := n.server.Stats(), n.console.topics.Stats()
	return traffic.Partial + traffic.Queued + n.sessions.CatchUpBytes() + memory.Shrinkable(tree.Bytes, tree.MaxBytes)
}

// memoryProblems reports memory pressure from the level at which clients notice it.
func (n *Node) memoryProblems() []health.Problem {
	level := n.pressure.Level()
	if level < memory.Slow {
		return nil
	}
	text := fmt.Sprintf("the node is close to its memoryLimit of %d MB, so it is %s", n.cfg.Process.MemoryLimit>>20, measures[level])
	return []health.Problem{health.MemoryShort.New(text)}
}

// workers returns server.Options.Workers. A few keep the embedded store busy, but hiding the
// latency of other servers takes many.
func workers(c *config.Config) int {
	callsProgram := c.Auth.Functions != config.Functions{}
	if c.Store.Type == config.StoreRocketMQ || c.HTTP.Login.URL != "" || c.HTTP.ACL.URL != "" || callsProgram {
		return max(c.Quotas.PendingConnects, 128)
	}
	return max(c.Quotas.PendingConnects/8, 128)
}

// maxWorkers returns server.Options.MaxWorkers.
func maxWorkers(c *config.Config) int {
	if c.Store.Type == config.StoreRocketMQ {
		return c.MemoryBudget().SessionWorkers
	}
	return c.MemoryBudget().Workers
}

// hasRoomFor implements session.Options.HasRoomFor. The sessions start before the server does.
func (n *Node) hasRoomFor(payload []byte, canWait bool) bool {
	s := n.serving.Load()
	return s == nil || s.HasRoomFor(payload, canWait)
}
