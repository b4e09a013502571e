package main

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/load"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

const (
	restConns = 5
	// Brokers have periodic tasks, such as publishing $SYS every 10 s. Their first run maps more of
	// the program, so the warm-up includes it. The window covers one whole period.
	restWarmup = 11 * time.Second
	restWindow = 10 * time.Second
)

// restScenarios returns the scenarios that share one observation of idle brokers per round.
func restScenarios() []scenario {
	return []scenario{
		{
			name: "light-rest", title: "At rest", atRest: perMsg,
			unit: costUnit("CPU µs/s"), extra: []metric{{costUnit("wake-ups/s"), wakeups}},
			about: fmt.Sprintf("All brokers run side by side with %d idle connections each, "+
				"and are observed for %s after a warm-up of %s. "+
				"rocketmqtt's console and metrics are enabled, as they are by default.", restConns, restWindow, restWarmup),
		},
		{
			name: "start", title: "Memory at rest", atRest: memory,
			unit: costUnit("resident MiB"), extra: []metric{{costUnit("anonymous MiB"), anonymous}},
			about: fmt.Sprintf("The memory of the brokers at rest, once it has settled and at least %s after startup. "+
				"Anonymous memory excludes the pages of the program, which the kernel can reclaim.", restWarmup+restWindow),
		},
	}
}

// restOutcomes holds an outcome for each broker, with costs per second instead of per delivery.
type restOutcomes []*outcome

// metered returns the first outcome, because all brokers were observed at the same time.
func (r restOutcomes) metered() *outcome { return r[0] }

// tryAtRest observes idle brokers side by side, and returns their outcomes in the given order.
func (b *bench) tryAtRest(kinds ...peer.Kind) (restOutcomes, error) {
	return repeatDisturbed(b, func() (_ restOutcomes, err error) {
		var brokers []*peer.Process
		var conns []*load.Conn
		defer func() {
			for _, p := range brokers {
				err = errors.Join(err, p.Discard())
			}
			closeAll(conns)
		}()
		for _, k := range kinds {
			p, err := peer.Start(k.WithMonitoring(), b.programs, b.base)
			if err != nil {
				return nil, err
			}
			idle, err := load.Idle(p.Addr, restConns)
			brokers, conns = append(brokers, p), append(conns, idle...)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", k.Name, err)
			}
		}

		outcomes, errs := make(restOutcomes, len(kinds)), make([]error, len(kinds))
		var observers sync.WaitGroup
		for i, p := range brokers {
			observers.Go(func() { outcomes[i], errs[i] = b.observeAtRest(p) })
		}
		observers.Wait()
		return outcomes, errors.Join(errs...)
	})
}

func (b *bench) observeAtRest(p *peer.Process) (*outcome, error) {
	time.Sleep(b.duration(restWarmup))
	m := b.meter(p)
	m.record(true)
	time.Sleep(b.duration(restWindow))
	m.record(false)

	elapsed := m.end.at.Sub(m.begin.at)
	o := m.outcome(1, elapsed)
	o.perMsg, o.wakeups, o.written = o.perMsg/elapsed.Seconds(), o.wakeups/elapsed.Seconds(), o.written/elapsed.Seconds()

	var settleErr, memoryErr error
	o.anonymous, settleErr = b.settledMemory(p)
	o.memory, _, memoryErr = peer.Memory(p.PID())
	return o, errors.Join(m.err, settleErr, memoryErr)
}

// outcomeFor returns the outcome of the broker with index i, with the result that s reports.
func (r restOutcomes) outcomeFor(s scenario, i int) *outcome {
	o := *r[i]
	o.value, o.attempts = s.atRest(&o), r.metered().attempts
	return &o
}
