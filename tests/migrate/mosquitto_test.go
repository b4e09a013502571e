//go:build mosquitto || long

package migrate_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// TestFromMosquitto follows a fleet from mosquitto to a standalone broker and, in the long tests,
// to a cluster and back.
func TestFromMosquitto(t *testing.T) {
	t.Parallel()
	f := newFleet(testutil.Size(t, 12, 1000), testutil.Size(t, 60, 10_000))
	old := broker.Start(t, broker.Options{Kind: broker.Mosquitto, Conf: []string{"set_tcp_nodelay true"}})
	f.populate(t, old.TCP)
	ids := f.leaveUnfinished(t, old.TCP)
	old.Stop()
	moveTo := func(on broker.Options, file, what string) {
		began := time.Now()
		r := importAll(t, on, file)
		t.Logf("import %s: %+v in %v", what, r, time.Since(began))
		if r.Sessions != int64(f.devices+2) ||
			r.Retained != int64(f.retained+1) {
			t.Fatal("the report has the wrong counts")
		}
	}

	single := standalone(t)
	moveTo(single, filepath.Join(old.Dir(), "mosquitto.db"), "from mosquitto")
	file := export(t, single)
	addr := broker.Start(t, single).TCP
	f.verifyUnfinished(t, ids, fromStopped, addr)
	f.verify(t, addr)
	if !testutil.Long {
		return
	}

	node, addrs := startCluster(t, 3)
	moveTo(node, file, "into the cluster")
	began := time.Now()
	file = export(t, node)
	t.Logf("export from the cluster in %v", time.Since(began))
	f.verifyUnfinished(t, ids, fromStopped, addrs...)
	f.verify(t, addrs...)

	single = standalone(t)
	addr = broker.Start(t, single).TCP
	moveTo(single, file, "from the cluster")
	f.verifyUnfinished(t, ids, fromRunning, addr)
	f.verify(t, addr)
}

// TestBridgeQueue moves a gateway whose bridge has been offline.
func TestBridgeQueue(t *testing.T) { moveBridgeQueue(t, "", "") }

func TestBridgeQueueWithLocalClientID(t *testing.T) {
	moveBridgeQueue(t, "local_clientid gateway", "gateway")
}

func moveBridgeQueue(t *testing.T, line, localID string) {
	t.Parallel()
	cloud := broker.Start(t, standalone(t))
	subscribeAndLeave(t, cloud.TCP, "backend", "site/#")
	old := broker.Start(t, broker.Options{Kind: broker.Mosquitto, Conf: []string{
		"connection up", "address " + cloud.TCP, "topic site/# out 1", "notifications false", line,
	}})
	cloud.Stop()
	pub := publisher(t, old.TCP)
	for i := range 30 {
		pub.Publish("site/a", number(i), 1)
	}
	old.Stop()
	gateway := standalone(t, "bridge.up.address="+cloud.TCP, "bridge.up.topics=site/# out 1", "bridge.up.notifications=false",
		"bridge.up.localClientId="+localID)
	importAll(t, gateway, filepath.Join(old.Dir(), "mosquitto.db"))
	cloud.Start()
	addr := broker.Start(t, gateway).TCP
	c := resume(t, cloud.TCP, "backend")
	for i := range 30 {
		c.ReceiveMessage("site/a", number(i), 1)
	}
	finish(c, publisher(t, addr), "site/a")
}
