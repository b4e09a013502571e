package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/minimqtt"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

const (
	minStoredDevices = 100
	// visitingDevices act at the same time. That is about as many CONNECTs as a node processes at
	// once, so that its records share as few requests as possible.
	visitingDevices = 1000
	// sampledDevices is how many devices return to a new node.
	sampledDevices = 500
	// restingBytes is more than a node's heartbeats write in restingTime, and less than a snapshot.
	restingBytes = 128 << 10
	restingTime  = 3 * time.Second
)

// storedScenario measures a fleet that is too large to be connected at once.
func storedScenario(devices int) scenario {
	return scenario{
		name: "stored", title: "Stored sessions with retained presence", targets: []string{onRocketMQ}, sizes: []int{devices},
		about: "Devices visit one node in turn. Each leaves a persistent session with one subscription, and retained presence.\n" +
			"All nodes have `memoryLimit=1GB`. At a tenth of the fleet and at its full size, the benchmark waits until the\n" +
			"snapshots are written, and then measures three things:\n\n" +
			"- A *new node* starts with an empty `dataDir`, until it is ready. It must count every session, and deliver\n" +
			"  every retained message.\n" +
			"- Up to 500 devices *return* to that node, one at a time. The latency ends when a device has the command that\n" +
			"  was published while it was offline.\n" +
			"- Every tenth device *reconnects* to the first node, publishes \"online\" and loses its link, which publishes\n" +
			"  its will. The bytes include the snapshots that this causes.\n\n" +
			"RocketMQ's commit log is measured before the new node starts. The full size includes the earlier reconnects.",
		columns: []string{
			"visits per second", "first node, MB of memory", "RocketMQ, MB",
			"new node, seconds", "new node, CPU seconds", "new node, session records replayed", "new node, retained records",
			"new node, MB of memory", "new node, MB on disk",
			"return, p50 ms", "return, p99 ms", "reconnect, bytes in RocketMQ",
		},
		transposed: true,
		run:        runStored,
	}
}

// storedFleet is the state of storedScenario.
type storedFleet struct {
	*presenceFleet
	size int // devices that have visited so far
}

func runStored(l *lab, devices int) {
	settings := []string{"memoryLimit=1GB", fmt.Sprint("maxSessions=", 2*devices), fmt.Sprint("maxRetainedTopicNum=", 2*devices)}
	first := l.startNode(settings...)
	if first == nil {
		return
	}
	f := &storedFleet{presenceFleet: l.connectPresenceFleet(0, first)}

	for _, size := range []int{devices / 10, devices} {
		visits := f.growTo(size)
		stored := f.awaitSnapshots()
		values := []float64{visits, f.peakMB(first), float64(stored) / 1e6}

		n, startup := f.measureNewNode(settings)
		if n == nil {
			return
		}
		f.verify(n)
		values = slices.Concat(values, startup, f.measureReturns(n))
		f.nodes = f.nodes[:1]
		f.check(n.Stop())

		values = append(values, f.measureReconnects())
		f.record(row{what: grouped(int64(size)) + " devices", values: values})
	}
}

func (f *storedFleet) progress(format string, args ...any) {
	fmt.Fprintln(os.Stderr, time.Since(epoch).Round(time.Second), fmt.Sprintf(format, args...))
}

// inTurn calls act n times, and reports its progress.
func (f *storedFleet) inTurn(what string, n, atOnce int, act func(i int)) {
	f.each(n, atOnce, func(i int) {
		act(i)
		if (i+1)%10_000 == 0 {
			f.progress("%d of %d %s", i+1, n, what)
		}
	})
}

// growTo lets new devices visit until the fleet has the given size. It returns visits per second.
func (f *storedFleet) growTo(size int) float64 {
	began, before := time.Now(), f.size
	f.inTurn("visits", size-before, visitingDevices, func(i int) {
		f.announce(before+i, device{filter: f.topic("cmd", before+i)}).leave()
	})
	f.size = size
	return float64(size-before) / time.Since(began).Seconds()
}

// awaitSnapshots waits until only heartbeats are written, and returns the size of the commit log.
func (f *storedFleet) awaitSnapshots() (size int64) {
	// Snapshots have a rate limit, so their duration grows with the fleet.
	deadline := time.Now().Add(timeout + time.Duration(f.size)*3*time.Millisecond)
	for round := 0; f.ctx.Err() == nil; round++ {
		now, err := f.cluster.StoredBytes()
		if !f.check(err) || (round > 0 && now-size < restingBytes) {
			return now
		}
		if time.Now().After(deadline) {
			f.fail(errors.New("timed out waiting until the snapshots are written"))
		}

		size = now
		if round%10 == 0 {
			f.progress("waiting for snapshots; RocketMQ has %d MB", size/1e6)
		}
		f.pause(restingTime)
	}
	return size
}

// measureNewNode starts a node and returns its columns. The node is nil if the run has ended.
func (f *storedFleet) measureNewNode(settings []string) (n *peer.Process, values []float64) {
	began := time.Now()
	n = f.startNode(settings...)
	if n == nil {
		return nil, nil
	}
	f.awaitReady(n)

	values = []float64{
		time.Since(began).Seconds(), f.cpuOf(n.PID()).Seconds(), f.metric(n, sessionRecordsRead), f.metric(n, retainedRecordsRead),
		f.peakMB(n), f.diskMB(n),
	}
	f.progress("new node: %.1f s, %.1f s of CPU time, %.0f session records, %.0f MB", values[0], values[1], values[2], values[4])
	return n, values
}

// verify fails the run unless the node has the whole fleet.
func (f *storedFleet) verify(n *peer.Process) {
	for _, name := range []string{"sessions_stored", "rocketmq_retained_messages"} {
		if got := int(f.metric(n, name)); got != f.size {
			f.fail(fmt.Errorf("the new node reports %s=%d, want %d", name, got, f.size))
		}
	}

	var received atomic.Int64
	c := f.connect(n, device{id: "dashboard", busy: true, filter: f.first + "status/+", receive: func([]byte) { received.Add(1) }})
	f.until("the new node has delivered every retained message", func() bool { return received.Load() >= int64(f.size) })
	c.leave()
	f.progress("received %d retained messages", received.Load())
}

// measureReturns returns the median and the 99th percentile of the latency, in milliseconds.
func (f *storedFleet) measureReturns(n *peer.Process) []float64 {
	sample := min(sampledDevices, f.size)
	step := f.size / sample
	backEnd := f.connect(f.servers[0], device{id: "publisher"})
	for i := range sample {
		backEnd.publish(minimqtt.QoS1, f.topic("cmd", i*step), make([]byte, payloadSize))
	}
	backEnd.leave()

	var t latencies
	for i := range sample {
		began, before := time.Now(), t.count()
		c := f.connect(n, device{id: deviceID(i * step), persistent: true, resumes: true, receive: func([]byte) {
			t.add(time.Since(began))
		}})
		f.until("a returning device has its command", func() bool { return t.count() > before })
		c.leave()
	}
	return []float64{float64(t.h.Quantile(0.5)) / 1e6, float64(t.h.Quantile(0.99)) / 1e6}
}

// measureReconnects returns the bytes that RocketMQ stores per reconnect. A tenth of the fleet
// writes enough records to make a snapshot due.
func (f *storedFleet) measureReconnects() float64 {
	before, n := f.awaitSnapshots(), f.size/10
	f.inTurn("reconnects", n, activeDevices, func(i int) { f.announce(10*i, device{resumes: true}).drop() })
	return float64(f.awaitSnapshots()-before) / float64(n)
}

func (l *lab) peakMB(n *peer.Process) float64 {
	_, peak, err := peer.Memory(n.PID())
	l.check(err)
	return float64(peak) / 1e6
}

func (l *lab) diskMB(n *peer.Process) (total float64) {
	l.check(filepath.Walk(n.DataDir(), func(_ string, info fs.FileInfo, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // a compaction has just removed the file
			return nil
		}
		if err == nil {
			total += float64(info.Size()) / 1e6
		}
		return err
	}))
	return total
}
