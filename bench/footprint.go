package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/load"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/stats"
)

const (
	subscribeFilters  = 10_000  // filters per client in the SUBSCRIBE scenario
	footprintRetained = 100_000 // retained messages in the memory scenario
)

var (
	filtersPerSecond = unit{name: "filters/s"}
	mib              = unit{name: "MiB", lowerIsBetter: true}
)

// footprintScenarios returns the scenarios that measure the resource usage of a lightly loaded
// broker.
func footprintScenarios() []scenario {
	return []scenario{
		{
			name: "idle", title: "Memory per idle connection", unit: kib, run: idleRun,
			about: fmt.Sprintf("Anonymous memory per connection, measured with %d idle connections that have one subscription each.",
				idleConns),
		},
		{
			name: "start", title: "Memory after startup", unit: mib, run: startRun,
			about: "Resident memory of the broker before any client connects.",
		},
		{
			name: "kept", title: "Memory per retained message", unit: kib, run: retainedMemoryRun,
			about: fmt.Sprintf("Growth in anonymous memory per message, measured with %s retained messages.", number(footprintRetained)),
		},
		{
			name: "subscribe", title: "SUBSCRIBE, 10,000 filters per client", unit: filtersPerSecond, run: subscribeRun,
			about: fmt.Sprintf(
				"One client at a time subscribes to %s filters, 200 per packet, and disconnects. "+
					"The result is the median rate from the first SUBSCRIBE to the last SUBACK. "+
					"*CPU* is per filter and includes removing the subscription.", number(subscribeFilters)),
		},
	}
}

// memoryGrowth runs f, and returns the broker's resident memory afterward along with the increase
// of its anonymous memory.
func (b *bench) memoryGrowth(p *peer.Process, f func() error) (now, by int64, err error) {
	_, err = b.settledMemory(p)
	before, beforeErr := peer.AnonymousMemory(p.PID())
	if err := errors.Join(err, beforeErr, f()); err != nil {
		return 0, 0, err
	}
	now, err = b.settledMemory(p)
	after, afterErr := peer.AnonymousMemory(p.PID())
	return now, after - before, errors.Join(err, afterErr)
}

// settledMemory returns the broker's resident memory once it is stable, so that memory needed only
// to set up connections is not counted. It waits at most 5 s, or a tenth of that in a quick run.
func (b *bench) settledMemory(p *peer.Process) (rss int64, err error) {
	step := 500 * time.Millisecond
	if b.quick {
		step /= 10
	}
	var last int64
	for range 10 {
		time.Sleep(step)
		rss, _, err = peer.Memory(p.PID())
		if err != nil {
			return 0, err
		}
		if rss <= last && last-rss < rss/200 {
			break
		}
		last = rss
	}
	return rss, nil
}

func idleRun(b *bench, p *peer.Process) (*outcome, error) {
	n := b.size(idleConns)
	var conns []*load.Conn
	defer func() { closeAll(conns) }()
	now, by, err := b.memoryGrowth(p, func() (err error) {
		conns, err = load.Idle(p.Addr, n)
		return err
	})
	return memoryPerItem(n, now, by), err
}

// memoryPerItem returns the outcome for n items that grew the memory by the given number of bytes.
func memoryPerItem(n int, now, by int64) *outcome {
	return &outcome{value: float64(by) / 1024 / float64(n), memory: now}
}

func startRun(b *bench, p *peer.Process) (*outcome, error) {
	now, err := b.settledMemory(p)
	return &outcome{value: float64(now) / (1 << 20), memory: now}, err
}

func retainedMemoryRun(b *bench, p *peer.Process) (*outcome, error) {
	n := b.size(footprintRetained)
	now, by, err := b.memoryGrowth(p, func() error { return b.retain(p, n) })
	return memoryPerItem(n, now, by), err
}

func subscribeRun(b *bench, p *peer.Process) (*outcome, error) {
	filters := make([]string, subscribeFilters)
	for i := range filters {
		filters[i] = fmt.Sprintf("site/%d/device/%d/state", i/1000, i%1000)
	}
	m := b.meter(p)
	m.record(true)
	var rates []float64
	began := time.Now()
	for len(rates) == 0 || time.Since(began) < b.measure {
		rate, err := subscribeOnce(p, filters)
		if err != nil {
			return nil, err
		}
		rates = append(rates, rate)
	}
	elapsed := time.Since(began)
	m.record(false)
	if m.err != nil {
		return nil, m.err
	}
	o := m.outcome(uint64(len(rates)*len(filters)), elapsed)
	o.value = stats.Summarize(rates).Median
	return o, nil
}

// subscribeOnce subscribes one client to all filters, and returns the number of filters granted per
// second.
func subscribeOnce(p *peer.Process, filters []string) (rate float64, err error) {
	c, _, err := load.Dial(p.Addr, "subscriber", true)
	if err != nil {
		return 0, err
	}
	defer c.Disconnect()
	began := time.Now()
	err = c.Subscribe(0, filters)
	return float64(len(filters)) / time.Since(began).Seconds(), err
}
