package main

import (
	"fmt"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/minimqtt"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/rocketmq"
)

const (
	qos1, qos2 = minimqtt.QoS1, minimqtt.QoS2
	retained   = minimqtt.QoS1 | minimqtt.Retain

	trials        = 7
	windowsInARow = 50
	// loadDuration is the length of a latency measurement, in delays.
	loadDuration = 400
)

// operation is a row of the report.
type operation struct {
	name     string
	run      func(l *lab) []time.Duration
	showTail bool
}

func operations() []operation {
	return []operation{
		{name: "PUBACK, alone", run: repeat(acknowledgment(qos1))},
		{name: "PUBACK, retained", run: repeat(acknowledgment(retained))},
		{name: "PUBCOMP, persistent session", run: repeat(acknowledgment(qos2))},
		{name: "Delivery at QoS 1", run: repeat(delivery(qos1))},
		{name: "Delivery at QoS 2, persistent sessions", run: repeat(delivery(qos2))},
		{name: "CONNACK, persistent session", run: repeat(connack)},
		{name: "CONNACK, takeover with a will", run: repeat(takeover)},
		{name: "50 SUBSCRIBEs in a row, persistent session", run: repeat(subscribes)},
		{name: "A sleeping device connects, subscribes, publishes and gets a command", run: repeat(wakeUp)},
		{name: "Backlog of 2,000 at QoS 1", run: repeat(backlog(qos1, 2000))},
		{name: "Backlog of 400 at QoS 2, 20 in flight", run: repeat(backlog(qos2, 400))},
		{name: "Window: 1 publisher with 20", run: windows(qos1, 1, 20)},
		{name: "Window: 4 publishers with 1", run: windows(qos1, 4, 1)},
		{name: "Window: 4 publishers with 20", run: windows(qos1, 4, 20)},
		{name: "Window: 30 publishers with 1", run: windows(qos1, 30, 1)},
		{name: "Window: 1 publisher with 20, retained", run: windows(retained, 1, 20)},
		{name: "Window: 1 publisher with 20, QoS 2, persistent session", run: windows(qos2, 1, 20)},
		{name: "PUBACK at a steady 10 messages per delay", run: steady, showTail: true},
		{name: "PUBACK for 4 publishers with 20, without their own round trip of 10 delays", run: distant, showTail: true},
	}
}

// trial prepares an operation, and returns the part of it that is timed.
type trial func(l *lab) (timed func())

func repeat(prepare trial) func(*lab) []time.Duration {
	return func(l *lab) (durations []time.Duration) {
		for range trials {
			timed := prepare(l)
			l.settle()
			began := time.Now()
			timed()
			durations = append(durations, time.Since(began))
		}
		return durations
	}
}

// newClient connects a client with a new ID. QoS 2 is measured with persistent sessions.
func (l *lab) newClient(flags byte) *client { return l.connect(l.near(), l.name(), flags == qos2) }

func acknowledgment(flags byte) trial {
	return func(l *lab) func() {
		c, topic := l.newClient(flags), l.name()
		return func() {
			c.publish(flags, topic)
			c.awaitAck(flags)
		}
	}
}

func delivery(flags byte) trial {
	return func(l *lab) func() {
		publisher, topic := l.newClient(flags), l.name()
		subscriber := l.connect(l.far(), topic, flags == qos2)
		subscriber.subscribe(flags>>1, topic)
		return func() {
			publisher.publish(flags, topic)
			subscriber.awaitMessages(1)
		}
	}
}

func connack(l *lab) func() {
	return func() { l.connect(l.near(), l.name(), true) }
}

func takeover(l *lab) func() {
	id := l.name()
	connect := minimqtt.AppendConnectWithWill(nil, id, false, id, "offline")
	l.open(l.near(), connect)
	return func() { l.open(l.far(), connect) }
}

func subscribes(l *lab) func() {
	const n = 50
	c := l.connect(l.near(), l.name(), true)
	return func() {
		for i := range uint16(n) {
			c.write(minimqtt.AppendSubscribe(nil, 1+i, 1, l.name()))
		}
		for range n {
			c.await(minimqtt.SUBACK)
		}
	}
}

// offlineSession creates a session that has n messages waiting. Its ID is also its topic.
func (l *lab) offlineSession(flags byte, n int) (id string) {
	id = l.name()
	c := l.connect(l.far(), id, true)
	c.subscribe(flags>>1, id)
	c.leave()
	l.connect(l.near(), l.name(), false).pipeline(flags, id, n, n)
	return id
}

func wakeUp(l *lab) func() {
	id := l.offlineSession(qos1, 1)
	return func() {
		c := l.connect(l.far(), id, true)
		c.subscribe(1, id)
		c.publish(qos1, l.name())
		c.awaitAck(qos1)
		c.awaitMessages(1)
	}
}

func backlog(flags byte, n int) trial {
	return func(l *lab) func() {
		id := l.offlineSession(flags, n)
		return func() { l.connect(l.far(), id, true).awaitMessages(n) }
	}
}

// pipeline publishes total messages, of which up to window are in flight.
func (c *client) pipeline(flags byte, topic string, window, total int) {
	for i := range total + window {
		if i >= window && !c.awaitAck(flags) {
			return
		}
		if i < total {
			c.publish(flags, topic)
		}
	}
}

// together connects n publishers, runs f for all of them at once, and returns how long that took.
func (l *lab) together(n int, flags byte, f func(c *client, topic string)) time.Duration {
	publishers := map[string]*client{}
	for range n {
		publishers[l.name()] = l.newClient(flags)
	}
	l.settle()
	began := time.Now()
	var running sync.WaitGroup
	for topic, c := range publishers {
		running.Go(func() { f(c, topic) })
	}
	running.Wait()
	return time.Since(began)
}

func windows(flags byte, publishers, window int) func(*lab) []time.Duration {
	return func(l *lab) (durations []time.Duration) {
		for range 3 {
			took := l.together(publishers, flags, func(c *client, topic string) { c.pipeline(flags, topic, window, windowsInARow*window) })
			durations = append(durations, took/windowsInARow)
		}
		return durations
	}
}

// scheduled publishes a QoS 1 message at each time that arrives on due, and returns the latencies
// of the first total PUBACKs. After each of them, it calls acked.
func (c *client) scheduled(topic string, total int, due <-chan time.Time, acked func()) (latencies []time.Duration) {
	sent, done := make(chan time.Time, total), make(chan struct{})
	defer close(done)
	go func() {
		for range total {
			select {
			case at := <-due:
				rocketmq.SleepUntil(at)
				sent <- time.Now()
				c.publish(qos1, topic)
			case <-done:
				return
			}
		}
	}()
	for len(latencies) < total && c.awaitAck(qos1) {
		latencies = append(latencies, time.Since(<-sent))
		acked()
	}
	return latencies
}

func steady(l *lab) (latencies []time.Duration) {
	const perDelay = 10
	l.together(1, qos1, func(c *client, topic string) {
		due, began := make(chan time.Time, perDelay*loadDuration), time.Now()
		for i := range cap(due) {
			due <- began.Add(time.Duration(i) * l.delay / perDelay)
		}
		latencies = c.scheduled(topic, cap(due), due, func() {})
	})
	return latencies
}

func distant(l *lab) (latencies []time.Duration) {
	const publishers, window, roundTrip = 4, 20, 10
	var mu sync.Mutex
	var started int
	l.together(publishers, qos1, func(c *client, topic string) {
		// Spread the publishers over the round trip.
		mu.Lock()
		first := time.Now().Add(time.Duration(started) * roundTrip * l.delay / publishers)
		started++
		mu.Unlock()

		due := make(chan time.Time, 2*window)
		for range window {
			due <- first
		}
		own := c.scheduled(topic, window*loadDuration/roundTrip, due, func() { due <- time.Now().Add(roundTrip * l.delay) })
		mu.Lock()
		latencies = append(latencies, own...)
		mu.Unlock()
	})
	return latencies
}

// warmUp makes RocketMQ's JVM compile the code for sends and pulls, and makes both nodes read the
// topic.
func (l *lab) warmUp() {
	for _, n := range l.nodes {
		l.connect(n, l.name(), true).subscribe(1, fmt.Sprint(rocketmq.First, "/unused"))
	}
	l.together(32, qos2, func(c *client, topic string) { c.pipeline(qos2, topic, 20, 20*windowsInARow) })
}
