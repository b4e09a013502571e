//go:build slow || long

// Package truth checks that what a node says about itself is true. TestFleet runs a scripted fleet
// and compares every view of the node with the script, and TestInstallations checks that the cause
// of each broken installation is named.
package truth

import (
	"bytes"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// fleet is a node, its clients, and a ledger of what the clients did. Nothing in the ledger comes
// from the node.
type fleet struct {
	t                            *testing.T
	mqtt, console, exporter, acl string
	// The node takes a function from afterUpdate after each update of $SYS, and waits for it.
	afterUpdate chan func()

	dataDir       string
	launched      time.Time // before the node started
	firstUpdate   time.Time // after the first update of $SYS
	began, ended  time.Time
	devices       map[string]*device // online or with a persistent session
	conns         []*recordedConn
	peak          int
	retained      int
	delayed, bans int
	problems      []string          // names, sorted
	reported      map[string]bool   // the problems that the node has named so far
	events        map[[2]string]int // occurrences by kind and client ID
	// what each rate of the overview counts, by its name in the API
	counted map[string][]occurrence
}

// occurrence is something that the node counted at some point between two times.
type occurrence struct{ from, to time.Time }

type device struct {
	*mqtttest.Client
	online, persistent                      bool
	filters, received, sent, unacknowledged int
	waiting                                 int // messages in the log that it has not been sent
}

// recordedConn keeps a copy of the bytes in both directions.
type recordedConn struct {
	net.Conn
	mu      sync.Mutex
	in, out bytes.Buffer // from the node's point of view
}

func (c *recordedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.Write(b[:n])
	return n, err
}

func (c *recordedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.in.Write(b[:n])
	return n, err
}

// statusInterval is the interval of both $SYS and the watchdog, so the watchdog follows each
// update.
const statusInterval = 50 * time.Millisecond

// startFleet runs a node in this process, so that the test can decide when $SYS is updated.
func startFleet(t *testing.T) *fleet {
	t.Helper()
	dir := t.TempDir()
	f := &fleet{
		t: t, mqtt: porttest.Addr(t), console: porttest.Addr(t), exporter: porttest.Addr(t), afterUpdate: make(chan func()),
		acl:      writeFile(t, filepath.Join(dir, "acl"), "user alice\ntopic fleet/#\ntopic read $SYS/#\n"),
		reported: map[string]bool{}, devices: map[string]*device{}, events: map[[2]string]int{}, counted: map[string][]occurrence{},
	}
	f.dataDir, f.launched = filepath.Join(dir, "data"), time.Now()
	cfg := nodetest.Config(t, f.dataDir, "mqttPort="+port(f.mqtt), "consolePort="+port(f.console),
		"exporterPort="+port(f.exporter), "aclFile="+f.acl, "passwordFile="+writeFile(t, filepath.Join(dir, "users"), passwords(t)),
		"flushDiskType=ASYNC_FLUSH", "diskReserve=1MB", "sysInterval="+statusInterval.String(), "delayedPublish=true",
	)
	nodetest.Start(t, cfg, nodetest.Options{Control: node.Control{WatchdogInterval: statusInterval, Watchdog: f.onUpdate}})
	f.began = time.Now()
	f.afterUpdate <- func() {}
	f.firstUpdate = time.Now()
	return f
}

func (f *fleet) onUpdate() {
	select {
	case run := <-f.afterUpdate:
		run()
	default:
	}
}

// freezeStatus waits for a new update of $SYS, and delays the next one until the test ends.
func (f *fleet) freezeStatus() {
	f.afterUpdate <- func() {} // this update may have begun before the call
	f.afterUpdate <- func() { <-f.t.Context().Done() }
}

// count runs an action and records that the node counts it toward the given rates.
func (f *fleet) count(action func(), rates ...string) {
	from := time.Now()
	action()
	for _, name := range rates {
		f.counted[name] = append(f.counted[name], occurrence{from, time.Now()})
	}
}

func (f *fleet) dial() *mqtttest.Client {
	nc, err := net.DialTimeout("tcp", f.mqtt, testutil.Timeout)
	testutil.Must(f.t, err)
	c := &recordedConn{Conn: nc}
	f.conns = append(f.conns, c)
	return mqtttest.New(f.t, c, mqtt.V5)
}

func (f *fleet) connect(id string, options ...mqtttest.Option) *device {
	hello := mqtttest.Hello(id, append(options, login("open"))...)
	d := &device{Client: f.dial(), online: true, persistent: hello.SessionExpiry != 0}
	f.count(func() { d.Handshake(hello) }, "connects")
	f.devices[id] = d
	f.peak = max(f.peak, f.sum(func(d *device) int { return one(d.online) }))
	return d
}

func (f *fleet) disconnect(id string) {
	d := f.devices[id]
	d.Disconnect()
	f.events[[2]string{"disconnected", id}]++
	d.online = false
	if !d.persistent {
		delete(f.devices, id)
	}
}

func (f *fleet) subscribe(d *device, filter string, qos byte) {
	d.Subscribe(filter, qos)
	d.filters++
}

// publish publishes a message, and lets the given subscribers receive it.
func (f *fleet) publish(from *device, topic, payload string, qos byte, to ...*device) {
	rates := []string{"received"}
	for range to {
		rates = append(rates, "sent")
	}
	f.count(func() {
		from.Publish(topic, payload, qos)
		for _, d := range to {
			d.Receive()
			d.sent++
		}
		from.Ping()
	}, rates...)
	from.received++
}

func one(b bool) int {
	if b {
		return 1
	}
	return 0
}

func (f *fleet) sum(of func(*device) int) (n int) {
	for _, d := range f.devices {
		n += of(d)
	}
	return n
}

// sumOnline is like sum, for the connected devices.
func (f *fleet) sumOnline(of func(*device) int) int {
	return f.sum(func(d *device) int { return one(d.online) * of(d) })
}

func withWill(p *mqtt.Connect) {
	p.HasWill, p.Will = true, mqtt.Will{Topic: []byte("fleet/gone"), Payload: []byte("x")}
}

// runHealthy scripts a fleet without faults: devices with and without sessions and wills, devices
// that go to sleep with a command pending, and steady traffic at every QoS.
func (f *fleet) runHealthy() {
	back, monitor := f.connect("back-end"), f.connect("monitor")
	f.subscribe(monitor, "fleet/+/data", 2)
	for i := range 7 {
		f.subscribe(f.connect(fmt.Sprint("pump-", i), mqtttest.Persistent, withWill), fmt.Sprintf("fleet/%d/set", i), 1)
	}
	for i := range 9 {
		f.connect(fmt.Sprint("sensor-", i), withWill)
	}
	for i := range 2 {
		f.subscribe(f.connect(fmt.Sprint("worker-", i)), "$share/workers/fleet/jobs", 1)
	}
	for i := range 5 { // the peak of clients lasts only for a moment
		f.connect(fmt.Sprint("visitor-", i))
	}
	for _, d := range f.devices {
		d.Ping() // the node counts a client just after its CONNACK
	}
	for i := range 5 {
		f.disconnect(fmt.Sprint("visitor-", i))
	}
	for i := range 3 {
		f.disconnect(fmt.Sprint("pump-", i))
		f.publish(back, fmt.Sprintf("fleet/%d/set", i), "on", 1)
		f.devices[fmt.Sprint("pump-", i)].waiting++
		for range i {
			f.publish(back, fmt.Sprintf("fleet/%d/set", i), "on", 2)
			f.devices[fmt.Sprint("pump-", i)].waiting++
		}
	}
	for range 2 {
		f.publish(back, "$delayed/3600/fleet/0/set", "later", 1)
		f.delayed++
	}
	for i := range 4 {
		f.count(func() { back.PublishRetained(fmt.Sprintf("fleet/%d/config", i), "{}", 1) }, "received")
		back.received++
		f.retained++
	}
	const perSecond, messages = 100, 60
	for i, start := 0, time.Now(); i < messages; i++ {
		testutil.WaitUntil(start.Add(time.Duration(i) * time.Second / perSecond))
		f.publish(f.devices[fmt.Sprint("sensor-", i%4)], fmt.Sprintf("fleet/%d/data", i%4), "21.5", byte(i%3), monitor)
	}
}

// runRefusals scripts refused connects, publishes and subscriptions.
func (f *fleet) runRefusals() {
	for i := range 6 {
		id, c := fmt.Sprint("stranger-", i), f.dial()
		f.count(func() {
			c.MustSend(mqtttest.Hello(id, login("wrong")))
			c.ReadToEnd()
		}, "refused")
		f.events[[2]string{"client refused", id}]++
	}
	d := f.devices["sensor-8"]
	for i := range 11 {
		f.count(func() {
			d.MustSend(d.Message("secret", "x", 1))
			d.ExpectCode(mqtt.PUBACK, mqtt.NotAuthorized)
		}, "received", "publishesRefused")
		d.received++
		d.TrySubscribe(1, fmt.Sprint("secret/", i%2))
		f.events[[2]string{"publish refused", "sensor-8"}]++
		f.events[[2]string{"subscription refused", "sensor-8"}]++
	}
}

// runFaults scripts a flapping client, dropped messages, a broken file and a stuck subscriber.
func (f *fleet) runFaults() {
	for range 8 {
		f.connect("flapper")
		f.disconnect("flapper")
	}
	back, small := f.devices["back-end"], f.connect("small", func(p *mqtt.Connect) { p.MaximumPacketSize = 200 })
	f.subscribe(small, "fleet/image", 0)
	for range 2 {
		f.count(func() { f.publish(back, "fleet/image", strings.Repeat("x", 500), 0) }, "dropped")
		f.events[[2]string{"message not sent", "small"}]++
	}
	f.ban("stolen")
	writeFile(f.t, f.acl, "this is not a rule\n")
	stuck := f.connect("stuck", func(p *mqtt.Connect) { p.ReceiveMaximum = 1 })
	f.subscribe(stuck, "fleet/log", 1)
	f.count(func() { f.publish(back, "fleet/log", "first", 1); mqtttest.Await[mqtt.Publish](stuck.Client) }, "sent")
	stuck.sent, stuck.unacknowledged = 1, 1
	for range 5 {
		f.publish(back, "fleet/log", "more", 1)
		stuck.waiting++
	}
}

// Every view of the node agrees with the script, for a healthy fleet and for one with faults.
func TestFleet(t *testing.T) {
	for name, script := range map[string]func(*fleet){
		"healthy": (*fleet).runHealthy,
		"faults": func(f *fleet) {
			f.runHealthy()
			f.runRefusals()
			f.runFaults()
			f.problems = []string{
				"ConnectsRefused", "FileNotReloaded", "Flapping", "MessagesDropped", "PublishesRefused", "SubscriptionsRefused",
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := startFleet(t)
			script(f)
			for _, d := range f.devices {
				if d.online {
					d.Ping() // the node has now processed everything that the device sent
				}
			}
			f.ended = time.Now()
			for _, v := range views() {
				var c *comparison
				testutil.Eventually(t, v.name+" matches the script", func() bool {
					c = &comparison{}
					v.compare(f, c)
					return c.wrong == nil || v.once
				}, func() string { return strings.Join(c.wrong, "\n") })
				if c.wrong != nil {
					t.Errorf("%s:\n%s", v.name, strings.Join(c.wrong, "\n"))
				}
			}
		})
	}
}
