//go:build long

package migrate_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// TestStoppedNodeOnRocketMQ follows the steps in docs/operate/export.md: a standalone broker moves
// to RocketMQ with the same data directory, and no node runs during the commands.
func TestStoppedNodeOnRocketMQ(t *testing.T) {
	t.Parallel()
	f, node := newFleet(20, 50), standalone(t)
	old := broker.Start(t, node)
	f.populate(t, old.TCP)
	ids := f.leaveUnfinished(t, old.TCP)
	old.Stop()
	file := export(t, node)

	node.Cluster, node.Timers = rocketmqtest.Shared(t), broker.NoFailover()
	node.Set = []string{"localAddress=127.0.0.1", "enableMetaModule=true"}
	imported := importAll(t, node, file)
	fresh := node
	fresh.Dir = t.TempDir()
	if r := run(t, fresh, "export", file); r.Sessions != imported.Sessions || r.Pending != imported.Pending ||
		r.Retained != imported.Retained {
		t.Fatalf("imported %+v, but exported %+v", imported, r)
	}
	addr := broker.Start(t, node).TCP
	f.verifyUnfinished(t, ids, fromStopped, addr)
	f.verify(t, addr)
}

// A node of version 04ad1fd would deliver the carriers instead of their messages.
func TestImportBesideAnOldNode(t *testing.T) {
	t.Parallel()
	node := standalone(t, "localAddress=127.0.0.1", "enableMetaModule=true")
	// The old version has no systemTopicPrefix, so it cannot use the shared cluster.
	fake := testkit.StartFakeCluster(t, 1, "t", "MQTT_DEFAULT")
	node.Namesrv = fake.NameServer.Addr()
	legacy := node
	legacy.Dir, legacy.Program = t.TempDir(), broker.Released(t, "04ad1fd")
	old := broker.Start(t, legacy)
	awaitHeartbeats(t, fake.System)
	file := writeBacklogs(t, "t", 1, 3)
	expectRefusal := func(state, text string) {
		t.Helper()
		if out, err := command(t, node, "import", file).CombinedOutput(); err == nil || !bytes.Contains(out, []byte(text)) {
			t.Fatalf("import through a %s node: %v\n%s", state, err, out)
		}
	}
	expectRefusal("stopped", "stop all old nodes")
	old.Stop()
	node.AllowErrors = true // the old node joins again
	current := broker.Start(t, node)
	old.Start()
	testutil.Eventually(t, "the old node is reported", func() bool { return strings.Contains(current.Log(), "unsupported old version") })
	expectRefusal("running", "version 0.2 is running")

	old.Stop()
	testutil.Eventually(t, "the import succeeds", func() bool { return command(t, node, "import", file).Run() == nil })
	c := resume(t, current.TCP, "reader-0")
	for i := range 3 {
		c.ReceiveMessage("t", number(i), 1)
	}
}
