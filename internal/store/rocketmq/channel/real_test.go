//go:build long

package channel_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const secret = "12345678"

func startAs(t *testing.T, addr string, account rocketmqtest.ACL) *node {
	credentials := remoting.Credentials{AccessKey: account.AccessKey, SecretKey: account.SecretKey}
	return startNode(t, remoting.Options{Namesrv: []string{addr}, Credentials: credentials})
}

// requireLargeFrame checks that a frame of the largest size gets from one node to another.
func requireLargeFrame(t *testing.T, from, to *node) {
	t.Helper()
	frame := strings.Repeat("x", 1<<20)
	for _, n := range []*node{to, from} {
		testutil.Eventually(t, "the node can send", func() bool { return n.Send(t.Context(), []byte("hello")) == nil }, n.describe)
	}
	testutil.Must(t, from.Send(t.Context(), []byte(frame)))
	testutil.Eventually(t, "the frame arrives", func() bool { return slices.Contains(to.frames.take(), frame) })
	to.requireFinding(false)
}

func (n *node) describe() string { return fmt.Sprint(n.Err()) }

func (n *node) awaitCause(cause string) {
	n.t.Helper()
	testutil.Eventually(n.t, cause, func() bool {
		return n.Send(n.t.Context(), []byte("lost")) != nil && strings.Contains(n.describe(), cause)
	}, n.describe)
	for _, p := range n.problems.List(health.RocketMQ) {
		if p.Is(health.RocketMQPermissionMissing) {
			n.t.Errorf("the node has the problem %v", p)
		}
	}
}

func TestRightsOnRocketMQ(t *testing.T) {
	owner := rocketmqtest.ACL{AccessKey: "rocketmqtt", SecretKey: secret}
	limited := rocketmqtest.ACL{AccessKey: "limited", SecretKey: secret}
	c := rocketmqtest.Start(t, rocketmqtest.Options{ACL: &owner})
	all := []string{"Pub", "Sub", "Get", "Create"}
	testutil.Must(t, c.CreateAccount(limited, map[string][]string{
		"Cluster:*": {"Get"}, "Group:CID_RMQ_SYS_*": {"Sub", "Get"}, "Topic:MQTT_SYS_TOPIC": all, "Topic:MQTT_SYS_SESSION": all,
	}))

	n := startAs(t, c.Namesrv(), limited)
	n.awaitCause(remedy)
	n.requireFinding(true)

	other := startAs(t, c.Namesrv(), owner) // It creates the topic.
	var granted []string
	for _, right := range []string{"Get", "Sub", "Pub"} {
		n.awaitCause("lacks the " + right)
		granted = append(granted, right)
		testutil.Must(t, c.Grant(limited, map[string][]string{"Topic:" + topic: granted}))
	}
	requireLargeFrame(t, other, n)
}

func TestDeletedTopicOnRocketMQ4(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{Version: rocketmqtest.V497})
	one, two := startAs(t, c.Namesrv(), rocketmqtest.ACL{}), startAs(t, c.Namesrv(), rocketmqtest.ACL{})
	requireLargeFrame(t, one, two)

	testutil.Must(t, c.Broker(0).DeleteTopic(t.Context(), topic))
	testutil.Eventually(t, "frames arrive again", func() bool {
		return one.Send(t.Context(), []byte("again")) == nil && slices.Contains(two.frames.take(), "again")
	}, one.describe)
}
