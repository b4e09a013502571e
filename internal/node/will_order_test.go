package node_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const statusTopic = "fleet/device"

// slowStatus is a cluster in which a device has just sent the retained message "slow" to the topic
// of its will, and RocketMQ has refused that message for now.
type slowStatus struct {
	*unevenCluster
	home, other     *unevenNode
	device, watcher *mqtttest.Client
}

// forEachSlowStatus runs the test for each way in which a message reaches an outbox. RocketMQ
// accepts the message after the given delay.
func forEachSlowStatus(t *testing.T, delay time.Duration, test func(*testing.T, *slowStatus)) {
	for name, c := range map[string]struct {
		qos    byte
		expiry uint32
	}{"QoS 0": {0, 0}, "QoS 1": {1, 0}, "QoS 2": {2, 0}, "QoS 2 with an intent": {2, 3600}} {
		testutil.Simulate(t, name, func(t *testing.T) {
			const sendTopic = "b"
			s := &slowStatus{unevenCluster: startUnevenCluster(t)}
			sentAt := time.Now().Add(time.Minute)
			s.Brokers[0].Hook = func(r *remotingtest.Request) (handled bool) {
				if r.Fields[sendTopic] != "fleet" || !bytes.Contains(r.Body, []byte("slow")) || time.Since(sentAt) > delay {
					return false
				}
				r.Reply(remoting.CodeServiceNotAvailable, "try again", nil, nil)
				return true
			}

			s.home, s.other = s.start(0), s.start(0)
			s.watcher = s.other.Connect("watcher")
			s.watcher.Subscribe(statusTopic, 0)
			s.device = s.home.Connect("device", withRetainedWill(statusTopic, 0), func(p *mqtt.Connect) { p.SessionExpiry = c.expiry })

			testutil.WaitUntil(sentAt)
			status := s.device.Message(statusTopic, "slow", c.qos)
			status.Retain = true
			s.device.MustSend(status)
			test(t, s)
		})
	}
}

// expectStatuses checks that the payloads are published in this order, and that the last one stays
// retained.
func (s *slowStatus) expectStatuses(payloads ...string) {
	s.t.Helper()
	time.Sleep(time.Minute)
	reader := s.other.Connect("reader")
	reader.Subscribe(statusTopic, 0)
	reader.ExpectMessage(statusTopic, payloads[len(payloads)-1], 0)
	for _, payload := range payloads {
		s.watcher.ExpectMessage(statusTopic, payload, 0)
	}
}

// The device's node falls behind in reading the session log, so it would not notice if another node
// published the will.
func TestWillFollowsTheLastMessageOnItsTopic(t *testing.T) {
	forEachSlowStatus(t, 3*time.Second, func(t *testing.T, s *slowStatus) {
		release := s.System.HoldSessionLog()
		testutil.Must(t, s.device.Close())
		testutil.Settle(t)
		heal := s.home.host.Cut(s.System.Addr())
		release()
		time.Sleep(5 * time.Second)
		heal()

		s.expectStatuses("slow", "offline")
	})
}

// A device that disconnects cleanly publishes its last status itself.
func TestNextConnectionFollowsTheLastMessageOnTheWillTopic(t *testing.T) {
	forEachSlowStatus(t, 300*time.Millisecond, func(_ *testing.T, s *slowStatus) {
		s.device.MustSend(&mqtt.Disconnect{})
		s.other.Connect("device", withRetainedWill(statusTopic, 0)).PublishRetained(statusTopic, "online", 0)

		s.expectStatuses("slow", "online")
	})
}

func TestWillIsPublishedAfterTheLastMessageHasFailed(t *testing.T) {
	forEachSlowStatus(t, time.Hour, func(t *testing.T, s *slowStatus) {
		testutil.Must(t, s.device.Close())

		s.expectStatuses("offline")
	})
}

func TestShutdownEndsTheWaitForTheLastMessage(t *testing.T) {
	forEachSlowStatus(t, time.Hour, func(_ *testing.T, s *slowStatus) {
		s.home.Stop()

		s.expectStatuses("offline")
	})
}
