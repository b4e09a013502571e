//go:build slow

package node_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The messages of a first-level topic with a dot are in the queue of the carriers. One that arrives
// at any point of a renewal must come after the older ones, and so must not lie between carriers.
func TestMessagesAndReturnsDuringRenewals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startForgetfulCluster(t, 2)
		c.Brokers[0].StoreWithStatus(0, 100*time.Millisecond)
		const name = "site.a/pump"
		pump := c.nodes[1].Connect("pump", forAnHour)
		pump.Subscribe(name, 2)

		sent, received := 0, 0
		for sleep := shortRetention / 2; sleep < shortRetention; sleep += 1700 * time.Millisecond {
			pump.Disconnect()
			for began := time.Now(); time.Since(began) < sleep; sent++ {
				c.backend.Publish(name, fmt.Sprint(sent), 2)
				time.Sleep(700 * time.Millisecond)
			}
			pump = c.nodes[sent%2].resume("pump")
			for ; received < sent; received++ {
				pump.ReceiveMessage(name, fmt.Sprint(received), 2)
			}
		}
		expectSilence(t, pump, 5*time.Second)
		if !strings.Contains(c.nodes[0].Log()+c.nodes[1].Log(), "renewed offline sessions") {
			t.Error("no session was renewed")
		}
	})
}

func TestRenewalSurvivesItsNode(t *testing.T) {
	for crashed := range 2 {
		testutil.Simulate(t, fmt.Sprint("node ", crashed), func(t *testing.T) {
			c := startForgetfulCluster(t, 2)
			c.nodes[0].subscribeAndSleep("pump")
			c.backend.Publish("fleet/pump/cmd", "open", 2)
			c.awaitCarrier()
			survivor := c.nodes[1-crashed]
			t.Cleanup(c.nodes[crashed].cut())

			time.Sleep(2 * shortRetention)
			pump := survivor.resume("pump")
			pump.ReceiveMessage("fleet/pump/cmd", "open", 2)
			expectSilence(t, pump, 5*time.Second)
		})
	}
}

func TestBroadcastIsRenewedOnceForAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startForgetfulCluster(t, 1)
		const devices = 40
		for i := range devices {
			device := c.nodes[0].Connect(fmt.Sprint("pump", i), forAnHour)
			device.Subscribe("fleet/all", 1)
			device.Disconnect()
		}
		firmware := strings.Repeat("x", 300<<10)
		c.backend.Publish("fleet/all", firmware, 1)
		time.Sleep(2 * shortRetention)

		if stored, _ := c.storedBytes("MQTT_DEFAULT"); stored > 8*len(firmware) {
			t.Errorf("at most four renewals have stored the message %d times", stored/len(firmware))
		}
		for _, id := range []string{"pump0", "pump1", fmt.Sprint("pump", devices-1)} {
			c.nodes[0].resume(id).ReceiveMessage("fleet/all", firmware, 1)
		}
	})
}

func TestBacklogsThatAreNotRenewedAreProblems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startForgetfulCluster(t, 2, "webhook.alarms.url=http://127.0.0.1:9/", "webhook.alarms.topics=fleet/alarm")
		n := c.nodes[0]
		n.subscribeAndSleep("large")
		for _, group := range []string{"$share/workers/fleet/alarm", "$share/idle/fleet/nothing"} {
			worker := n.Connect(strings.Split(group, "/")[1], forAnHour)
			worker.Subscribe(group, 1)
			worker.Disconnect()
		}
		slow := n.Connect("slow", forAnHour)
		slow.Subscribe("fleet/alarm", 1)

		deletedAt := time.Now().Add(shortRetention).UTC().Format("2006-01-02 15:04 UTC")
		c.backend.Publish("fleet/alarm", "fire", 1)
		for i := range 6 {
			c.backend.Publish(fmt.Sprint("fleet/large/", i), strings.Repeat("x", 3<<20), 1)
		}
		time.Sleep(shortRetention * 7 / 8)
		from := ": from " + deletedAt + ", RocketMQ deletes pending messages of "
		n.expectText(c.expiringBacklogs(),
			"client large"+from+`client "large": its backlog is too large`, "client slow"+from+`client "slow": it is connected`,
			`group \$share/workers/fleet/alarm`+from+"group", "bridge webhook/alarms"+from+"webhook alarms")
		if problems := c.expiringBacklogs(); strings.Count(problems, "\n") != 3 {
			t.Errorf("want four problems, got:\n%s", problems)
		}

		slow.Receive()
		time.Sleep(shortRetention / 2)
		if problems := c.expiringBacklogs(); problems != "" {
			t.Errorf("the problems have outlasted their messages:\n%s", problems)
		}
	})
}
