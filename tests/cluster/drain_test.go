//go:build long

package cluster

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// balancer is HAProxy with the MQTT section of the shipped configuration.
type balancer struct {
	t    *testing.T
	addr string
	log  testutil.LogBuffer
}

func startBalancer(t *testing.T, nodes []*broker.Broker) *balancer {
	b := &balancer{t: t, addr: porttest.Addr(t)}
	shipped, err := os.ReadFile("../../packaging/compose/haproxy.cfg")
	testutil.Must(t, err)
	text := regexp.MustCompile(`(?s)\ndefaults\n.*?default-server[^\n]*\n`).FindString(string(shipped))
	// Without the PROXY header, the test's back end can connect to a node directly.
	text = strings.NewReplacer(":1883", b.addr, " send-proxy-v2", "", " resolvers docker", "").Replace(text)
	for i, n := range nodes {
		_, port, _ := net.SplitHostPort(n.Exporter)
		text += fmt.Sprintf("\tserver mqtt-%d %s port %s\n", i, n.TCP, port)
	}
	path := filepath.Join(t.TempDir(), "haproxy.cfg")
	testutil.Must(t, os.WriteFile(path, []byte(text), 0o600))

	program, err := exec.LookPath("haproxy")
	if err != nil {
		program = "/usr/sbin/haproxy"
	}
	cmd := exec.CommandContext(t.Context(), program, "-db", "-n", "2000", "-f", path)
	cmd.Stderr, cmd.SysProcAttr = &b.log, broker.DieWithTest()
	testutil.Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the context has killed it
	return b
}

// await waits until HAProxy has last logged the given state, UP or DOWN, for the nodes.
func (b *balancer) await(state string, nodes ...int) {
	for _, i := range nodes {
		change := regexp.MustCompile(fmt.Sprintf(`mqtt-%d is (\w+)`, i))
		testutil.Eventually(b.t, fmt.Sprint("node ", i, " is ", state), func() bool {
			all := change.FindAllStringSubmatch(b.log.String(), -1)
			return len(all) > 0 && all[len(all)-1][1] == state
		}, b.log.String)
	}
}

// balancedFleet consists of devices that reconnect through the balancer, in a single attempt.
type balancedFleet struct {
	t           *testing.T
	addr, topic string
	wills       bool
	inboxes     []*mqtttest.Inbox
	running     sync.WaitGroup
	moves       atomic.Int64
	absent      atomic.Pointer[mqtttest.Inbox] // of the first device to be moved, which stays away
}

func (f *balancedFleet) add() {
	inbox, i := new(mqtttest.Inbox), len(f.inboxes)
	f.inboxes = append(f.inboxes, inbox)
	id := fmt.Sprint("device-", i)
	options := []mqtttest.Option{mqtttest.Persistent, func(p *mqtt.Connect) {
		if f.wills {
			p.HasWill, p.Will.Topic, p.Will.Payload, p.Will.QoS = true, []byte(f.topic+"/will"), []byte(id), 1
		}
	}}
	if i%4 < 2 {
		options = append(options, mqtttest.V311)
	}
	c := mqtttest.ConnectAsync(f.t, f.addr, id, inbox, options...)
	testutil.Must(f.t, c.SubscribeRetrying(1, f.topic+"/command"))

	f.running.Go(func() {
		for {
			<-c.Ended
			if f.t.Context().Err() != nil || f.absent.CompareAndSwap(nil, inbox) {
				return
			}
			var err error
			c, err = mqtttest.OpenAsync(f.addr, id, inbox, options...)
			if err != nil || !c.SessionPresent {
				f.t.Errorf("%s has not resumed its session: %v", id, err)
				return
			}
			f.moves.Add(1)
		}
	})
}

// sendCommands publishes to all devices until check is called, which requires that they get all.
func (f *balancedFleet) sendCommands(backEnd *mqtttest.Async) (check func()) {
	var stop atomic.Bool
	sent := make(chan int, 1)
	f.running.Go(func() {
		n := 0
		for ; !stop.Load() && syncutil.Sleep(f.t.Context(), 500*time.Millisecond); n++ {
			if err := backEnd.Publish(f.topic+"/command", fmt.Sprint(n), 1); err != nil {
				f.t.Error(err)
			}
		}
		sent <- n
	})

	return func() {
		stop.Store(true)
		count := <-sent
		for i, inbox := range f.inboxes {
			testutil.Eventually(f.t, fmt.Sprint("device ", i, " has all commands"), func() bool {
				got := map[string]bool{}
				for _, d := range inbox.Deliveries() {
					got[d.Payload] = true
				}
				return len(got) == count || inbox == f.absent.Load()
			})
		}
		f.t.Logf("each device got %d commands, and devices moved %d times", count, f.moves.Load())
	}
}

// awaitDevices waits until all nodes are running, with the wanted devices in the order of their
// names, within 10%.
func (op operator) awaitDevices(want ...int64) {
	op.t.Helper()
	var got []int64
	testutil.Eventually(op.t, fmt.Sprint("the nodes have ", want), func() bool {
		var nodes []admin.Node
		testutil.Must(op.t, json.Unmarshal([]byte(op.run("nodes --json").output), &nodes))
		slices.SortFunc(nodes, func(a, b admin.Node) int { return strings.Compare(a.NodeName, b.NodeName) })
		got = nil
		for _, n := range nodes {
			if n.State == admin.NodeRunning {
				got = append(got, n.Load.Devices())
			}
		}
		return slices.EqualFunc(got, want, func(g, w int64) bool { return 10*max(g-w, w-g) <= w })
	}, func() string { return fmt.Sprint(got) })
	op.t.Log("devices per node:", got)
}

// Draining the two full nodes evens out four. A restart with a spare node then keeps them even.
func TestDrainBehindHAProxy(t *testing.T) {
	for _, meta := range []bool{true, false} {
		t.Run(fmt.Sprint("meta=", meta), func(t *testing.T) { drainBehindHAProxy(t, meta) })
	}
}

func drainBehindHAProxy(t *testing.T, meta bool) {
	o := nodeOptions(rocketmqtest.Shared(t), broker.NoFailover(), fmt.Sprint("enableMetaModule=", meta), "drainTime=3s")
	o.NoRace, o.Exporter = true, true
	third, op := startWithConsole(t, "mqtt-2", o)
	nodes := []*broker.Broker{
		startNamed(t, "mqtt-0", o), startNamed(t, "mqtt-1", o), third, startNamed(t, "mqtt-3", o), startNamed(t, "spare", o),
	}
	broker.AwaitSettled(t, nodes...)
	spare := nodes[4]
	spare.Stop()
	op.await("nodes drain mqtt-2 --keep 0", 0)
	op.await("nodes drain mqtt-3 --keep 0", 0)
	b := startBalancer(t, nodes)
	b.await("DOWN", 2, 3, 4)

	f := &balancedFleet{t: t, addr: b.addr, topic: fmt.Sprint("drained/", meta), wills: meta}
	t.Cleanup(f.running.Wait)
	for range 600 {
		f.add()
	}
	op.await("nodes drain mqtt-2 --cancel", 0)
	op.await("nodes drain mqtt-3 --cancel", 0)
	b.await("UP", 2, 3)
	op.awaitDevices(300, 300, 0, 0)

	backEnd := mqtttest.ConnectAsync(t, third.TCP, "back-end", new(mqtttest.Inbox))
	testutil.Must(t, backEnd.SubscribeRetrying(1, f.topic+"/will"))
	checkCommands := f.sendCommands(backEnd)
	for i := range 2 {
		op.await(fmt.Sprint("nodes drain --over 5s mqtt-", i), 0, "^draining")
		b.await("DOWN", i)
		b.await("UP", i)
	}
	op.awaitDevices(150, 150, 150, 150)

	spare.Start()
	b.await("UP", 4)
	for i, n := range nodes[:2] {
		n.Stop()
		b.await("DOWN", i)
		n.Start()
		b.await("UP", i)
	}
	spare.Stop()
	op.awaitDevices(150, 150, 150, 150)
	checkCommands()

	if meta {
		_, err := backEnd.Inbox.Await(fmt.Sprint("device-", slices.Index(f.inboxes, f.absent.Load())))
		if err != nil || backEnd.Inbox.Len() != 1 {
			t.Errorf("want only the will of the device that stayed away, got %v: %v", backEnd.Inbox.Deliveries(), err)
		}
	}
}

// A node of version 0.6 cannot be drained, but takes the devices of a node that can.
func TestDrainBeside06(t *testing.T) {
	o := nodeOptions(rocketmqtest.Shared(t), broker.NoFailover())
	current, op := startWithConsole(t, "mqtt-0", o)
	o.Program, o.NoRace = broker.Released(t, "5fe25d37"), true
	_, oldOp := startWithConsole(t, "mqtt-1", o)
	op.awaitRunning("mqtt-1")

	op.await("nodes drain mqtt-1", 1, "too old to be drained")
	op.await("nodes drain mqtt-1 --cancel", 1, "too old to be drained")
	oldOp.require("nodes drain mqtt-0", 1, "too old for a drain")

	device := mqtttest.Connect(t, current.TCP, mqtttest.Hello("pump-7"))
	op.await("nodes drain mqtt-0 --keep 0", 0, "^draining")
	device.ExpectClose()
	oldOp.awaitRunning("mqtt-0")
}
