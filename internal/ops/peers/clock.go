package peers

import (
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
)

// The clocks of two nodes may be hours apart, so a deadline is given on the clock of the node that
// has to meet it. Each error below makes a deadline earlier, never later.

// clock measures the time since this node started.
type clock struct {
	mu      sync.Mutex
	readAt  time.Time
	elapsed time.Duration
}

func (c *clock) now() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()

	now := time.Now()
	c.elapsed += pulse.Elapsed(c.readAt, now)
	c.readAt = now
	return c.elapsed
}

// driftDivisor allows another node's clock to be 0.1% slower, which is twice as much as NTP slews.
const driftDivisor = 1000

// remoteClock is a lower bound for the clock of another node.
type remoteClock struct {
	reading time.Duration
	heardAt time.Time
}

// at returns a value that the other clock will have reached at a time of this node.
func (c remoteClock) at(t time.Time) time.Duration {
	since := t.Sub(c.heardAt)
	return c.reading + since - since.Abs()/driftDivisor
}

// observe takes a reading that has just arrived. One that was delayed does not lower the bound.
func (c *remoteClock) observe(reading time.Duration, now time.Time) {
	if c.heardAt.IsZero() || reading > c.at(now) {
		*c = remoteClock{reading, now}
	}
}
