package main

import (
	"cmp"
	"errors"
	"fmt"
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
	anonymous  int64   // the part of memory that is not mapped from files
	wakeups    float64 // per delivery
	written    float64 // bytes written to disk per delivery
	stolen     float64 // fraction of the machine's CPU time that the hypervisor withheld
	attempts   int     // how often the measurement ran
	round      int     // counted from 1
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
	attempts int // maximum number of runs of a disturbed measurement
	began    time.Time
	programs string
	base     string // parent of the brokers' directories
	once     bool   // set by a scenario so that fetch does not repeat its measurement
}

// size returns n, or a tenth of n in a quick run.
func (b *bench) size(n int) int {
	if b.quick {
		return n / 10
	}
	return n
}

// duration returns d, or a tenth of d in a quick run.
func (b *bench) duration(d time.Duration) time.Duration {
	if b.quick {
		return d / 10
	}
	return d
}

const (
	warmup         = 300 * time.Millisecond
	defaultTimeout = 2 * time.Second
)

// run runs a workload against a broker and measures the cost per delivery.
func (b *bench) run(p *peer.Process, s load.Spec) (*outcome, error) {
	m := b.meter(p)
	s.Addr, s.TLS, s.Payload = p.Addr, p.TLS, cmp.Or(s.Payload, payload)
	return b.load(m, s, func(r *load.Result) uint64 { return r.Delivered })
}

// load runs a workload for the default measurement time, unless the spec sets its own. The count
// function extracts the number of messages on which the rate and the costs are based.
func (b *bench) load(m *meter, s load.Spec, count func(*load.Result) uint64) (*outcome, error) {
	s.Warmup, s.Measure = cmp.Or(s.Warmup, warmup), cmp.Or(s.Measure, b.measure)
	s.Timeout, s.OnMeasure = cmp.Or(b.timeout, defaultTimeout), m.record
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
	for end := time.Now().Add(b.measure); len(all) == 0 || (!b.once && time.Now().Before(end)); {
		o, err := b.run(p, s)
		if err != nil {
			return nil, err
		}
		all = append(all, o)
	}
	o := all[len(all)-1]
	for _, other := range all[:len(all)-1] {
		o.faults.Add(other.faults)
		o.stolen += other.stolen
	}
	o.stolen /= float64(len(all))
	o.value, o.perMsg, o.wakeups = summarize(all, value).Median, summarize(all, perMsg).Median, summarize(all, wakeups).Median
	o.generator, o.others = summarize(all, generator).Median, summarize(all, others).Median
	return o, nil
}
