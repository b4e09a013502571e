// Package memory owns the memory budget of a broker. It finds out how much memory the machine
// offers (machine.go), divides a limit among the buffers and caches (budget.go), and tells the
// components when the process is close to that limit anyway (pressure.go, watch.go). It also
// divides the free memory among the users (users.go), and names large connections (large.go).
package memory

import (
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
)

// Level says how close the process is to its limit. Each level includes the measures of the levels
// below it.
type Level int32

// The levels, in rising order.
const (
	Normal Level = iota
	Shrink       // caches give up most of their memory
	Slow         // clients are read more slowly, and are sent fewer messages at a time
	Refuse       // new connections and subscriptions are refused
)

// shrunkParts divides the limit of a cache at the level Shrink.
const shrunkParts = 4

// Pressure holds the current level. It is safe for concurrent use. A nil Pressure is always Normal.
type Pressure struct {
	// Shares limits each user to its share of the memory. It may be nil, and must be set before any
	// use.
	Shares *fair.Switch
	// Transient returns the bytes that are in use but do not count as taken for the shares, such as
	// packets and caches that can shrink. It may be nil, and must be set before Watch.
	Transient func() int64

	level atomic.Int32
	users userMemory
}

// Level returns the current level.
func (p *Pressure) Level() Level {
	if p == nil {
		return Normal
	}
	return Level(p.level.Load())
}

// Set changes the level.
func (p *Pressure) Set(l Level) { p.level.Store(int32(l)) }

// CacheLimit returns how many bytes a cache with the given limit may hold right now.
func (p *Pressure) CacheLimit(limit int64) int64 {
	if p.Level() >= Shrink {
		return limit / shrunkParts
	}
	return limit
}

// Shrinkable returns how much a cache with the given size and limit gives up at the level Shrink.
func Shrinkable(size, limit int64) int64 { return max(size-limit/shrunkParts, 0) }
