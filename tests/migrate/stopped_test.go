//go:build long

package migrate_test

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// TestStoppedNodeOnRocketMQ follows the steps in docs/export.md: a standalone broker moves to
// RocketMQ with the same data directory, and no node runs during the commands.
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
	f.verifyUnfinished(t, ids, addr)
	f.verify(t, addr)
}
