package node_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/renewal"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestBacklogOutlivesRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startForgetfulCluster(t, 2)
		c.nodes[0].subscribeAndSleep("pump")
		c.nodes[0].subscribeAndSleep("idle")
		archive := c.nodes[0].Connect("archive")
		archive.Subscribe("fleet/pump/#", 1)

		// Two deliveries are in flight when the device falls asleep.
		pump := c.nodes[1].resume("pump")
		var inflight []*mqtt.Publish
		for i := range byte(2) {
			c.backend.Publish("fleet/pump/cmd", fmt.Sprint("sent ", i), i+1)
			inflight = append(inflight, pump.ExpectMessage("fleet/pump/cmd", fmt.Sprint("sent ", i), i+1))
			archive.Receive()
		}
		pump.Drop()

		const commands = 12
		for i := range byte(commands) {
			c.backend.Publish("fleet/pump/cmd", fmt.Sprint(i), 1+i%2)
			archive.ReceiveMessage("fleet/pump/cmd", fmt.Sprint(i), 1)
			time.Sleep(shortRetention / 4)
		}
		c.backend.Publish("fleet/idle/cmd", "the first in a long time", 1)

		pump = c.nodes[1].resume("pump")
		for _, first := range inflight {
			again := pump.ReceiveMessage("fleet/pump/cmd", string(first.Payload), first.QoS)
			if again.PacketID != first.PacketID || !again.Dup {
				t.Errorf("%+v was resent as %+v", first, again)
			}
		}
		for i := range byte(commands) {
			pump.ReceiveMessage("fleet/pump/cmd", fmt.Sprint(i), 1+i%2)
			if i == commands/2 { // it sleeps again, with a part of its backlog
				pump.Disconnect()
				time.Sleep(2 * shortRetention)
				pump = c.nodes[0].resume("pump")
			}
		}
		c.backend.Publish("fleet/pump/cmd", "live", 2)
		pump.ReceiveMessage("fleet/pump/cmd", "live", 2)
		archive.ReceiveMessage("fleet/pump/cmd", "live", 1)
		c.nodes[1].resume("idle").ReceiveMessage("fleet/idle/cmd", "the first in a long time", 1)
		expectSilence(t, pump, 5*time.Second)
		c.expectNoLoss()
	})
}

func TestRenewedMessageKeepsItsDetails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startForgetfulCluster(t, 1, "showPublishersTo=*", "queueQos0=fleet/#")
		n := c.nodes[0]
		pump := n.Connect("pump", forAnHour)
		pump.Subscribe("fleet/pump/#", 1, func(p *mqtt.Subscribe) {
			p.User = []mqtt.UserProperty{{Key: []byte("rocketmqtt-publisher"), Value: []byte("true")}}
		})
		pump.Disconnect()

		published := time.Now()
		for i, seconds := range []uint32{30, 1000} {
			c.backend.PublishPacket(&mqtt.Publish{
				Topic: []byte("fleet/pump/cmd"), Payload: fmt.Append(nil, seconds), QoS: 1, PacketID: uint16(i + 1),
				HasMessageExpiry: true, MessageExpiry: seconds,
			})
		}
		c.backend.Publish("fleet/pump/cmd", "queued", 0)
		time.Sleep(100 * time.Second)

		pump = n.resume("pump")
		p := pump.ReceiveMessage("fleet/pump/cmd", "1000", 1)
		if p.MessageExpiry < 899 || p.MessageExpiry > 900 {
			t.Errorf("the message expires in %d s, want 900", p.MessageExpiry)
		}
		for _, want := range []string{"rocketmqtt-client", "backend", published.UTC().Format("2006-01-02T15:04:05")} {
			if !strings.Contains(string(p.Forward), want) {
				t.Errorf("the properties %q lack %q", p.Forward, want)
			}
		}
		pump.ReceiveMessage("fleet/pump/cmd", "queued", 0)
		if expired := n.Node().Metric("messages_dropped_total", "expired"); expired != 1 {
			t.Errorf("%d messages were counted as expired, want 1", expired)
		}
	})
}

func TestLostCarriersAreNotUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startForgetfulCluster(t, 1)
		c.nodes[0].subscribeAndSleep("pump")
		c.backend.Publish("fleet/pump/cmd", "open", 2)
		c.awaitCarrier()
		c.Brokers[0].LoseTail("MQTT_DEFAULT", 1, time.Time{})

		time.Sleep(2 * shortRetention)
		c.nodes[0].resume("pump").ReceiveMessage("fleet/pump/cmd", "open", 2)
	})
}

func TestUnsubscribeKeepsProgressInCarriers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startUnevenCluster(t).start(0)
		n.subscribeAndSleep("pump")
		n.Connect("backend").Publish("fleet/pump/cmd", "open", 1)
		n.startRenewer(renewal.DefaultLimits())
		time.Sleep(shortRetention)

		pump := n.resume("pump")
		p := pump.ExpectMessage("fleet/pump/cmd", "open", 1)
		synctest.Wait()
		pump.Acknowledge(p)
		pump.Unsubscribe("fleet/pump/#")
		pump.Disconnect()
		expectSilence(t, n.resume("pump"), 5*time.Second)
	})
}

func TestMistakeInACLKeepsBacklogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		acl := filepath.Join(t.TempDir(), "acl")
		allow := func(filter string) {
			testutil.Must(t, os.WriteFile(acl, []byte("topic readwrite "+filter+"\n"), 0o600))
			time.Sleep(10 * time.Second)
		}
		allow("fleet/#")
		c := startForgetfulCluster(t, 1, "allowAnonymous=true", "aclFile="+acl)
		c.nodes[0].subscribeAndSleep("pump")
		c.backend.Publish("fleet/pump/cmd", "open", 1)

		allow("flete/#")
		time.Sleep(2 * shortRetention)
		allow("fleet/#")
		c.nodes[0].resume("pump").ReceiveMessage("fleet/pump/cmd", "open", 1)
	})
}

func TestQueueLimitAndRewindApplyToRenewedBacklogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startForgetfulCluster(t, 1, "maxQueuedMessages=2")
		n := c.nodes[0]
		n.subscribeAndSleep("pump")
		c.backend.Publish("fleet/pump/cmd", "skipped", 2)
		time.Sleep(4 * time.Second)
		since := time.Now().Add(-2 * time.Second)
		for _, command := range []string{"first", "second", "beyond the limit"} {
			c.backend.Publish("fleet/pump/cmd", command, 2)
		}
		time.Sleep(2 * shortRetention)

		_, err := n.Node().Sessions().RewindSession(t.Context(), "pump", since.Format(time.RFC3339))
		testutil.Must(t, err)
		pump := n.resume("pump")
		pump.ReceiveMessage("fleet/pump/cmd", "first", 2)
		pump.ReceiveMessage("fleet/pump/cmd", "second", 2)
		expectSilence(t, pump, 5*time.Second)
	})
}

func TestRenewalLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startUnevenCluster(t)
		n := c.start(0)
		backend := n.Connect("backend")
		backlogs := map[string]int{"full": 100, "overfull": 101, "late": 0}
		for id := range backlogs {
			n.subscribeAndSleep(id)
		}
		publish := func(id string, messages int) {
			for range messages {
				backend.Publish("fleet/"+id+"/cmd", "x", 1)
			}
		}
		for id, messages := range backlogs {
			publish(id, messages)
		}

		r := n.startRenewer(renewal.Limits{Messages: 100, Bytes: 1 << 20, Volume: 40_000, Rate: 1 << 20})
		time.Sleep(shortRetention)
		publish("late", 100)
		first := n.renewedBacklog("full")
		time.Sleep(shortRetention)

		if again := n.renewedBacklog("full"); first.Size == 0 || again.Topic == first.Topic {
			t.Errorf("a backlog at the limit has moved from %+v to %+v", first, again)
		}
		var texts []string
		for _, p := range r.Problems() {
			texts = append(texts, p.Text)
		}
		n.expectText(strings.Join(texts, "\n"), `"overfull": its backlog is too large`, `"late": .* total limit`)
	})
}
