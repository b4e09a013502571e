package main

import (
	"errors"
	"syscall"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

// usage is the cumulative resource usage at one moment.
type usage struct {
	at                          time.Time
	broker, rocketmq, generator time.Duration
	machine                     peer.MachineTimes
	wakeups, written            int64
}

// meter records resource usage at the beginning and at the end of a measurement.
type meter struct {
	brokers    []int // process IDs
	rocketmq   int   // process ID, or 0 without RocketMQ
	begin, end usage
	err        error
	memory     int64 // total resident memory of the brokers
	anonymous  int64
}

func (m *meter) record(begin bool) {
	if begin {
		m.begin = m.read()
		return
	}
	m.end = m.read()
	for _, pid := range m.brokers {
		now, _, err := peer.Memory(pid)
		anonymous, anonymousErr := peer.AnonymousMemory(pid)
		m.memory, m.anonymous, m.err = m.memory+now, m.anonymous+anonymous, errors.Join(m.err, err, anonymousErr)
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
		wakeups, err := peer.Wakeups(pid)
		written, _ := peer.BytesWritten(pid) // not every kernel has I/O accounting
		u.wakeups, u.written, m.err = u.wakeups+wakeups, u.written+written, errors.Join(m.err, err)
	}
	if m.rocketmq > 0 {
		u.rocketmq = cpu(m.rocketmq)
	}
	all, err := peer.MachineCPU()
	u.machine = all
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
	before, after := m.begin.machine, m.end.machine
	return &outcome{
		value: float64(messages) / elapsed.Seconds(), perMsg: each(broker), rocketmq: each(rocketmq), memory: m.memory,
		generator: share(generator, wall), others: max(share(after.Busy-before.Busy-broker-rocketmq-generator, wall), 0),
		anonymous: m.anonymous, stolen: share(after.Stolen-before.Stolen, after.Total-before.Total),
		wakeups: float64(max(m.end.wakeups-m.begin.wakeups, 0)) / float64(max(messages, 1)),
		written: float64(m.end.written-m.begin.written) / float64(max(messages, 1)),
	}
}

func share(used, wall time.Duration) float64 { return float64(used) / float64(max(wall, 1)) }
