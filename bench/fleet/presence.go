package main

import (
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/minimqtt"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

// activeDevices is how many devices of a presenceFleet act at the same time. With many more,
// CONNECTs time out on a busy machine, and their retries inflate the counts.
const activeDevices = 400

// progressDelay covers the progress record that a session writes within a second of its CONNECT.
const progressDelay = 1500 * time.Millisecond

// presenceFleet is a fleet as the manual recommends it. Each device has a persistent session, a
// subscription to its commands, and retained presence: a will "offline" and a message "online".
// Presence, commands and telemetry each have their own first-level topic.
type presenceFleet struct {
	*lab
	servers []*peer.Process // each device always connects to the same one
	clients []*client
}

// connectPresenceFleet creates the sessions, and leaves the devices connected.
func (l *lab) connectPresenceFleet(devices int, servers ...*peer.Process) *presenceFleet {
	f := &presenceFleet{lab: l, servers: servers, clients: make([]*client, devices)}
	for _, kind := range []string{"status", "cmd", "telemetry"} {
		l.createTopic(servers[0], l.first+kind)
	}
	f.eachDevice(func(i int) { f.goOnline(i, device{filter: f.topic("cmd", i)}) })
	f.awaitViews()
	return f
}

func (f *presenceFleet) eachDevice(act func(i int)) { f.each(len(f.clients), activeDevices, act) }

func (f *presenceFleet) topic(kind string, i int) string {
	return fmt.Sprintf("%s%s/device-%d", f.first, kind, i)
}

func deviceID(i int) string { return fmt.Sprint("device-", i) }

func (f *presenceFleet) goOnline(i int, d device) { f.clients[i] = f.announce(i, d) }

// announce connects a device, and publishes its presence.
func (f *presenceFleet) announce(i int, d device) *client {
	d.id, d.persistent, d.willTopic = deviceID(i), true, f.topic("status", i)
	c := f.connect(f.servers[i%len(f.servers)], d)
	c.publish(minimqtt.QoS1|minimqtt.Retain, d.willTopic, []byte("online"))
	return c
}

// loseLink drops a device's connection, which publishes its will, and reconnects the device.
func (f *presenceFleet) loseLink(i int) {
	f.clients[i].drop()
	f.goOnline(i, device{resumes: true})
}

// reconnect is like loseLink, but the device sends DISCONNECT, which discards its will.
func (f *presenceFleet) reconnect(i int) {
	f.clients[i].leave()
	f.goOnline(i, device{resumes: true})
}

// sendTelemetry returns a function that makes a device publish one message with the given flags.
func (f *presenceFleet) sendTelemetry(flags byte) func(i int) {
	payload := make([]byte, payloadSize)
	return func(i int) { f.clients[i].publish(flags, f.topic("telemetry", i), payload) }
}

// awaitViews waits until every node has read as much of the system logs as the first server, and is
// idle. Low CPU use alone could also mean that the machine is busy with something else.
func (f *presenceFleet) awaitViews() {
	f.pause(progressDelay)
	for _, name := range []string{sessionRecordsRead, retainedRecordsRead} {
		want := f.metric(f.servers[0], name)
		for _, n := range f.nodes {
			f.poll("all nodes have read the system logs", httpPollInterval, func() bool { return f.metric(n, name) >= want })
		}
	}
	f.settle()
}
