package main

import (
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

var filtersPerSecond = unit{name: "filters/s"}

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
			name: "kept", title: "Memory per retained message", unit: kib, run: retainedMemoryRun,
			about: fmt.Sprintf("Growth in anonymous memory per message, measured with %s retained messages.", number(footprintRetained)),
		},
		{
			name: "subscribe", title: "SUBSCRIBE, 10,000 filters per client", unit: filtersPerSecond, run: subscribeRun,
			about: fmt.Sprintf(
				"One client at a time subscribes to %s filters, 200 per packet, and disconnects. "+
					"The result is the median rate from the first SUBSCRIBE to the last SUBACK. "+
					"Its `cpu_us` is per filter and includes removing the subscription.", number(subscribeFilters)),
		},
	}
}

func idleRun(b *bench, p *peer.Process) (*outcome, error) {
	n := b.size(idleConns)
	var conns []*load.Conn
	defer func() { closeAll(conns) }()
	return b.memoryPerItem(p, n, func() (err error) {
		conns, err = load.Idle(p.Addr, n)
		return err
	})
}

func retainedMemoryRun(b *bench, p *peer.Process) (*outcome, error) {
	n := b.size(footprintRetained)
	return b.memoryPerItem(p, n, func() error { return b.retain(p, n) })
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
