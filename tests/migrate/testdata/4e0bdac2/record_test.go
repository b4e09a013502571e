package record

// This file writes the samples; see record.sh. It runs in a copy of 4e0bdac2, together with the
// files that wrote the samples of versions 0.4 to 0.6.

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// leaveCopies extends the scenario of both stores with a session whose subscription identifiers 1
// to 4 match one message. Copy 2 is acknowledged, 1 and 3 are in flight, and 4 has not been sent.
// The session "early" precedes the views and the snapshot, and "late" is only in the log.
func (s *site) leaveCopies(id string) {
	c := s.connect(id, func(p *mqtt.Connect) { p.ReceiveMaximum = 2 })
	topic := "t/" + id + "/a/b"
	for i, filter := range []string{"a/b", "a/+", "+/b", "#"} {
		c.Subscribe("t/"+id+"/"+filter, 1, func(p *mqtt.Subscribe) { p.SubscriptionID = uint32(i + 1) })
	}
	pub := mqtttest.Connect(s, s.node.TCP, mqtttest.Hello("source"))
	pub.Publish(topic, "copied", 1)
	pub.Disconnect()

	for _, want := range []uint32{1, 2, 3} {
		p := c.ExpectMessage(topic, "copied", 1)
		if !slices.Equal(p.SubscriptionIDs, []uint32{want}) {
			s.Fatalf("got the identifiers %v, want %d", p.SubscriptionIDs, want)
		}
		if want == 2 {
			c.Acknowledge(p)
		}
	}
	c.Disconnect()
}

// On each store, the bridge "cloud" connects with its default client ID, and then with a chosen
// one. Only the fact "default" still has the first. The bridge comes from a mosquitto.conf, because
// otherwise the default of a cluster does not depend on the host name.
func TestRecordDefaultID(t *testing.T) {
	conf := filepath.Join(t.TempDir(), "mosquitto.conf")
	text := "persistence true\nconnection cloud\naddress " + startPlain(t, broker.Options{}).node.TCP + "\ntopic t/cmd in 1\n"
	testutil.Must(t, os.WriteFile(conf, []byte(text), 0o600))

	record := func(o broker.Options) (s *site) {
		o.Dir, o.Flags = t.TempDir(), []string{"--conf", conf}
		for _, id := range []string{"gateway.cloud", "chosen"} {
			s = startPlain(t, o)
			testutil.Eventually(t, "the bridge is connected as "+id, func() bool {
				status := s.run("bridges", "--json")
				return strings.Contains(status, `"connected"`) && strings.Contains(status, `"`+id+`"`)
			})
			s.node.Stop()
			o.Set = append(o.Set, "bridge.cloud.clientId=chosen")
		}
		return s
	}
	record(broker.Options{}).save("default-id.zip")

	f := testkit.StartFakeCluster(t, 1, "t", "events", "MQTT_DEFAULT")
	f.Mu.Lock()
	f.ListSystem = true
	f.Mu.Unlock()
	s := record(broker.Options{Namesrv: f.NameServer.Addr(), Timers: broker.NoFailover(), Set: []string{"localAddress=127.0.0.1"}})
	s.saveBrokers(f.Dump())
	s.save("default-id-rocketmq.zip")
}
