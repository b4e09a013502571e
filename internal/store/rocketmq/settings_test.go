//go:build long

package rocketmq

import (
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// sendingNode opens a store that sends the messages of topic "t" to the real broker b. The system
// topics are on an in-memory broker, because the test configures b to buffer messages in its own
// memory, where they cannot be read. That would stall the session log. The store is closed when the
// test ends.
func sendingNode(t *testing.T, b *rocketmqtest.Broker, o Options) *testStore {
	t.Helper()
	f := testkit.StartFakeCluster(t, 1, "t")
	f.Brokers[0].Name, f.Address = b.Name, b.Addr
	queues := int32(f.Topics["t"])
	testutil.Must(t,
		f.Connect(t).CreateTopic(t.Context(), b.Addr, remoting.TopicConfig{Topic: "t", ReadQueues: queues, WriteQueues: queues}))
	return startStore(t, f, o)
}

// On a real broker, three configurations behave as the code and docs/rocketmq/storage.md assume:
// buffering messages in the broker's own memory, a SYNC_MASTER that does not wait for a slave, and
// an LMQ quota.
func TestSettingsOfARealBroker(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{BrokerConf: map[string]string{
		"brokerRole": "SYNC_MASTER", "enableLmq": "true", "enableMultiDispatch": "true", "enableLmqQuota": "true",
		"maxLmqConsumeQueueNum":    "1",
		"transientStorePoolEnable": "true", "transientStorePoolSize": "3",
		// The default is 200 ms.
		"commitIntervalCommitLog": "600000", "commitCommitLogThoroughInterval": "600000",
	}})
	s := sendingNode(t, c.Broker(0), Options{RequireSendOK: true, Java: java.Settings{Dispatch: java.Always}})
	durabilityHas := func(text string) bool {
		s.cluster.CheckDurability(t.Context())
		_, now := s.Durability()
		return strings.Contains(now, text)
	}
	if !durabilityHas("not always a broker crash (transientStorePoolEnable=true on broker-a)") {
		t.Error("the durability does not mention that messages are only in the broker's memory")
	}
	a := testkit.NewResults(t)
	s.publish("t/a", "in memory", a, 0)
	a.WaitAppended(1)
	q := s.queue(t, "t/a")
	end := func(topic string, id int32) int64 {
		n, err := s.client.MaxOffset(t.Context(), q.Broker.Addr(), topic, id)
		if err != nil {
			return -1 // The broker is still starting.
		}
		return n
	}
	b := c.Broker(0)
	if err := b.Kill(); err != nil {
		t.Fatal(err)
	}
	b.Conf("transientStorePoolEnable", "false")
	if err := b.Start(); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "the durability reflects the new settings", func() bool {
		return durabilityHas(
			"not a power loss (flushDiskType=ASYNC_FLUSH on broker-a); " +
				"the master does not wait for a slave with inSyncReplicas=1 (broker-a)")
	})
	if n := end(q.Name.Topic, q.Name.ID); n != 0 {
		t.Errorf("the queue ends at %d, so the message acknowledged before the kill survived", n)
	}

	s.publish("t/a", "x", a, 1)
	a.WaitAppended(2) // The broker responds with SEND_OK although there is no slave.
	testutil.Eventually(t, "the broker has an LMQ", func() bool { return end("%LMQ%t%a%", 0) == 1 })
	s.publish("t/b", "x", a, 2)
	s.publish("t/a", "x", a, 3)
	a.WaitAppended(4)
	testutil.Eventually(t, "the existing LMQ gets its message", func() bool { return end("%LMQ%t%a%", 0) == 2 })
	if n, left := end("%LMQ%t%b%", 0), s.stats.LMQLeftOut.Load(); n != 0 || left != 1 {
		t.Errorf("%d messages in an LMQ beyond the quota, %d omitted", n, left)
	}
}
