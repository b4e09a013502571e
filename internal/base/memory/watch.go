package memory

import (
	"context"
	"runtime"
	"runtime/metrics"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

const (
	slowPercent, refusePercent = 80, 88 // of the heap; see levelAt
	// hysteresis is how far the use must fall below the threshold of a level before that level
	// ends, in percent of the heap.
	hysteresis = 5
	// regrowAfter is how long the use must stay low before the caches may grow again. Shrinking
	// them lowers the use, so they would otherwise be emptied and filled in turn.
	regrowAfter = 30 * time.Second
	// A collection counts all that is allocated while it runs, so heavy traffic makes a small heap
	// seem full now and then. For peakTime after such a peak has passed, nobody is refused below
	// fullPercent, which is about where the process would exceed its limit.
	peakTime, fullPercent = 3 * time.Second, 110
	// fastestGrowth is the rate in bytes per second at which samples are still frequent enough.
	fastestGrowth = 500 * mib
)

// levelAt returns the level for a use in percent of the heap. Above the last threshold, the garbage
// collector would run almost all the time.
func levelAt(percent int64) Level {
	switch {
	case percent >= refusePercent:
		return Refuse
	case percent >= slowPercent:
		return Slow
	case percent >= 70:
		return Shrink
	}
	return Normal
}

// Meter returns the bytes in use, without garbage. The figure may be as old as the last garbage
// collection, unless fresh is set.
type Meter func(fresh bool) int64

// Process is the Meter for the whole process.
func Process(fresh bool) int64 {
	if fresh {
		runtime.GC()
	}
	s := []metrics.Sample{
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/gc/heap/live:bytes"},
	}
	metrics.Read(s)
	return int64(s[0].Value.Uint64() - s[1].Value.Uint64() - s[2].Value.Uint64() - s[3].Value.Uint64() + s[4].Value.Uint64())
}

// Watch keeps the level up to date until ctx is done, and calls changed after each change. heap is
// Budget.Heap.
func (p *Pressure) Watch(ctx context.Context, heap int64, meter Meter, changed func(from, to Level, used int64)) {
	var lastHigh, lastPeak, nextFresh time.Time
	var percent int64
	isDoubtful := p.Shares.IsOn()
	for {
		// A broker that refuses work allocates little, so no collection might show that the cause
		// is gone. Forced collections take at most a twentieth of the time.
		from, now := p.Level(), time.Now()
		fresh := (from > Normal || isDoubtful) && now.After(nextFresh)
		used := p.sample(meter, fresh)
		if fresh {
			nextFresh = now.Add(max(time.Second, 20*time.Since(now)))
		}
		p.users.ceiling.Store(heap * refusePercent / 100) // the rest is known now
		isDoubtful = p.Shares.IsOn() && p.users.isDoubtful(used)

		previous := percent
		percent = 100 * used / heap
		if percent < refusePercent && percent <= previous-hysteresis {
			lastPeak = now
		}
		to := max(levelAt(percent), min(from, levelAt(percent+hysteresis)))
		if to > from && percent < fullPercent && now.Sub(lastPeak) < peakTime {
			to = min(to, Slow)
		}
		if to > Normal {
			lastHigh = now
		} else if from > Normal && now.Sub(lastHigh) < regrowAfter {
			to = Shrink
		}
		if to != from {
			p.Set(to)
			changed(from, to, used)
		}
		if !syncutil.Sleep(ctx, untilSample(heap-used)) {
			return
		}
	}
}

// untilSample returns the time until the next sample, given the bytes that are still free.
func untilSample(free int64) time.Duration {
	untilFull := time.Duration(free/(fastestGrowth/1000)) * time.Millisecond
	if untilFull < syncutil.BaseInterval {
		return max(untilFull, 20*time.Millisecond)
	}
	return syncutil.UntilTick(min(untilFull.Truncate(syncutil.BaseInterval), time.Second))
}
