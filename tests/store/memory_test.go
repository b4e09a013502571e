package store

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
)

func TestConformanceInMemory(t *testing.T) {
	o := storetest.Options{FakeClock: true, LeftOut: leftOutOnRocketMQ()}
	storetest.Run(t, o, func(t *testing.T, clock *storetest.Clock) storetest.Backend {
		f := testkit.StartFakeCluster(t, 1, "MQTT_DEFAULT")
		b := newBackend(t, clock, testkit.ClientOptions(t, f.NameServer.Addr()), "MQTT_SYS_", "", f.Brokers[0].Server.Addr())

		f.Mu.Lock()
		defer f.Mu.Unlock()
		f.Topics[b.Prefix] = queues
		return b
	})
}
