//go:build slow || long || race

package node_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/storekit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// settleTime is enough for the periodic reports of all nodes, and for the deliveries that follow.
const settleTime = 2 * time.Second

// startMembers starts a cluster whose nodes have the given numbers of members in one group.
func startMembers(t *testing.T, perNode []int) (publisher *mqtttest.Client, members []*mqtttest.Client) {
	t.Helper()
	cluster := testkit.StartFakeCluster(t, 2, "t", "end")
	for i, count := range perNode {
		s := storekit.Open(t, cluster, rocketmq.Options{Retained: &retain.Limits{}, DefaultTopic: "end"})
		node := admintest.Start(t, admintest.Options{Session: func(o *session.Options) { o.Store = s }})
		if i == 0 {
			publisher = node.Connect("publisher")
		}
		for range count {
			member := node.Connect(fmt.Sprint("member", len(members)))
			member.Subscribe("$share/g/t/+", 1)
			members = append(members, member)
		}
	}
	time.Sleep(settleTime)
	return publisher, members
}

// receiveAll acknowledges the messages that a member has been sent, and returns their payloads.
func receiveAll(member *mqtttest.Client) (payloads []string) {
	for {
		packet, err := member.Read(time.Millisecond)
		if err != nil {
			return payloads
		}
		message := packet.(*mqtt.Publish)
		payloads = append(payloads, string(message.Payload))
		member.Acknowledge(message)
	}
}

func TestMembersGetEvenShares(t *testing.T) {
	oneEach := func(nodes int) []int { return slices.Repeat([]int{1}, nodes) }
	for _, c := range []struct {
		name             string
		perNode          []int
		messages, topics int
		low, high        float64 // a member's messages, as multiples of an equal share
	}{
		{"eight nodes", oneEach(8), 640, 640, 0.75, 1.25},
		{"eight nodes and one topic", oneEach(8), 32, 1, 1, 1},
		{"six nodes", oneEach(6), 48, 1, 0.75, 1.125},
		{"one member beside forty", []int{1, 40}, 128, 1, 0.96, 2.57},
		{"a short burst", oneEach(2), 4, 1, 0.5, 1.5},
		{"few messages in many queues", oneEach(2), 32, 32, 0.75, 1.25},
	} {
		testutil.Simulate(t, c.name, func(t *testing.T) {
			publisher, members := startMembers(t, c.perNode)
			for i := range c.messages {
				publisher.Publish(fmt.Sprint("t/", i%c.topics), fmt.Sprint(i), 1)
			}
			time.Sleep(settleTime)

			var all []string
			var shares []float64
			for _, member := range members {
				payloads := receiveAll(member)
				all = append(all, payloads...)
				shares = append(shares, float64(len(payloads)*len(members))/float64(c.messages))
			}
			if slices.Min(shares) < c.low || slices.Max(shares) > c.high {
				t.Errorf("the members got %.2f times their share, want %v to %v", shares, c.low, c.high)
			}
			slices.Sort(all)
			if distinct := len(slices.Compact(all)); len(all) != c.messages || distinct != c.messages {
				t.Errorf("%d deliveries of %d distinct messages, want %d", len(all), distinct, c.messages)
			}
		})
	}
}
