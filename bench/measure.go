package main

import (
	"cmp"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/load"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/stats"
)

// errNoProgress means that the measurement was too short for any message to get through.
var errNoProgress = errors.New("nothing was delivered or acknowledged")

// outcome is the result of one run of a scenario against one broker.
type outcome struct {
	value      float64 // in the scenario's unit
	missedRate bool    // the target rate was not reached
	perMsg     float64 // CPU time per delivery in µs, summed over all nodes
	rocketmq   float64 // RocketMQ's CPU time per delivery in µs, if it is used
	generator  float64 // fraction of one core used by the generator
	others     float64 // fraction of one core used by everything else
	memory     int64   // the broker's resident memory in bytes
	faults     load.Faults
	latency    stats.Histogram
	ack        stats.Histogram
	behind     stats.Histogram
}

// bench holds the settings of one invocation of the command.
type bench struct {
	quick   bool
	measure time.Duration
	// Messages count as lost if nothing arrives for this long. Zero means defaultTimeout.
	timeout  time.Duration
	programs string
	base     string // parent of the brokers' directories
	once     bool   // set by a scenario so that fetch does not repeat its measurement
}

// retryLonger runs a measurement. If no message got through because the machine was busy, it
// retries with a longer measurement time.
func retryLonger[T any](b *bench, run func() (T, error)) (T, error) {
	defer func(original time.Duration) { b.measure = original }(b.measure)
	for {
		result, err := run()
		if !errors.Is(err, errNoProgress) || b.measure >= 2*time.Second {
			return result, err
		}
		b.measure *= 4
	}
}

// size returns n, or a tenth of n in a quick run.
func (b *bench) size(n int) int {
	if b.quick {
		return n / 10
	}
	return n
}

const (
	warmup         = 300 * time.Millisecond
	defaultTimeout = 2 * time.Second
)

// usage is the cumulative CPU time at one moment.
type usage struct {
	at                               time.Time
	broker, rocketmq, generator, all time.Duration
}

// meter records resource usage at the beginning and at the end of a measurement.
type meter struct {
	brokers    []int // process IDs
	rocketmq   int   // process ID, or 0 without RocketMQ
	begin, end usage
	err        error
	memory     int64 // total resident memory of the brokers
}

func (m *meter) record(begin bool) {
	if begin {
		m.begin = m.read()
		return
	}
	m.end = m.read()
	for _, pid := range m.brokers {
		now, _, err := peer.Memory(pid)
		m.memory, m.err = m.memory+now, errors.Join(m.err, err)
	}
}

func (m *meter) read() (u usage) {
	var own syscall.Rusage
	u.at = time.Now()
	cpu := func(pid int) time.Duration {
		d, err := peer.CPU(pid)
		m.err = errors.Join(m.err, err)
		return d
	}
	for _, pid := range m.brokers {
		u.broker += cpu(pid)
	}
	if m.rocketmq > 0 {
		u.rocketmq = cpu(m.rocketmq)
	}
	all, err := peer.Busy()
	u.all = all
	m.err = errors.Join(m.err, err, syscall.Getrusage(syscall.RUSAGE_SELF, &own))
	u.generator = time.Duration(own.Utime.Nano() + own.Stime.Nano())
	return u
}

// outcome computes the rate and the cost per message of the measurement.
func (m *meter) outcome(messages uint64, elapsed time.Duration) *outcome {
	wall := m.end.at.Sub(m.begin.at)
	broker, rocketmq := m.end.broker-m.begin.broker, m.end.rocketmq-m.begin.rocketmq
	generator := m.end.generator - m.begin.generator
	each := func(d time.Duration) float64 {
		return float64(d) / float64(time.Microsecond) / float64(max(messages, 1))
	}
	return &outcome{
		value: float64(messages) / elapsed.Seconds(), perMsg: each(broker), rocketmq: each(rocketmq), memory: m.memory,
		generator: share(generator, wall), others: max(share(m.end.all-m.begin.all-broker-rocketmq-generator, wall), 0),
	}
}

// run runs a workload against a broker and measures the cost per delivery.
func (b *bench) run(p *peer.Process, s load.Spec) (*outcome, error) {
	m := b.meter(p)
	s.Addr, s.TLS, s.Payload = p.Addr, p.TLS, cmp.Or(s.Payload, payload)
	return b.load(m, s, func(r *load.Result) uint64 { return r.Delivered })
}

// load runs a workload for the default measurement time, unless the spec sets its own. The count
// function extracts the number of messages on which the rate and the costs are based.
func (b *bench) load(m *meter, s load.Spec, count func(*load.Result) uint64) (*outcome, error) {
	s.Warmup, s.Measure, s.Timeout, s.OnMeasure = warmup, cmp.Or(s.Measure, b.measure), cmp.Or(b.timeout, defaultTimeout), m.record
	r, err := load.Run(s)
	err = errors.Join(err, m.err)
	if err != nil {
		return nil, err
	}
	n := count(r)
	if n == 0 {
		return nil, fmt.Errorf("%w in %s", errNoProgress, r.Elapsed)
	}
	o := m.outcome(n, r.Elapsed)
	o.faults, o.latency, o.ack, o.behind = r.Faults, r.Latency, r.Ack, r.Behind
	return o, nil
}

func share(used, wall time.Duration) float64 { return float64(used) / float64(max(wall, 1)) }

// publish publishes the messages that a scenario needs as setup. It fails unless all of them are
// acknowledged.
func (b *bench) publish(p *peer.Process, s load.Spec) error {
	s.Addr, s.Payload, s.Timeout = p.Addr, payload, max(b.timeout, 5*time.Second)
	r, err := load.Run(s)
	if err == nil && !r.None() {
		err = fmt.Errorf("%+v", r.Faults)
	}
	return err
}

// fetch measures how fast a client receives the messages that the broker has stored for it. It
// repeats the fetch for the default measurement time and reports the median rate.
func (b *bench) fetch(p *peer.Process, s load.Spec) (*outcome, error) {
	defer func() { b.once = false }()
	var all []*outcome
	var values, costs, generator, others []float64
	for end := time.Now().Add(b.measure); len(all) == 0 || (!b.once && time.Now().Before(end)); {
		o, err := b.run(p, s)
		if err != nil {
			return nil, err
		}
		all = append(all, o)
		values, costs = append(values, o.value), append(costs, o.perMsg)
		generator, others = append(generator, o.generator), append(others, o.others)
	}
	o := all[len(all)-1]
	for _, other := range all[:len(all)-1] {
		o.faults.Add(other.faults)
	}
	o.value, o.perMsg = stats.Summarize(values).Median, stats.Summarize(costs).Median
	o.generator, o.others = stats.Summarize(generator).Median, stats.Summarize(others).Median
	return o, nil
}
