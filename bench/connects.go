package main

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/load"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

// Sizes of the CONNECT scenarios.
const (
	stormClients = 5_000
	// This upper bound comes from the limit on open files. A fast broker accepts thousands of
	// clients during the warm-up alone.
	sequentialClients = 10_000
	resumedClients    = 2_500 // upper bound on resumed sessions
	setupConcurrency  = 64    // concurrent CONNECTs while creating sessions
	// Waiting clients give up if no CONNACK arrives for this long.
	connectTimeout = 20 * time.Second
	// A standalone broker that is silent for this long has dropped the remaining connections
	// repeatedly. Waiting longer would only measure the exponential backoff of TCP.
	stormTimeout = 5 * time.Second
)

var (
	connectsPerSecond = unit{name: "connects/s"}

	connectAbout = fmt.Sprintf("Clients connect one at a time with Clean Session 0 and stay connected, up to %d including the warm-up.",
		sequentialClients)
	stormAbout = fmt.Sprintf("%d clients connect as fast as the generator can open connections. ",
		stormClients) + "The rate is measured up to the last CONNACK."
)

func connectScenarios() []scenario {
	return []scenario{
		{
			name: "connect", title: "Sequential CONNECTs, new persistent sessions", unit: costUnit("CONNACK p50 µs"),
			latency: true, ackOnly: true,
			about: connectAbout, run: func(b *bench, p *peer.Process) (*outcome, error) {
				return b.sequentialConnects(b.meter(p), p, false)
			},
		},
		{
			name: "storm", title: "5,000 concurrent CONNECTs, persistent sessions", unit: connectsPerSecond,
			latency: true, ackOnly: true,
			about: stormAbout +
				" If a broker's listen backlog is full (mosquitto's holds 100 connections), the client's kernel retries after one second." +
				fmt.Sprintf(" The remaining clients give up once no CONNACK has arrived for %s.", stormTimeout),
			run: func(b *bench, p *peer.Process) (*outcome, error) {
				return b.storm(b.meter(p), load.Connects{Addr: p.Addr, Clients: b.stormIDs(), Timeout: stormTimeout})
			},
		},
	}
}

// meter returns a meter for the resource usage of p.
func (b *bench) meter(p *peer.Process) *meter { return &meter{brokers: []int{p.PID()}} }

// clientIDs returns n client IDs that no broker has seen yet.
func clientIDs(n int) []string {
	mark := rand.Uint32()
	all := make([]string, n)
	for i := range all {
		all[i] = fmt.Sprintf("bench-%08x-%d", mark, i)
	}
	return all
}

func (b *bench) stormIDs() []string { return clientIDs(b.size(stormClients)) }

// sequentialConnects connects clients with persistent sessions one at a time, for the default
// measurement time. If resumed is true, it creates their sessions first.
func (b *bench) sequentialConnects(m *meter, p *peer.Process, resumed bool) (*outcome, error) {
	s := load.Connects{Addr: p.Addr, Clients: clientIDs(sequentialClients), MaxPending: setupConcurrency, Timeout: connectTimeout}
	if resumed {
		s.Clients = s.Clients[:resumedClients]
		r, err := load.Connect(s)
		if err != nil {
			return nil, fmt.Errorf("create sessions: %w", err)
		}
		r.Disconnect()
		if !r.None() {
			return nil, fmt.Errorf("create sessions: %+v", r.Faults)
		}
		s.Present = true
	}
	s.MaxPending, s.Warmup, s.Measure = 1, warmup, b.measure
	o, err := b.connect(m, s, (*load.Connected).Disconnect)
	if o != nil {
		o.value = float64(o.ack.Quantile(0.5)) / float64(time.Microsecond)
	}
	return o, err
}

// storm connects all clients at once.
func (b *bench) storm(m *meter, s load.Connects) (*outcome, error) {
	s.MaxPending, s.Timeout = len(s.Clients), cmp.Or(s.Timeout, connectTimeout)
	return b.connect(m, s, (*load.Connected).Close)
}

// connect connects the clients of a workload and measures the cost. It calls the given function to
// close their connections.
func (b *bench) connect(m *meter, s load.Connects, end func(*load.Connected)) (*outcome, error) {
	s.OnMeasure = m.record
	r, err := load.Connect(s)
	if r != nil {
		defer end(r)
	}
	err = errors.Join(err, m.err)
	if err != nil {
		return nil, err
	}
	if r.Done == 0 {
		return nil, fmt.Errorf("no client connected within %s: %+v", r.Elapsed, r.Faults)
	}
	o := m.outcome(r.Done, r.Elapsed)
	o.faults, o.ack = r.Faults, r.Time
	return o, nil
}
