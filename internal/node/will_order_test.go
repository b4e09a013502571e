package node_test

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// More devices die than their node publishes wills at a time, while their last QoS 0 messages wait
// to be resent. Another node publishes the remaining wills, which the "online" must not replace.
func TestWillFollowsTheLastQoS0Message(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const devices, sendTopic = 280, "b"
		cluster := startUnevenCluster(t)
		// The nodes look for due wills once per second, which the outage must include.
		busyFrom := time.Now().Add(time.Minute + 800*time.Millisecond)
		busyUntil := busyFrom.Add(500 * time.Millisecond)
		cluster.Brokers[0].Hook = func(r *remotingtest.Request) (handled bool) {
			if r.Fields[sendTopic] != "fleet" || !bytes.Contains(r.Body, []byte("online")) || time.Now().After(busyUntil) {
				return false
			}
			r.Reply(remoting.CodeServiceNotAvailable, "try again", nil, nil)
			return true
		}
		home, other := cluster.start(0), cluster.start(0)

		var all []*mqtttest.Client
		for i := range devices {
			all = append(all, home.Connect(fmt.Sprint("device-", i), withRetainedWill(fmt.Sprint("fleet/", i), 0)))
		}
		testutil.WaitUntil(busyFrom)
		for i, c := range all {
			c.PublishRetained(fmt.Sprint("fleet/", i), "online", 0)
			c.PublishRetained(fmt.Sprint("fleet/", i, "/battery"), "low", 0)
			c.Drop()
		}
		time.Sleep(10 * time.Second)

		reader := other.Connect("reader")
		reader.Subscribe("fleet/#", 0)
		for range 2 * devices { // the messages on other topics must not be given up
			if p := reader.Receive(); string(p.Payload) == "online" {
				t.Errorf("%s is retained as %q", p.Topic, p.Payload)
			}
		}
	})
}
