//go:build long && unix

package bridge_test

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestReturnToFirstAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		primary, fallback := newBroker(t), newBroker(t).start()
		edge := newBroker(t).start(".address="+primary.addr+","+fallback.addr, ".topics=t out 1")
		edge.awaitState("connected")
		sub := primary.start().subscriber("sub", "t")
		edge.await("the bridge returns", func(s *admin.Bridge) bool { return s.State == "connected" && s.Address == primary.addr })
		edge.client("device").Publish("t", "x", 1)
		sub.ReceiveMessage("t", "x", 1)
	})
}

func TestSilentRemoteBroker(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		edge := s.edge(".topics=t out 1", ".keepAlive=1s")
		edge.client("device").Publish("t", "x", 1)
		s.accept(&mqtt.Connack{}).expectPublish("x")
		edge.await("the bridge gives up", func(s *admin.Bridge) bool { return strings.Contains(s.Error, "stopped responding") })
		p := s.accept(&mqtt.Connack{SessionPresent: true})
		p.ack(mqtt.PUBACK, p.expectPublish("x").PacketID)
	})
}

// While the disk is full, incoming messages stay unacknowledged and the backlog still goes out.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		settings := s.settings(".topics=out out 1; in in 1", ".reconnectMax=3s")
		edge := newBroker(t).start(settings...)
		first := s.accept(nil)
		edge.client("device").Publish("out", "x", 1)
		var disk syscall.Statfs_t
		testutil.Must(t, syscall.Statfs(edge.dir, &disk))
		edge.start(append(settings, fmt.Sprint("diskReserve=", 2*disk.Bavail*uint64(disk.Bsize)))...)
		first.close()
		p := s.accept(&mqtt.Connack{SessionPresent: true})
		p.grantSubscription(mqtt.GrantedQoS1)
		p.send(message("in", "y", 1, 1))
		p.ack(mqtt.PUBACK, p.expectPublish("x").PacketID)
		testutil.Eventually(t, "the problem is reported", func() bool { return strings.Contains(edge.get("/overview"), "BridgeBlocked") })
		p.expect(mqtt.DISCONNECT, new(mqtt.Disconnect))
		edge.await("nothing is dropped", func(s *admin.Bridge) bool { return s.Sent == 1 && s.Received == 0 && s.Dropped == 0 })
	})
}
