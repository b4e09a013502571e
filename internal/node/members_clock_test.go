package node_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/storekit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// perishables is large enough for each node to be responsible for some.
const perishables = 16

// withWrongClocks runs a test with an error of the clock in each direction.
func withWrongClocks(t *testing.T, test func(t *testing.T, c *unevenCluster, wrong time.Duration)) {
	for _, wrong := range []time.Duration{8 * time.Hour, -8 * time.Hour} {
		testutil.Simulate(t, wrong.String(), func(t *testing.T) { test(t, startUnevenCluster(t), wrong) })
	}
}

// storePerishables stores sessions, delayed messages, retained messages and a ban for an hour.
func (n *unevenNode) storePerishables() {
	for i := range perishables {
		c := n.Connect(fmt.Sprint("pump", i), forAnHour)
		c.Publish(fmt.Sprint("$delayed/3600/fleet/", i), "due", 1)
		state := c.Message(fmt.Sprint("fleet/", i), "state", 1)
		state.Retain, state.HasMessageExpiry, state.MessageExpiry = true, true, 3600
		c.PublishPacket(state)
		c.Disconnect()
	}
	_, err := n.admin().Ban(n.t.Context(), admin.NewBan{Kind: "client", Value: "rogue", Duration: time.Hour})
	testutil.Must(n.t, err)
}

func (n *unevenNode) expectPerishables() {
	n.t.Helper()
	for i := range perishables {
		n.expectResumed(fmt.Sprint("pump", i))
	}
	n.expectRetained(perishables)

	page, err := n.admin().Delayed(admin.DelayedSelector{}, "", admin.MaxPageSize)
	testutil.Must(n.t, err)
	if len(page.Messages) != perishables {
		n.t.Errorf("%d of %d delayed messages are left", len(page.Messages), perishables)
	}
	if n.admin().FindBan("rogue", "", netip.Addr{}) == nil {
		n.t.Error("the ban is gone")
	}
}

func (n *unevenNode) expectToStayOut() {
	n.t.Helper()
	problems := overviewOf(n.admin()).Problems
	blamesClock := func(p health.Problem) bool {
		return p.Is(health.NodeImpaired) && strings.Contains(p.Text, "clock is 8h0m0s")
	}
	blamesRocketMQ := func(p health.Problem) bool { return p.Is(health.RocketMQUnavailable) }
	if !slices.ContainsFunc(problems, blamesClock) || slices.ContainsFunc(problems, blamesRocketMQ) {
		n.t.Errorf("the node reports %v", problems)
	}

	c := n.Dial(mqtt.V5)
	c.MustSend(mqtttest.Hello("refused"))
	c.ExpectClose()
}

// expectDepartures checks how often the node has left because of its clock.
func (n *unevenNode) expectDepartures(want int) {
	n.t.Helper()
	if got := strings.Count(n.Log(), "clock is wrong; disconnecting"); got != want {
		n.t.Errorf("the node has left %d times, want %d", got, want)
	}
}

func TestNodeThatStartsWithAWrongClock(t *testing.T) {
	withWrongClocks(t, func(_ *testing.T, c *unevenCluster, wrong time.Duration) {
		c.start(0).storePerishables()
		n := c.start(wrong)
		n.expectToStayOut()
		time.Sleep(90 * time.Second)
		n.expectToStayOut()

		n.setClock(time.Now())
		time.Sleep(3 * time.Second)
		n.expectPerishables()
		n.expectDepartures(1)
	})
}

func TestNothingExpiresUntilTheClockIsVerified(t *testing.T) {
	withWrongClocks(t, func(_ *testing.T, c *unevenCluster, wrong time.Duration) {
		c.start(0).storePerishables()
		repair := c.System.FillDisk()
		n := c.start(wrong)
		time.Sleep(90 * time.Second)
		repair()
		time.Sleep(10 * time.Second)
		n.expectToStayOut()

		n.setClock(time.Now())
		time.Sleep(3 * time.Second)
		n.expectPerishables()
	})
}

func TestNodeWhoseClockSteps(t *testing.T) {
	withWrongClocks(t, func(t *testing.T, c *unevenCluster, wrong time.Duration) {
		other, n := c.start(0), c.start(0)
		n.storePerishables()
		watcher := other.Connect("watcher")
		watcher.Subscribe("fleet/state", 1)
		early, late := n.Connect("early", forAnHour), n.Connect("late", forAnHour, withOfflineWill)
		time.Sleep(15 * time.Second)

		n.setClock(time.Now().Add(wrong))
		early.Disconnect()
		late.ExpectClose()
		testutil.Must(t, late.Close())
		expectSilence(t, watcher, 9*time.Second) // most of willGrace
		watcher.ReceiveMessage("fleet/state", "offline", 1)
		n.expectToStayOut()

		for _, id := range []string{"early", "late"} {
			found, err := other.admin().Cluster().Client(t.Context(), id)
			testutil.Must(t, err)
			if left := time.Until(*found.Session.Expires); left < 59*time.Minute || left > time.Hour {
				t.Errorf("the session of %s expires in %v, want an hour", id, left)
			}
		}

		// The node serves while the other one restarts, and still does no harm.
		other.Stop()
		time.Sleep(15 * time.Second)
		n.expectPerishables()
		c.start(0)
		time.Sleep(5 * time.Second)
		n.expectToStayOut()
		n.expectDepartures(2)
	})
}

func TestLastServingNodeStaysWithAWrongClock(t *testing.T) {
	withWrongClocks(t, func(t *testing.T, c *unevenCluster, wrong time.Duration) {
		storekit.Open(t, c.FakeCluster, rocketmq.Options{}) // as an import does
		nodes := []*unevenNode{c.start(0), c.start(0)}
		nodes[0].storePerishables()
		nodes[0].setClock(time.Now().Add(wrong))
		nodes[1].setClock(time.Now().Add(-wrong))
		time.Sleep(20 * time.Second)
		for _, n := range nodes {
			n.expectPerishables()
			n.expectDepartures(0)
		}
	})
}

func TestWrongClockOfABrokerStopsNoNode(t *testing.T) {
	withWrongClocks(t, func(_ *testing.T, c *unevenCluster, wrong time.Duration) {
		nodes := []*unevenNode{c.start(0), c.start(0)}
		time.Sleep(5 * time.Second)
		c.System.Backdate(wrong)
		nodes = append(nodes, c.start(0))
		time.Sleep(10 * time.Second)
		for _, n := range nodes {
			n.Connect("pump", forAnHour).Publish("fleet/1", "on", 1)
			n.expectDepartures(0)
		}
	})
}
