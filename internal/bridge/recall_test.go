package bridge

import (
	"bufio"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The remote broker answers ten pings before it has read its value.
func TestRecallWaitsForMarker(t *testing.T) {
	for grant, want := range map[mqtt.ReasonCode]int{mqtt.Success: 1, mqtt.GrantedQoS1: 0} {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			go func() {
				out := (&mqtt.Suback{Type: mqtt.SUBACK, PacketID: 2, Codes: []mqtt.ReasonCode{grant}}).Append(nil, mqtt.V311)
				for in, pings := bufio.NewReader(far), 0; ; {
					f, err := readFrame(in, batchBytes)
					if err != nil {
						return
					} else if f.Type != mqtt.PINGREQ {
						continue
					}
					if pings == 10 {
						out = (&mqtt.Publish{Topic: []byte("t"), Payload: []byte("new"), Retain: true}).Append(out, mqtt.V311)
						out = (&mqtt.Publish{Topic: []byte(session.CaughtUpTopic)}).Append(out, mqtt.V311)
					}
					_, _ = far.Write(append(out, byte(mqtt.PINGRESP)<<4, 0))
					out, pings = nil, pings+1
				}
			}()

			c, values := newRemote(near, nil, terms{version: mqtt.V311}, batchBytes), make(chan *mqtt.Publish, 2)
			c.isRocketmqtt, c.timeout = true, time.Minute
			testutil.Must(t, c.readRetained(t.Context(), []string{"t"}, values))
			if len(values) != want {
				t.Errorf("with the grant %v, got %d values, want %d", grant, len(values), want)
			}
		})
	}
}
