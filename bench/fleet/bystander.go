package main

import (
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/minimqtt"
)

var bystander = scenario{
	name: "bystander", title: "What every node pays", targets: []string{onRocketMQ}, sizes: []int{10_000},
	about: "One node serves 10,000 devices with persistent sessions and retained presence. A second node, the *bystander*,\n" +
		"has no clients, so it shows what each further node costs. Telemetry has 100 bytes and no subscriber. Each event\n" +
		"occurs in a burst, with 400 devices active at a time, and then at a steady rate. The figures are per event,\n" +
		"after subtracting the idle cost, and include the snapshots and rewritten records of that period. Records, bytes\n" +
		"from RocketMQ and pulls are the bystander's. Sends are the total of both nodes. A proxy counts the traffic.",
	columns: []string{
		"events per second", "session records", "retained records", "bytes", "pulls", "sends",
		"bystander CPU, µs", "serving node CPU, µs", "RocketMQ CPU, µs",
	},
	run: runBystander,
}

// bystanderCluster is the state of the scenario bystander.
type bystanderCluster struct {
	*presenceFleet
	server, bystander *meteredNode
}

func runBystander(l *lab, devices int) {
	c := &bystanderCluster{server: l.startMeteredNode(), bystander: l.startMeteredNode()}
	if l.ctx.Err() != nil {
		return
	}
	c.presenceFleet = l.connectPresenceFleet(l.scaled(devices), c.server.Process)
	steady := time.Duration(l.pacedSeconds()) * time.Second

	var samples []sample
	measure := func(what string, act func(i int), burstRounds, steadyRate int) {
		samples = append(samples, c.takeSample(what+", burst", burstRounds*len(c.clients), func() {
			for range burstRounds {
				c.eachDevice(act)
			}
		}))
		events := l.scaled(steadyRate) * l.pacedSeconds()
		samples = append(samples, c.takeSample(what+", steady", events, func() { c.paceDevices(events, steady, act) }))
	}

	const publishRate, reconnectRate = 1000, 280 // 280 per second is a million per hour
	measure("QoS 1 publish", c.sendTelemetry(minimqtt.QoS1), 10, publishRate)
	measure("QoS 2 publish", c.sendTelemetry(minimqtt.QoS2), 3, publishRate)
	measure("DISCONNECT and reconnect", c.reconnect, 1, reconnectRate)
	// RocketMQ has warmed up by now, and the retained log is still too short to be rewritten.
	idle := c.takeSample("one idle second", 0, func() { l.pause(steady) })
	measure("broken link and reconnect", c.loseLink, 1, reconnectRate)
	measure("retained QoS 1 publish", c.sendTelemetry(minimqtt.QoS1|minimqtt.Retain), 10, publishRate)

	l.record(row{what: idle.what, values: append([]float64{0}, idle.perSecond()...)})
	for _, s := range samples {
		l.record(row{what: s.what, values: append([]float64{s.rate}, s.perEvent(idle.perSecond())...)})
	}
}

// paceDevices makes the devices act in turn, at even intervals over the duration d. A device that
// waits for the node does not delay the next one.
func (c *bystanderCluster) paceDevices(events int, d time.Duration, act func(i int)) {
	busy := make([]sync.Mutex, len(c.clients))
	var running sync.WaitGroup
	c.pace(events, d, func(event int) {
		i := event % len(c.clients)
		busy[i].Lock()
		running.Go(func() {
			defer busy[i].Unlock()
			act(i)
		})
	})
	running.Wait()
}

// readCounters returns the running totals, in the order of the scenario's columns.
func (c *bystanderCluster) readCounters() []float64 {
	micros := func(pid int) float64 { return float64(c.cpuOf(pid).Microseconds()) }
	traffic := c.bystander.meter.Traffic()
	return []float64{
		c.metric(c.bystander.Process, sessionRecordsRead), c.metric(c.bystander.Process, retainedRecordsRead),
		float64(traffic.Received), float64(traffic.Pulls), float64(traffic.Sends + c.server.meter.Traffic().Sends),
		micros(c.bystander.PID()), micros(c.server.PID()), micros(c.cluster.PID()),
	}
}

// sample is the cost of a number of events, including the background work that follows them.
type sample struct {
	what   string
	events int
	rate   float64       // events per second
	took   time.Duration // until the background work has ended
	costs  []float64     // see readCounters
}

func (c *bystanderCluster) takeSample(what string, events int, load func()) sample {
	before, began := c.readCounters(), time.Now()
	load()
	s := sample{what: what, events: events, rate: float64(events) / time.Since(began).Seconds()}

	c.awaitViews()
	s.costs, s.took = c.readCounters(), time.Since(began)
	for i := range s.costs {
		s.costs[i] -= before[i]
	}
	return s
}

func (s *sample) perSecond() (costs []float64) {
	for _, cost := range s.costs {
		costs = append(costs, cost/s.took.Seconds())
	}
	return costs
}

// perEvent returns what one event adds to the idle costs, which are given per second.
func (s *sample) perEvent(idle []float64) (costs []float64) {
	for i, cost := range s.costs {
		costs = append(costs, max(cost-idle[i]*s.took.Seconds(), 0)/float64(s.events))
	}
	return costs
}
