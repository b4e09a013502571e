package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/rpc"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/minimqtt"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

const (
	minConnectedDevices = 100
	probeInterval       = 20 * time.Millisecond
	newClientInterval   = 100 * time.Millisecond
	// A message counts as missing once no other has arrived for this long.
	missingAfter = 45 * time.Second
)

const connectedMethod = `
Each device has a persistent session, a retained will, retained presence and two subscriptions. %d devices connect
at a time. The node has default settings, except for the limits on connections and rates, and 12 GB of memory.

The node is a process that embeds the broker, and its devices connect in memory. Each such connection has a
goroutine and buffers that a socket would not need, so memory and garbage collection cost more than with TCP. The
*devices' CPU time* is that of their goroutines in a CPU profile, including the garbage collection that they
assist in. The rest of the process is the *broker's CPU time*, including the scheduler and all background garbage
collection. Both include the %.1f s after a phase. The idle cost is the lowest of three periods, which are too
short to include Go's periodic garbage collection.

Another process publishes over TCP every %d ms (every second while the node is idle), and records its *slowest
PUBACK*. It also sends the broadcast and receives the wills. *Stored every session* is 1 if the shutdown logged no
warning and returned no error, and otherwise 0.
`

// connectedScenarios measure a node with many connected devices, and one with a tenth of them.
func connectedScenarios(devices int) []scenario {
	first := []phase{connectPhase, idlePhase, broadcastPhase, listPhase, shutdownPhase, startupPhase, reconnectPhase}
	newScenario := func(target, title, about string, phases ...phase) scenario {
		s := scenario{name: "connected-" + target, title: title, about: about, transposed: true}
		s.targets, s.sizes = []string{target}, []int{devices / 10, devices}
		for _, p := range phases {
			for _, figure := range p.figures {
				s.columns = append(s.columns, p.name+", "+figure)
			}
		}
		s.run = func(l *lab, size int) { runConnected(l, size, phases) }
		return s
	}
	return []scenario{
		newScenario(standalone, "Standalone", "The broker syncs before it acknowledges.", slices.Concat(first, []phase{breakPhase})...),
		newScenario(onRocketMQ, "On RocketMQ",
			"A second node joins before the *crash*, in which the first is killed with `kill -9`. Half of the devices start to return\n"+
				"to the second node at once, while a new client ID connects to it ten times per second. The phase ends when they are\n"+
				"back and the wills of the other half have arrived. Those devices then return too. From the crash on, the figures\n"+
				"describe the second node.",
			slices.Concat(first, []phase{crashPhase, breakPhase})...),
	}
}

// phase is a step of a connected scenario. run returns a value for each of the figures.
type phase struct {
	name    string
	figures []string
	run     func(f *connectedFleet) []float64
}

// withCosts returns the names of the figures of connectedFleet.timed, followed by more.
func withCosts(more ...string) []string {
	return append([]string{"seconds", "broker's CPU seconds", "devices' CPU seconds", "slowest PUBACK ms"}, more...)
}

var (
	connectPhase = phase{
		"connecting", withCosts("refused CONNECTs", "KB of heap and stacks per device", "MB of memory"), (*connectedFleet).connectFirst,
	}
	idlePhase      = phase{"idle", []string{"% of a core", "slowest PUBACK ms"}, (*connectedFleet).idle}
	broadcastPhase = phase{"broadcast", withCosts("missing messages"), (*connectedFleet).broadcast}
	listPhase      = phase{"GET /clients", withCosts(), (*connectedFleet).listClients}
	shutdownPhase  = phase{"shutdown", []string{"seconds", "broker's CPU seconds", "stored every session"}, (*connectedFleet).shutDown}
	startupPhase   = phase{"startup", []string{"seconds", "broker's CPU seconds"}, (*connectedFleet).startAgain}
	reconnectPhase = phase{"reconnecting", withCosts("refused CONNECTs"), (*connectedFleet).reconnect}
	crashPhase     = phase{"crash", withCosts(
		"missing wills", "refused CONNECTs of devices", "slowest CONNACK ms of devices",
		"refused CONNECTs of new client IDs", "slowest CONNACK ms of new client IDs",
	), (*connectedFleet).crashNode}
	breakPhase = phase{"all links break", withCosts("missing wills"), (*connectedFleet).breakLinks}
)

// connectedFleet is the state of a connected scenario.
type connectedFleet struct {
	*lab
	Fleet
	phase   string
	node    *peer.Process // the Host that is being measured
	control *rpc.Client
	logged  int // bytes of the node's log that have been printed
	wills   *willCounter
}

func runConnected(l *lab, size int, phases []phase) {
	f := &connectedFleet{lab: l, Fleet: Fleet{Size: size, Prefix: l.first}}
	if !f.startHost() {
		return
	}
	for _, kind := range []string{"status", "cmd", "ota", "probe"} {
		l.createTopic(f.node, l.first+kind)
	}

	var values []float64
	for _, p := range phases {
		if l.ctx.Err() != nil {
			return
		}
		f.phase = p.name
		more := p.run(f)
		f.printLog()
		for i, v := range more {
			fmt.Fprintf(os.Stderr, "%s %s, %d devices: %s, %s: %s\n",
				time.Since(epoch).Round(time.Second), l.target, size, p.name, p.figures[i], rounded(v))
		}
		values = append(values, more...)
	}
	l.record(row{what: grouped(int64(size)) + " devices", values: values})
}

// startHost starts a node, which is measured from now on.
func (f *connectedFleet) startHost() bool {
	self, err := os.Executable()
	if !f.check(err) {
		return false
	}
	settings := []string{fmt.Sprint("maxConn=", 2*f.Size+10_000), "memoryLimit=12GB", "maxConnectRatePerAddress=0"}
	if f.target == onRocketMQ {
		settings = append(settings, f.clusterSettings(f.cluster.Namesrv())...)
	}
	f.node = f.startKind(peer.Node(settings...).WithProgram(self))
	return f.node != nil && f.attach()
}

// attach connects to a node that has just started, and waits until it is ready.
func (f *connectedFleet) attach() bool {
	control, err := rpc.Dial("unix", controlSocket(f.node.DataDir()))
	if !f.check(err) {
		return false
	}
	context.AfterFunc(f.ctx, func() { _ = control.Close() }) // ends the calls in flight
	f.control, f.logged = control, 0
	f.awaitReady(f.node)
	return f.ctx.Err() == nil
}

// call calls a method of Host.
func (f *connectedFleet) call(method string, argument, result any) {
	if err := f.control.Call("Host."+method, argument, result); err != nil {
		f.fail(fmt.Errorf("%s: %w", f.phase, err))
	}
}

// printLog prints and returns the warnings and errors that the node has logged since the last call.
func (f *connectedFleet) printLog() string {
	log, err := os.ReadFile(f.node.LogFile())
	if !f.check(err) {
		return ""
	}
	news := string(log[f.logged:])
	f.logged = len(log)
	fmt.Fprint(os.Stderr, news)
	return news
}

// profiled runs act, and returns the CPU seconds of the broker and of the devices.
func (f *connectedFleet) profiled(act func()) (broker, devices float64) {
	file := ""
	if f.profiles != "" {
		name := fmt.Sprintf("%s-%d-%s.pprof", f.target, f.Size, f.phase)
		file = filepath.Join(f.profiles, strings.NewReplacer(" /", "-", " ", "-").Replace(name))
	}
	f.call("StartProfile", file, nil)
	before := f.cpuOf(f.node.PID())
	act()
	total := f.cpuOf(f.node.PID()) - before

	var ofDevices time.Duration
	f.call("StopProfile", None{}, &ofDevices)
	return max(total-ofDevices, 0).Seconds(), ofDevices.Seconds()
}

// probed runs act while a client publishes, and returns its slowest PUBACK in milliseconds.
func (f *connectedFleet) probed(interval time.Duration, act func()) float64 {
	c := f.connect(f.node, device{id: "probe"})
	defer c.leave()
	var slowest time.Duration
	repeatDuring(interval, act, func() {
		began := time.Now()
		c.publish(minimqtt.QoS1, f.first+"probe/x", nil)
		slowest = max(slowest, time.Since(began))
	})
	return milliseconds(slowest)
}

// repeatDuring calls step on another goroutine, at once and then after each interval, until act has
// returned.
func repeatDuring(interval time.Duration, act, step func()) {
	done := make(chan struct{})
	var steps sync.WaitGroup
	steps.Go(func() {
		for {
			step()
			select {
			case <-done:
				return
			case <-time.After(interval):
			}
		}
	})
	act()
	close(done)
	steps.Wait()
}

func milliseconds(d time.Duration) float64 { return float64(d) / 1e6 }

// timed runs act, and returns the figures that withCosts names. All but the duration include the
// progress records that the sessions write afterwards.
func (f *connectedFleet) timed(act func()) []float64 {
	var seconds, broker, devices float64
	slowest := f.probed(probeInterval, func() {
		broker, devices = f.profiled(func() {
			began := time.Now()
			act()
			seconds = time.Since(began).Seconds()
			f.pause(min(progressDelay, f.duration))
		})
	})
	return []float64{seconds, broker, devices, slowest}
}

// awaitAll waits until count reaches want, and returns how many are missing.
func (f *connectedFleet) awaitAll(want int, count func() int) float64 {
	n := 0
	for changed := time.Now(); n < want && time.Since(changed) < missingAfter && f.ctx.Err() == nil; f.pause(10 * time.Millisecond) {
		if now := count(); now != n {
			n, changed = now, time.Now()
		}
	}
	return float64(want - n)
}

// connectUpTo connects devices until the node has the first n of them.
func (f *connectedFleet) connectUpTo(n int) (result Connects) {
	part := f.Fleet
	part.Size = n
	f.call("Connect", part, &result)
	f.Resumes = true
	return result
}

func (f *connectedFleet) connectFirst() []float64 {
	var before, after int64
	f.call("Memory", None{}, &before)
	values := f.reconnect()
	f.call("Memory", None{}, &after)
	return append(values, float64(after-before)/1e3/float64(f.Size), f.peakMB(f.node))
}

func (f *connectedFleet) reconnect() []float64 {
	var result Connects
	values := f.timed(func() { result = f.connectUpTo(f.Size) })
	return append(values, float64(result.Refused))
}

func (f *connectedFleet) idle() []float64 {
	period := f.duration / 12
	// Compactions and snapshots follow the CONNECTs, so the quietest of several periods counts.
	share, slowest := 1.0, 0.0
	for range 3 {
		slowest = max(slowest, f.probed(time.Second, func() {
			cpu, _ := f.profiled(func() { f.pause(period) })
			share = min(share, cpu/period.Seconds())
		}))
	}
	return []float64{100 * share, slowest}
}

func (f *connectedFleet) broadcast() []float64 {
	f.call("ExpectBroadcast", None{}, nil)
	var missing float64
	values := f.timed(func() {
		f.publishOne(f.node, f.broadcastTopic(), 2)
		missing = f.awaitAll(f.Size, func() (n int) {
			f.call("Received", None{}, &n)
			return n
		})
	})
	return append(values, missing)
}

func (f *connectedFleet) listClients() []float64 {
	var console string
	f.call("Console", None{}, &console)
	return f.timed(func() {
		if status, page := f.get(console + "/clients"); status != http.StatusOK || !strings.Contains(page, "device-") {
			f.fail(fmt.Errorf("GET /clients lists no device, and has the status %d", status))
		}
	})
}

func (f *connectedFleet) shutDown() []float64 {
	if open := int(f.metric(f.node, "connections_open")); open < f.Size {
		f.fail(fmt.Errorf("only %d connections are still open", open))
	}
	var failure string
	var seconds float64
	cpu, _ := f.profiled(func() {
		began := time.Now()
		f.call("Shutdown", None{}, &failure)
		seconds = time.Since(began).Seconds()
	})
	// A shutdown that gives up on the sessions may still end without an error, but then it warns.
	if warnings := f.printLog(); failure != "" || warnings != "" {
		fmt.Fprintln(os.Stderr, "the shutdown was incomplete:", failure)
		return []float64{seconds, cpu, 0}
	}
	return []float64{seconds, cpu, 1}
}

func (f *connectedFleet) startAgain() []float64 {
	f.check(f.node.Shutdown())
	began := time.Now()
	if !f.check(f.node.Resume()) || !f.attach() {
		return nil
	}
	return []float64{time.Since(began).Seconds(), f.cpuOf(f.node.PID()).Seconds()}
}

func (f *connectedFleet) crashNode() []float64 {
	victim := f.node
	if !f.startHost() {
		return nil
	}
	early := f.Size / 2
	f.watchWills(early) // a device that returns within willGrace has no will

	var returning, fresh Connects
	var missing float64
	values := f.timed(func() {
		fresh = f.connectNewClientsDuring(func() {
			f.crash(victim)
			returning = f.connectUpTo(early)
			missing = f.awaitAll(f.Size-early, f.wills.count)
		})
	})
	f.check(victim.Stop())
	f.connectUpTo(f.Size)
	return append(values, missing,
		float64(returning.Refused), milliseconds(returning.Slowest), float64(fresh.Refused), milliseconds(fresh.Slowest))
}

// connectNewClientsDuring runs act while clients create persistent sessions. A client that waits
// does not delay the next one.
func (f *connectedFleet) connectNewClientsDuring(act func()) (result Connects) {
	var mu sync.Mutex
	var clients sync.WaitGroup
	var ids atomic.Int64
	repeatDuring(newClientInterval, act, func() {
		clients.Go(func() {
			c, began := &client{l: f.lab}, time.Now()
			err := c.open(f.node, &device{id: fmt.Sprint("new-", ids.Add(1)), persistent: true})
			c.drop()
			mu.Lock()
			defer mu.Unlock()
			result.add(time.Since(began), err == nil)
		})
	})
	clients.Wait()
	return result
}

func (f *connectedFleet) breakLinks() []float64 {
	f.watchWills(0)
	var missing float64
	values := f.timed(func() {
		f.call("BreakLinks", None{}, nil)
		missing = f.awaitAll(f.Size, f.wills.count)
	})
	return append(values, missing)
}

// watchWills starts to count the wills of the devices from the given one on. The first call
// subscribes to them, and waits for the retained presence.
func (f *connectedFleet) watchWills(first int) {
	if f.wills == nil {
		f.wills = &willCounter{seen: map[int]bool{}}
		var received atomic.Int64
		f.connect(f.node, device{id: "watcher", busy: true, filter: f.first + "status/+", receive: func(payload []byte) {
			f.check(f.wills.add(payload))
			received.Add(1)
		}})
		if f.awaitAll(f.Size, func() int { return int(received.Load()) }) > 0 {
			f.fail(errors.New("the retained presence of some devices is missing"))
		}
	}
	f.wills.reset(first)
}

// willCounter counts the devices whose will has arrived, so that a duplicate cannot hide a loss.
type willCounter struct {
	mu    sync.Mutex
	first int // lower devices are ignored
	seen  map[int]bool
}

func (w *willCounter) add(payload []byte) error {
	number, isWill := bytes.CutPrefix(payload, []byte(willPrefix))
	if !isWill {
		return nil
	}
	i, err := strconv.Atoi(string(number))
	w.mu.Lock()
	defer w.mu.Unlock()
	if i >= w.first {
		w.seen[i] = true
	}
	return err
}

func (w *willCounter) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.seen)
}

func (w *willCounter) reset(first int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.first = first
	clear(w.seen)
}
