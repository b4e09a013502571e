package session

import (
	"fmt"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A resend that becomes due while retained messages are being read keeps its place in the window.
func TestRetainedMessageWaitsForDueResend(t *testing.T) {
	for qos := byte(1); qos <= 2; qos++ {
		testutil.Simulate(t, fmt.Sprint("QoS ", qos), func(t *testing.T) {
			o, outage := withOutages()
			s, stalling := withStalls(t)
			b := newBroker(t, meta, outage, stalling)
			pub, _ := b.connect(mqtt.V5, "pub")
			pub.send("state", "retained", qos, retain)
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.subscribe("t", 1)
			pub.send("t", "unacknowledged", 1)
			sub.wantPublish("t", "unacknowledged", 1)
			sub.gone()

			o.failOnce(queueOf("t"))
			sub, _ = b.connect(mqtt.V5, "sub", keep, oneAtATime)
			resume := s.stall("FindRetained")
			sub.subscribe("state", qos)
			testutil.WaitUntil(time.Now().Add(2 * cursor.RetryAfter))
			resume()
			sub.accept(sub.wantPublish("t", "unacknowledged", 1))
			sub.accept(sub.wantRetained("state", "retained", qos))
		})
	}
}
