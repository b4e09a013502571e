package sessions_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/storekit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestDelayedMessageWithoutSlave(t *testing.T) {
	for _, strict := range []bool{false, true} {
		testutil.Simulate(t, fmt.Sprint("RequireSendOK ", strict), func(t *testing.T) {
			f := testkit.StartFakeCluster(t, 1, "t", "MQTT_SYS_SESSION")
			var status atomic.Int32
			b := f.Brokers[0]
			// Like a master that waits for its slave, it serves a record before it responds.
			b.Hook = func(r *remotingtest.Request) bool {
				code := status.Load()
				if r.Code != testkit.CodeSend || code == 0 {
					return false
				}
				frame := r.Encode(code, "", map[string]string{"msgId": "x", "queueId": r.Fields["e"], "queueOffset": "0"}, nil)
				time.AfterFunc(100*time.Millisecond, func() { r.Conn.Write(frame) })
				r.Opaque = -1 // The client ignores the immediate response.
				return false
			}
			s := storekit.Open(t, f, rocketmq.Options{RequireSendOK: strict})
			beginSession(t, s)
			sequence, due := uint64(0), time.Now().Add(time.Hour).UnixMilli()
			delay := func(m store.Message) error {
				sequence++
				results := testkit.NewResults(t)
				s.Delay(&store.Delayed{Message: m, Publisher: "c", Due: due, Sequence: sequence}, results, 0)
				return results.Wait(1)[0].Err
			}
			qos2 := store.Message{Topic: "t/a", QoS: 2, Client: "c", PacketID: 7}
			status.Store(int32(remoting.FlushSlaveTimeout))
			for _, m := range []store.Message{{Topic: "t/a", QoS: 1}, qos2, qos2} {
				if err := delay(m); (err != nil) != strict {
					t.Errorf("QoS %d without a slave: %v", m.QoS, err)
				}
			}
			status.Store(0)
			time.Sleep(2 * time.Second) // A heartbeat shows that the slave is back.
			synctest.Wait()
			testutil.Must(t, delay(qos2))
			if n, _ := s.CountDelayed(); n != 2 {
				t.Errorf("%d delayed messages are stored, want 2", n)
			}
		})
	}
}
