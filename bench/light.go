package main

import (
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/load"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

const (
	lightWarmup = time.Second     // keeps the broker's startup work out of the measurement
	lightWindow = 4 * time.Second // 80 messages at the lowest rate
)

// lightScenario measures the cost of a message at a rate that lets the broker sleep in between.
func lightScenario(rate int) scenario {
	return scenario{
		name: fmt.Sprintf("light-%d", rate), title: fmt.Sprintf("%d messages per second, QoS 1", rate), latency: true,
		unit: costUnit("CPU µs/message"), extra: []metric{{costUnit("wake-ups/message"), wakeups}},
		about: fmt.Sprintf("One publisher sends evenly spaced messages to one subscriber for at least %s, after a warm-up of %s. "+
			"With so few messages, the p99 is close to the maximum.", lightWindow, lightWarmup),
		run: func(b *bench, p *peer.Process) (*outcome, error) {
			pubs, subs := pairs(1)
			o, err := b.run(p, load.Spec{
				QoS: 1, Publishers: pubs, Subscribers: subs, Window: window, Rate: float64(rate), Unbatched: true,
				Warmup: b.duration(lightWarmup), Measure: max(b.duration(lightWindow), b.measure),
			})
			if o != nil {
				o.value = o.perMsg
			}
			return o, err
		},
	}
}
