package record

// This file writes the samples; see record.sh. It runs in a copy of 5fe25d37, together with the
// files that wrote the samples of versions 0.4 and 0.5.

import (
	"bytes"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// addFormat6 extends the scenario of both stores with an ended filter and two retained wills.
func (s *site) addFormat6() {
	pub := mqtttest.Connect(s, s.node.TCP, mqtttest.Hello("source"))
	c := s.connect("widened", func(p *mqtt.Connect) { p.ReceiveMaximum = 1 })
	c.Subscribe("t/site/+", 1)
	for i := range 3 {
		pub.Publish("t/site/1", fmt.Sprint(i), 1)
	}
	pub.Publish("t/site/1/2", "only the new filter matches this", 1)
	c.ExpectMessage("t/site/1", "0", 1)
	c.Subscribe("t/site/#", 1)
	c.Unsubscribe("t/site/+")
	c.Disconnect()

	pub.Subscribe("t/will/+", 0)
	for qos := range byte(2) {
		id := fmt.Sprint("lost-", qos)
		mqtttest.Connect(s, s.node.TCP, mqtttest.Hello(id, func(p *mqtt.Connect) {
			p.HasWill, p.Will.Topic, p.Will.Payload, p.Will.QoS, p.Will.Retain = true, []byte("t/will/"+id), []byte("offline"), qos, true
		})).Drop()
		pub.ReceiveMessage("t/will/"+id, "offline", 0)
	}
	pub.Disconnect()
}

// A stopped broker is exported while "sender" has not released a QoS 2 message.
func TestRecordStopped(t *testing.T) {
	s := startPlain(t, broker.Options{})
	s.leaveSession("pump", "t/cmd")
	c := s.connect("sender")
	c.MustSend(&mqtt.Publish{Topic: []byte("t/cmd"), Payload: []byte("once"), QoS: 2, PacketID: 99})
	c.ExpectAck(mqtt.PUBREC, 99)
	c.Disconnect()
	s.node.Stop()
	s.run("export", filepath.Join(*out, "stopped.jsonl"))
}

// One value stays, one is deleted, and one is replaced often enough to cause a compaction. A fourth
// one follows the announcement of the starting point.
func TestRecordCompaction(t *testing.T) {
	t.Parallel() // so that the quick recordings go first
	f := testkit.StartFakeCluster(t, 1, "t", "events", "MQTT_DEFAULT")
	f.Mu.Lock()
	f.ListSystem = true
	f.Mu.Unlock()
	s := startPlain(t, broker.Options{
		Namesrv: f.NameServer.Addr(), Timers: broker.NoFailover(),
		Set: []string{"localAddress=127.0.0.1", "enableMetaModule=true", "nodeHeartbeatInterval=5s"},
	})
	c := s.connect("panel")
	c.PublishRetained("t/cold", "stays", 1)
	c.PublishRetained("t/deleted", "leaves", 1)
	c.PublishRetained("t/deleted", "", 1)
	for i := range 100 {
		c.PublishRetained("t/hot", fmt.Sprint(i), 1)
	}
	c.Disconnect()

	if !testutil.Within(15*time.Minute, func() bool {
		log := f.Dump()["broker-system"]["MQTT_SYS_RETAINED/0"]
		return bytes.Contains(log[len(log)-1].Properties, []byte("MQTT_SYS_SKIP"))
	}) {
		t.Fatal("the node has announced no starting point")
	}
	c = s.connect("panel")
	c.PublishRetained("t/late", "follows", 1)
	c.Disconnect()
	s.run("retained", "list", "t/#") // waits for the view
	s.node.Stop()
	s.saveBrokers(f.Dump())
	s.save("compacted.zip")
}
