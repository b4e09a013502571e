package main

import (
	"errors"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

// Memory has settled once it has stayed within 1% for a second. The wait is limited to 10 s,
// because a garbage collector may keep returning memory for minutes.
const (
	settleInterval   = 100 * time.Millisecond
	settleSamples    = 11
	settleTolerance  = 0.01
	maxSettleSamples = 100
)

// settle takes samples until they have settled, and returns the last one.
func settle(interval time.Duration, sample func() (int64, error)) (int64, error) {
	var samples []int64
	for {
		latest, err := sample()
		if err != nil {
			return 0, err
		}
		samples = append(samples, latest)
		recent := samples[max(len(samples)-settleSamples, 0):]
		stable := float64(slices.Max(recent)-slices.Min(recent)) <= settleTolerance*float64(latest)
		if (stable && len(recent) == settleSamples) || len(samples) == maxSettleSamples {
			return latest, nil
		}
		time.Sleep(interval)
	}
}

// settledMemory returns the broker's anonymous memory once it has settled.
func (b *bench) settledMemory(p *peer.Process) (int64, error) {
	return settle(b.duration(settleInterval), func() (int64, error) { return peer.AnonymousMemory(p.PID()) })
}

// memoryGrowth returns the number of bytes by which add grows the broker's anonymous memory. The
// total would also count pages of the program, which a young process is still mapping.
func (b *bench) memoryGrowth(p *peer.Process, add func() error) (int64, error) {
	before, err := b.settledMemory(p)
	if err != nil {
		return 0, err
	}
	if err := add(); err != nil {
		return 0, err
	}
	after, err := b.settledMemory(p)
	return after - before, err
}

// memoryPerItem measures the memory in KiB for each of the n items that add creates.
func (b *bench) memoryPerItem(p *peer.Process, n int, add func() error) (*outcome, error) {
	m := b.meter(p)
	m.record(true)
	grown, err := b.memoryGrowth(p, add)
	m.record(false)
	o := m.outcome(uint64(n), m.end.at.Sub(m.begin.at))
	o.value = float64(grown) / 1024 / float64(n)
	return o, errors.Join(err, m.err)
}
