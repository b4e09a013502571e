package model

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
)

const (
	willGrace   = 3 * time.Second
	segmentSize = mb
	maxPacket   = 512 * kb
)

// A broker runs the nodes of one site.
type broker struct {
	*site
	w        *world
	settings []string
	operator *device  // the publisher of messages that are sent through the API
	archive  *archive // the latest backup, or nil
	diskSize int64
	clock    systemClock
	nodes    []*process
	stopped  *process     // the node that stop-node has taken out of nodes, or nil
	rocketmq *rocketMQ    // nil if the broker is standalone
	repairs  []func()     // end the current faults
	heapUsed atomic.Int64 // what the nodes measure, in percent of their budget

	slowUntil atomic.Int64 // see slowDisk
}

// A process is one node, across its restarts.
type process struct {
	*broker
	machine
	dataDir string
	disk    *crashfs.FS
	doomed  func() // ends the outage that began when a power loss was scheduled; may be nil

	clockAhead   atomic.Int64 // of the rest of the cluster, in nanoseconds
	needsRepair  bool         // the next startup has the flag --repair
	restoreOrder func()       // not nil while the node runs without orderedGroups

	current *incarnation
	host    *memnet.Host
	config  *config.Config
	reload  chan *config.Config
	cancel  context.CancelFunc
	exited  chan struct{}
	err     error // valid once exited is closed

	running   atomic.Pointer[node.Node]
	reloading atomic.Int64 // the reloads that have not finished
	handler   handler
	counters  counters
}

func (w *world) addBroker(name string, setup step, settings []string) *broker {
	b := &broker{
		site: &site{name: name, clustered: setup.number("nodes") > 0, dropped: map[string]int{}},
		w:    w, settings: settings, diskSize: int64(cmp.Or(setup.number("disk"), 1024*mb)),
	}
	if w.clockError(setup) != 0 && !b.clustered {
		b.clock.set(w.clockError(setup), -time.Second)
	}
	b.operator = &device{name: "operator", site: b.site, version: mqtt.V5, grants: fullAccess()}
	w.brokers, w.sites = append(w.brokers, b), append(w.sites, b.site)
	for i := range max(setup.number("nodes"), 1) {
		b.nodes = append(b.nodes, &process{broker: b, machine: machine{port: uint16(1000*len(w.brokers) + 10*i)}})
	}
	return b
}

func (w *world) broker(s step) *broker    { return w.brokers[s.number("site")%len(w.brokers)] }
func (w *world) brokerOf(s *site) *broker { return w.brokers[slices.Index(w.sites, s)] }
func (b *broker) node(s step) *process    { return b.nodes[s.number("node")%len(b.nodes)] }

func (b *broker) clients() []*client {
	return where(b.w.clients, func(c *client) bool { return c.site == b.site })
}

// start starts all nodes on an empty store.
func (b *broker) start() {
	if b.clustered {
		b.rocketmq = startRocketMQ(b.w)
	}
	if b.stopped != nil {
		b.nodes, b.stopped = append(b.nodes, b.stopped), nil
	}
	for _, p := range b.nodes {
		p.replaceDisk()
		p.start()
	}
}

func (b *broker) close() {
	b.repair()
	for _, p := range b.nodes {
		if p.cancel != nil {
			p.host.PlugIn()
			p.cancel()
		}
	}
}

// record adds a span that begins now to some sets, and returns a function that ends it.
func (w *world) record(sets ...*spans) (end func()) {
	var added []int
	for _, set := range sets {
		added, *set = append(added, len(*set)), append(*set, since(w.now()))
	}
	return func() {
		for i, set := range sets {
			(*set)[added[i]].end(w.now())
		}
	}
}

func (b *broker) beginOutage() (end func()) { return b.w.record(&b.faults, &b.outages) }

// breakMemory makes the nodes believe that they are close to memoryLimit.
func (b *broker) breakMemory(s step) {
	b.heapUsed.Store(int64(cmp.Or(s.number("percent"), 95)))
	b.repairs = append(b.repairs, b.w.record(&b.faults, &b.shortages), func() { b.heapUsed.Store(0) })
}

func (b *broker) breakRocketMQ(s step) {
	switch {
	case !b.clustered:
		b.w.skip("the broker is standalone")
		return
	case s.has("channel"):
		b.breakChannel(s)
		return
	case s.has("unlisted"):
		b.unlistTopic()
		return
	case s.has("lag"):
		slowDown := func(delay time.Duration) { b.rocketmq.cluster.SlowDownReaders("MQTT_SYS_RETAINED", delay) }
		slowDown(4 * time.Second)
		b.repairs = append(b.repairs, b.w.record(&b.faults, &b.slowViews), func() { slowDown(0) })
		return
	case s.has("reads"):
		for _, target := range b.rocketmq.cluster.Brokers {
			b.repairs = append(b.repairs, target.RefusePulls())
		}
	default:
		b.rocketmq.host.Unplug()
		b.repairs = append(b.repairs, b.rocketmq.host.PlugIn)
	}
	b.repairs = append(b.repairs, b.beginOutage(), b.w.record(&b.unreachable))
}

func (b *broker) repair() {
	for _, f := range b.repairs {
		f()
	}
	b.repairs = nil
	b.w.noteRepair(b)
}

func (p *process) replaceDisk() {
	var err error
	p.dataDir, err = os.MkdirTemp(p.w.dir, "data")
	p.w.must("create dataDir", err)
	p.disk = crashfs.New(uint64(p.w.now()))
	p.disk.Limit(p.diskSize)
}

func (p *process) loadConfig() *config.Config {
	set := append([]string{
		"bindAddress=127.0.0.1", fmt.Sprint("mqttPort=", p.port), "mqttWsPort=off",
		"consoleAddress=127.0.0.1", fmt.Sprint("consolePort=", p.port+1),
		"exporterAddress=127.0.0.1", fmt.Sprint("exporterPort=", p.port+2),
		"memoryLimit=8GB", "delayedPublish=true", fmt.Sprint("maxPacketSizeInByte=", maxPacket),
		fmt.Sprint("segmentSize=", segmentSize), fmt.Sprint("willGrace=", willGrace),
	}, p.settings...)
	if p.site == p.w.sites[0] {
		set = append(set, p.w.consumerSettings()...)
	}
	if p.clustered {
		set = append(set, p.rocketmq.settings(p.nodeName())...)
	}
	if p.restoreOrder != nil {
		set = slices.DeleteFunc(set, func(s string) bool { return strings.HasPrefix(s, "orderedGroups=") })
	}
	cfg, _, err := node.LoadConfig(config.Options{DataDir: p.dataDir, Set: set})
	p.w.must("load the configuration", err)
	return cfg
}

func (p *process) start() {
	if p.clustered {
		p.repair() // startup waits for RocketMQ
	}
	cfg, launched := p.loadConfig(), p.w.now()
	p.counters = counters{readAt: p.w.now()}
	p.reloading.Store(1) // startup also ends with a call of Ready
	log := slog.New(slog.DiscardHandler)
	if p.w.trace != nil {
		log = slog.New(slog.NewTextHandler(p.w.trace, &slog.HandlerOptions{Level: slog.LevelWarn})).With("node", p.port)
	}
	if p.w.setup.has("forgetful") {
		log = slog.New(warningHandler{log.Handler(), p.w})
	}
	ctx, cancel := context.WithCancel(context.Background())
	p.config, p.cancel, p.host = cfg, cancel, p.w.net.NewHost()
	p.exited, p.reload = make(chan struct{}), make(chan *config.Config, 1)
	started := make(chan struct{})
	endStartup := sync.OnceFunc(func() { close(started) })
	control := node.Control{
		Host:      node.Host{Listen: p.host.Listen, Dial: p.host.Dial, Disk: slowDisk{p.disk, &p.slowUntil}, Wall: p.systemTime},
		Memory:    func(bool) int64 { return cfg.MemoryBudget().Heap / 100 * p.heapUsed.Load() },
		Repair:    p.needsRepair,
		Validator: p.validator(),
		AwaitDisk: p.w.hasDiskErrors, // in other scripts, any failure of a store is a finding
		Reload:    p.reload, Ready: func(n *node.Node) {
			p.running.Store(n)
			p.reloading.Add(-1)
			syncutil.Wake(p.w.host.Readable)
			endStartup()
		},
	}
	go func() {
		p.err = node.Run(ctx, cfg, log, control)
		close(p.exited)
		endStartup()
	}()
	p.w.block("startup", func() { <-started })
	if isClosed(p.exited) {
		p.w.must("start", p.err)
	}
	p.needsRepair = false
	p.starts = append(p.starts, at(p.w.now()))
	p.beginIncarnation(launched)
	p.runHandler()
}

// stop shuts the node down, or cuts its power.
func (p *process) stop(crash bool) {
	p.collectDrops()
	p.current.ready.to, p.current.killed = p.w.now(), crash
	for _, c := range p.clients() {
		if c.conn != nil && c.conn.node == p.current {
			c.conn.endedIdle = !p.w.busy && !p.lostPower()
		}
	}
	if crash {
		p.host.Unplug()
		p.disk.Crash()
	}
	p.cancel()
	p.w.block("shutdown", func() { <-p.exited })
	p.current.alive.to = p.w.now()
	p.stopHandler()
	lostPower := p.lostPower()
	p.reprieve()
	if lostPower {
		p.disk, p.crashes = p.disk.Restart(), append(p.crashes, at(p.w.now()))
	} else if len(p.repairs) == 0 {
		p.w.must("shut down", p.err)
	}
}

func (p *process) restart(s step) {
	if s.has("wipe") {
		p.awaitUserCopies()
	}
	defer p.w.record(&p.faults, &p.outages)()
	p.stop(s.verb() == "crash")
	if p.clustered && s.has("wipe") {
		p.replaceDisk()
		p.wipes = append(p.wipes, at(p.w.now()))
	}
	if s.has("toggleOrder") {
		p.toggleOrder()
	}
	p.w.sleep(s.seconds("for") + pause)
	p.start()
}
