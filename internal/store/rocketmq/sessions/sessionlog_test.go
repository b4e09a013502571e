package sessions_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A CONNECT waits for a broker that rejected the previous write as busy, instead of failing.
func TestConnectWaitsForABusyBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		p.ServeStoredMessages()
		client, err := remoting.New(testkit.ClientOptions(t, p.Server.Addr()))
		testutil.Must(t, err)
		t.Cleanup(client.Close)
		s, err := rocketmq.Open(rocketmq.Options{
			Client: client, Dir: t.TempDir(), Logger: testkit.Logger(), DefaultTopic: "MQTT_DEFAULT", MaxFirstTopics: 10,
		})
		testutil.Must(t, err)
		t.Cleanup(func() { testutil.Must(t, s.Close()) })

		var sends atomic.Int64
		p.On(func(r *remotingtest.Request) bool {
			if r.Code != testkit.CodeSend || sends.Add(1) > 5*registry.LogQueuesPerBroker {
				return false
			}
			r.Reply(remoting.CodeSystemBusy, "[TIMEOUT_CLEAN_QUEUE]broker busy, start flow control for a while", nil, nil)
			return true
		})
		testutil.Eventually(t, "the heartbeats are resent", func() bool { return sends.Load() > 2*registry.LogQueuesPerBroker })
		_, err = s.Connect(&store.Change{Kind: store.Connect, Client: "c", Expiry: 60})
		testutil.Must(t, err)
	})
}
