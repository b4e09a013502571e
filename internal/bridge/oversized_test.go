package bridge_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A message that is too large for the remote broker is set aside, whether that broker skips it or
// has announced its limit.
func TestRemoteSkipsLargeMessages(t *testing.T) {
	t.Parallel()
	for _, settings := range [][]string{
		{".protocolVersion=3.1.1"}, {".protocolVersion=3.1.1", ".remoteIsRocketmqtt=true"}, {".protocolVersion=5"},
	} {
		for qos := byte(1); qos <= 2; qos++ {
			testutil.Simulate(t, fmt.Sprint(settings, qos), func(t *testing.T) {
				cloud := newBroker(t).start("maxPacketSizeInByte=1024")
				edge := newBroker(t).start(append([]string{".address=" + cloud.addr, ".topics=t out 2", ".maxInflight=4"}, settings...)...)
				edge.awaitState("connected")
				device, large, count := edge.client("device"), strings.Repeat("x", 2000), 0
				sub := cloud.subscriber("sub", "t")

				for _, step := range []struct{ large, small int }{{1, 0}, {10, 1}, {1, 3}} {
					for range step.large {
						device.Publish("t", large, qos)
					}
					for range step.small {
						device.Publish("t", "small", qos)
					}
					count += step.large
					began := time.Now()
					for s := edge.status(); s.SetAside != count; s = edge.status() {
						// Each attempt ends when the remote broker closes. Only the first message
						// needs several, and none waits for hungTimeout.
						if time.Since(began) > time.Duration(step.large+4)*7*time.Second {
							t.Fatalf("%d large messages: %+v", count, s)
						}
						time.Sleep(time.Second)
					}
					for range step.small {
						sub.ReceiveMessage("t", "small", qos)
					}
				}

				cloud.start()
				time.Sleep(10 * time.Minute)
				if s := edge.status(); s.SetAside != 0 || s.Dropped != 0 {
					t.Errorf("after the limit was raised: %+v", s)
				}
			})
		}
	}
}

func TestMaxPacketSizeAsksForTheDrop(t *testing.T) {
	negotiate(t, "above a lower remote limit", func(t *testing.T, s *site) {
		s.a.connack.MaximumPacketSize = new(uint32(1000))
		s.start("topics=t out 2", "maxPacketSize=2000")
		s.expectVersion(mqtt.V5)
		s.publish("t", 2, strings.Repeat("x", 1500), strings.Repeat("x", 2500), "small")
		s.publish("t", 0, strings.Repeat("x", 1500)) // it cannot wait
		time.Sleep(10 * time.Minute)
		s.expectReceived(s.a, "small")
		if got := s.status(); got.SetAside != 1 || got.Dropped[consumer.DropTooLarge] != 2 || got.Connects != 1 {
			t.Errorf("got %+v", got)
		}
	})
}

func (b *broker) status() *admin.Bridge {
	var all []admin.Bridge
	testutil.Must(b.t, json.Unmarshal([]byte(b.get("/bridges")), &all))
	return &all[0]
}
