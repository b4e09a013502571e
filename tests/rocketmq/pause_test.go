//go:build long

package rocketmq

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A node is paused for 12 s. In the meantime its client moves to another node, which declares the
// paused node dead. When the paused node resumes, it neither acknowledges nor stores the messages
// waiting on the client's old connection, at any QoS. It then serves new clients normally.
func TestPausedNode(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	o := nodeOptions(c)
	o.AllowErrors = true // the node logs that it was declared dead
	a, b := broker.Start(t, o), broker.Start(t, nodeOptions(c))
	var got, left, right mqtttest.Inbox
	testutil.Must(t, mqtttest.ConnectAsync(t, b.TCP, "stopped-watch", &got).Subscribe(2, "stopped/#"))
	old := mqtttest.Connect(t, a.TCP, mqtttest.Hello("stopped-wanderer", mqtttest.Persistent))
	old.Publish("stopped/a", "before", 1)

	a.Pause()
	stopped := time.Now()
	const late = 30
	for i := range late {
		testutil.Must(t, old.Send(&mqtt.Publish{
			QoS: byte(i % 3), PacketID: uint16(i%3) * uint16(i+2), Topic: []byte("stopped/a"), Payload: fmt.Append(nil, "late ", i),
		}))
	}
	moved := mqtttest.ConnectAsync(t, b.TCP, "stopped-wanderer", &right, mqtttest.Persistent)
	if !moved.SessionPresent {
		t.Error("the other node did not find the session")
	}
	testutil.Must(t, moved.Publish("stopped/a", "meanwhile", 1))
	testutil.WaitUntil(stopped.Add(12 * time.Second))
	a.Resume()

	for _, p := range old.ReadToEnd() {
		if d, ok := p.(*mqtt.Disconnect); !ok || d.Code != mqtt.SessionTakenOver {
			t.Errorf("the old connection got %+v", p)
		}
	}
	other := mqtttest.ResumeAsync(t, a.TCP, "stopped-other", &left)
	testutil.Must(t, other.Subscribe(1, "stopped/#"))
	for i := range 10 {
		testutil.Must(t, other.Publish("stopped/a", fmt.Sprint("after ", i), byte(i%3)))
		testutil.Must(t, moved.Publish("stopped/a", fmt.Sprint("there ", i), byte(i%3)))
	}
	// this message is stored after everything else that the resumed node has sent to the same queue
	testutil.Must(t, other.Publish("stopped/a", "last", 1))
	for _, box := range []*mqtttest.Inbox{&got, &left} {
		for _, want := range []string{"last", "after 9", "there 9"} {
			_, err := box.Await(want)
			testutil.Must(t, err)
		}
	}
	for _, d := range got.Deliveries() {
		if strings.HasPrefix(d.Payload, "late") {
			t.Errorf("%q, which was sent to the paused node, reached a subscriber", d.Payload)
		}
	}
	testutil.Must(t, checkOnce(&got))
	testutil.Eventually(t, "the node reports that it was declared dead",
		func() bool { return metric(t, a, "rocketmq_node_lost_total") > 0 })
	if n := metric(t, a, "rocketmq_node_paused_total"); n == 0 {
		t.Error("the node did not report that it was paused")
	}
	if n := metric(t, a, "rocketmq_brokers_failed_total"); n != 0 {
		t.Errorf("the node wrongly considered %v brokers failed", n)
	}
}
