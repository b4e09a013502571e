//go:build long

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A cluster of 0.8 is upgraded under load up to its last node, rolled back, and then upgraded
// completely. The nodes keep their file, with or without the two keys that the init of 0.8 wrote.
func TestUpgradeFrom08(t *testing.T) {
	previous := broker.Released(t, "4e0bdac2")
	for name, keys := range map[string]string{"defaults": "", "keys": "lenientMqtt=true\nisolateUsers=true\n"} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "service.conf")
			testutil.Must(t, os.WriteFile(file, []byte("drainTime=500ms\n"+keys), 0o600))
			o := nodeOptions(nil, nil)
			o.Program, o.NoRace, o.Flags = previous, true, []string{"--conf", filepath.Dir(file)}
			o.Namesrv = rocketmqtest.Start(t, rocketmqtest.Options{}).Namesrv()
			upgradeWithCopiesInFlight(t, startNodes(t, 3, o), previous)
		})
	}
}

// upgradeWithCopiesInFlight ends each node while it has QoS 2 messages in flight for overlapping
// subscriptions, so that each version resumes what the other has left.
func upgradeWithCopiesInFlight(t *testing.T, nodes []*broker.Broker, previous string) {
	const current = ""
	c := newWorkload(t, addresses(nodes))
	c.populate("from08", 4, 4)
	r := c.addOverlappingReader("from08")
	c.publish(publishInterval, 1<<30)
	c.awaitProgress("initially", 10)
	restartAs := func(at int, program string, emptied bool) {
		c.stallAt(r, at)
		restartNodeAs(t, c, nodes, at, program, emptied)
	}

	restartAs(0, current, false)
	for _, at := range []int{1, 0, 2} {
		c.stallAt(r, at)
	}
	c.moveAround(10)
	c.stallAt(r, 0)
	c.killInTurn(nodes, []string{nodes[0].Dir(), nodes[1].Dir(), nodes[2].Dir()}, 3)
	restartAs(1, current, true)

	// The operator gives up after stopping the last node, so for a while no old node was running.
	c.stallAt(r, 2)
	nodes[2].Stop()
	c.awaitNodeEmpty(2)
	c.stallAt(r, 0)
	c.awaitProgress("without an old node", 10)
	nodes[2].Start()
	c.stallAt(r, 2)
	restartAs(0, previous, false)
	restartAs(1, previous, true)
	c.moveAround(10)

	for at := range nodes {
		restartAs(at, current, false)
	}
	merged := r.countMerged()
	c.stallAt(r, 0)
	c.moveAround(10)
	c.drain()
	if n := r.countMerged() - merged; n > 0 {
		t.Errorf("after the upgrade, %d new packets had both subscription identifiers", n)
	}
	c.checkNoRefusals()
	c.report()
}

// A device is renewed while a node of 0.8 runs, and then resumes there. The new node has to do the
// renewal, whichever of the two the rendezvous hash prefers.
func TestRenewalBeside08(t *testing.T) {
	// The nodes assume a retention of one minute, but the broker never fills a file to delete.
	c := rocketmqtest.Start(t, rocketmqtest.Options{BrokerConf: map[string]string{"fileReservedTime": "0"}})
	o := nodeOptions(c, nil)
	current := broker.Start(t, o)
	o.Program, o.NoRace = broker.Released(t, "4e0bdac2"), true
	old := broker.Start(t, o)
	broker.AwaitSettled(t, current, old)

	const name, commands = "renewed/cmd", 12
	hello := mqtttest.Hello("sleeper", mqtttest.Persistent)
	backend := mqtttest.Connect(t, current.TCP, mqtttest.Hello("backend"))
	device := mqtttest.Connect(t, old.TCP, hello)
	device.Subscribe(name, 2)
	var inflight []*mqtt.Publish
	for i := range byte(commands) {
		backend.Publish(name, fmt.Sprint(i), 1+i%2)
		if i < 4 {
			inflight = append(inflight, device.ExpectMessage(name, fmt.Sprint(i), 1+i%2))
		}
		if i == 3 {
			device.Disconnect()
		}
	}

	renewedAll := fmt.Sprintf("sessions=1 messages=%d ", commands)
	if !testutil.Within(3*time.Minute, func() bool { return strings.Contains(current.Log(), renewedAll) }) {
		t.Fatalf("the session was not renewed:\n%s", current.Log())
	}
	backend.Publish(name, "later", 2)

	device = mqtttest.Connect(t, old.TCP, hello)
	for _, first := range inflight {
		if again := device.ExpectMessage(name, string(first.Payload), first.QoS); again.PacketID != first.PacketID || !again.Dup {
			t.Errorf("%+v was resent as %+v", first, again)
		}
	}
	var rest []*mqtt.Publish
	for i := byte(len(inflight)); i < commands; i++ {
		rest = append(rest, device.ExpectMessage(name, fmt.Sprint(i), 1+i%2))
	}
	rest = append(rest, device.ExpectMessage(name, "later", 2))
	for _, p := range append(inflight, rest...) {
		device.Acknowledge(p)
	}
	device.Ping() // or the next connection could overtake the last PUBCOMP
	device.Disconnect()

	// Nothing is left for the new node to send again.
	device = mqtttest.Connect(t, current.TCP, hello)
	backend.Publish(name, "last", 2)
	device.ReceiveMessage(name, "last", 2)
}
