package node_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

const sessionLog = "MQTT_SYS_SESSION"

// startPolling starts a node whose topics are all on one broker.
func startPolling(t *testing.T, hook func(*remotingtest.Request) bool) (*testkit.FakeCluster, *simulated) {
	t.Cleanup(func() { time.Sleep(time.Minute) })
	fake := testkit.StartFakeCluster(t, 1)
	fake.Topics = map[string]int{"fleet": 1, "MQTT_DEFAULT": 1, retainedLog: 1, sessionLog: 1}
	fake.Brokers[0].Hook = hook
	return fake, simulate(t, "NAMESRV_ADDR="+fake.NameServer.Addr(), "allowAnonymous=true")
}

func TestNothingWaitsForTheSweep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, n := startPolling(t, nil)
		writer, reader := n.Connect("writer"), n.Connect("reader", mqtttest.Persistent)
		reader.Subscribe("fleet/live", 1)
		fake.SuspendSlowly(time.Millisecond)

		for name, exchange := range map[string]func(text string){
			"a topic": func(text string) {
				writer.Publish("fleet/live", text, 1)
				reader.ReceiveMessage("fleet/live", text, 1)
			},
			"the session log": func(text string) { reader.Subscribe("fleet/other/"+text, 1) },
			"the retained log": func(text string) {
				writer.PublishRetained("fleet/"+text, text, 1)
				writer.Subscribe("fleet/"+text, 0)
				writer.ReceiveMessage("fleet/"+text, text, 0)
			},
		} {
			var slowest time.Duration
			for i := range 20 {
				synctest.Wait()
				began := time.Now()
				exchange(fmt.Sprint(i))
				slowest = max(slowest, time.Since(began))
			}
			// On the fake clock, no time at all would mean that the race has not happened.
			if slowest == 0 || slowest > 3*cluster.PollCheckDelay {
				t.Errorf("the slowest exchange through %s took %v", name, slowest)
			}
		}
	})
}

func TestIdlePollsAreCheckedAtMostOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var polls, checks, sessionChecks, checkDue atomic.Int64
		_, n := startPolling(t, func(r *remotingtest.Request) bool {
			switch topic := r.Fields["topic"]; {
			case topic == "fleet" && r.Code == testkit.CodePull:
				polls.Add(1)
			case topic == "fleet" && r.Code == testkit.CodeMaxOffset:
				checks.Add(1)
			case topic == sessionLog && r.Code == testkit.CodePull:
				checkDue.Store(time.Now().Add(cluster.PollCheckDelay).UnixNano())
			// Only their time tells checks from pings, which ask for the end of the same queue.
			case topic == sessionLog && r.Code == testkit.CodeMaxOffset && time.Now().UnixNano() == checkDue.Load():
				sessionChecks.Add(1)
			}
			return false
		})
		n.Connect("reader").Subscribe("fleet/#", 1)
		time.Sleep(5 * time.Second)
		polls.Store(0)
		checks.Store(0)
		sessionChecks.Store(0)

		time.Sleep(3 * cluster.LongPollTimeout)
		if polls.Load() != 3 || checks.Load() != 3 || sessionChecks.Load() != 0 {
			t.Errorf("%d checks for %d polls, and %d in the session log", checks.Load(), polls.Load(), sessionChecks.Load())
		}
	})
}
