package node_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/storekit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// On RocketMQ, QoS 0 messages are divided among the nodes too.
func TestEveryQoSReachesTheNodeThatMayRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const group, count = "$share/g/t/+", 2 * store.ShareUnits
		rules, err := acl.Parse("acl", []byte("pattern write #\npattern read t/%c\n"))
		testutil.Must(t, err)
		cluster := testkit.StartFakeCluster(t, 2, "t", "end")
		var nodes []*admintest.Node
		var stores []store.Store
		for range 2 {
			s := storekit.Open(t, cluster, rocketmq.Options{Retained: &retain.Limits{}, DefaultTopic: "end"})
			nodes = append(nodes, admintest.Start(t, admintest.Options{Session: func(o *session.Options) { o.Store, o.Rules = s, rules }}))
			stores = append(stores, s)
		}
		worker, pub := nodes[0].Connect("worker"), nodes[0].Connect("pub")
		worker.Subscribe(group, 2)
		for i := range 4 {
			nodes[1].Connect(fmt.Sprint("device", i)).Subscribe(group, 2)
		}
		testutil.Eventually(t, "the devices' node holds its units", func() bool {
			first, _ := stores[0].Share(group, 0)
			second, _ := stores[1].Share(group, 0)
			return first != nil && second != nil && len(first.Peers) == 1 && first.Peers[0].Members == 4 &&
				first.Give == 0 && first.Mine^second.Mine == store.AllUnits
		})
		got := map[string]bool{}
		for _, qos := range []byte{2, 0, 1} {
			for i := range count {
				pub.Publish("t/worker", fmt.Sprint(qos, "/", i), qos)
			}
			for range count {
				got[string(mqtttest.Expect[mqtt.Publish](worker).Payload)] = true
			}
		}
		if len(got) != 3*count {
			t.Errorf("%d distinct messages arrived, want %d", len(got), 3*count)
		}
	})
}
