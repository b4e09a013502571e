package main

import (
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/stats"
)

// usage is the cumulative resource usage of all nodes and of the RocketMQ broker.
type usage struct {
	cpu, rocketmqCPU time.Duration
	read, peak       int64
}

func (l *lab) usage() (u usage) {
	must := func(n int64, err error) int64 { l.check(err); return n }
	for _, n := range l.nodes {
		_, peak, err := peer.Memory(n.PID())
		u.peak = max(u.peak, must(peak, err))
		u.cpu += l.cpuOf(n.PID())
		u.read += must(peer.BytesRead(n.PID()))
	}
	if l.target == onRocketMQ {
		u.rocketmqCPU = l.cpuOf(l.cluster.PID())
	}
	return u
}

func (l *lab) cpuOf(pid int) time.Duration {
	d, err := peer.CPU(pid)
	l.check(err)
	return d
}

// latencies is a histogram that is safe for concurrent use.
type latencies struct {
	mu sync.Mutex
	h  stats.Histogram
}

func (t *latencies) add(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.h.Add(d)
}

func (t *latencies) count() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return int(t.h.N())
}

// row is one measurement.
type row struct {
	target, what, note string
	usage
	count    int // number of devices or messages
	took     time.Duration
	p50, p99 time.Duration

	values []float64 // if set, one for each of the scenario's columns, instead of the figures above
}

// measure runs f and records a row. f returns the count by which CPU time is divided.
func (l *lab) measure(what string, t *latencies, f func() (count int, note string)) {
	for _, n := range l.nodes {
		l.check(peer.ResetPeak(n.PID()))
	}
	before, began := l.usage(), time.Now()
	r := row{what: what}
	r.count, r.note = f()
	r.took, r.usage = time.Since(began), l.usage()
	r.cpu, r.rocketmqCPU, r.read = r.cpu-before.cpu, r.rocketmqCPU-before.rocketmqCPU, r.read-before.read
	t.mu.Lock()
	r.p50, r.p99 = t.h.Quantile(0.5), t.h.Quantile(0.99)
	t.mu.Unlock()
	l.record(r)
}

// record adds a row to the report, unless the run has failed.
func (l *lab) record(r row) {
	r.target = l.target
	if l.ctx.Err() == nil {
		l.rows = append(l.rows, r)
		fmt.Fprintln(os.Stderr, r.target, r.what, r.figures(l.scenario), r.note)
	}
}

// The figures of a scenario that has no values of its own.
const (
	colSeconds     = "seconds"
	colCPU         = "CPU µs"
	colRocketMQCPU = "RocketMQ CPU µs"
	colRead        = "MB read"
	colMemory      = "MB of memory"
	colP50         = "p50 ms"
	colP99         = "p99 ms"
)

// figures returns the row's figures by name. A failed measurement has none.
func (r *row) figures(s *scenario) map[string]float64 {
	all := map[string]float64{}
	for i, v := range r.values {
		all[s.columns[i]] = v
	}
	if r.count == 0 {
		return all
	}

	all[colSeconds] = r.took.Seconds()
	all[colCPU] = float64(r.cpu) / 1e3 / float64(r.count)
	all[colRead], all[colMemory] = float64(r.read)/1e6, float64(r.peak)/1e6
	if r.target == onRocketMQ {
		all[colRocketMQCPU] = float64(r.rocketmqCPU) / 1e3 / float64(r.count)
	}
	if r.p99 > 0 {
		all[colP50], all[colP99] = float64(r.p50)/1e6, float64(r.p99)/1e6
	}
	return all
}
