//go:build long

package rocketmq

import (
	"fmt"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// checkSpread sends messages round-robin to 8 queues, as RocketMQ's producers do, and waits for
// each acknowledgment before sending the next message. Four devices must receive the messages in
// the order sent: one that is connected, one that was offline, one that repeatedly moves between
// nodes, and the only member of a shared subscription.
func (s *site) checkSpread() {
	t := s.t
	const topic, queues = "spread", 8
	rmq, addr, n := admin(t, s.c), s.c.Broker(0).Addr, testutil.Scale(t, 2000)
	testutil.Must(t, rmq.CreateTopic(t.Context(), addr,
		remoting.TopicConfig{Topic: topic, ReadQueues: queues, WriteQueues: queues, SysFlag: remoting.SysFlagMQTT}))
	testutil.Eventually(t, "the topic has a route", func() bool { _, err := rmq.Route(t.Context(), topic); return err == nil })

	var there, offline, moves, group mqtttest.Inbox
	testutil.Must(t, mqtttest.ConnectAsync(t, s.a.TCP, "spread-there", &there).Subscribe(1, topic+"/#"))
	testutil.Must(t, mqtttest.ConnectAsync(t, s.a.TCP, "spread-group", &group).Subscribe(1, "$share/g/"+topic+"/#"))
	late := mqtttest.ConnectAsync(t, s.a.TCP, "spread-away", &offline, mqtttest.Persistent)
	testutil.Must(t, late.Subscribe(1, topic+"/#"))
	late.Disconnect()
	moving := mqtttest.ConnectAsync(t, s.a.TCP, "spread-moves", &moves, mqtttest.Persistent)
	testutil.Must(t, moving.Subscribe(2, topic+"/#"))
	for i := range n {
		produced{body: fmt.Sprint(i), props: "mqttTopic\x01spread/switch\x02"}.send(t, rmq, addr, topic, int32(i%queues))
		if i%(n/4) == n/8 {
			moving.Disconnect()
			moving = mqtttest.ConnectAsync(t, []string{s.b.TCP, s.a.TCP}[i/(n/4)%2], "spread-moves", &moves, mqtttest.Persistent)
		}
	}
	late = mqtttest.ConnectAsync(t, s.b.TCP, "spread-away", &offline, mqtttest.Persistent)
	for name, box := range map[string]*mqtttest.Inbox{"is connected": &there, "was offline": &offline, "moves": &moves, "shares": &group} {
		testutil.Eventually(t, "all messages reach the client that "+name,
			func() bool { return box.Count(fmt.Sprint(n-1)) > 0 && box.Len() >= n }, box.State)
		if at, wrong := countOutOfOrder(box); wrong > 0 {
			t.Errorf("the client that %s got %d of %d messages out of order, the first at index %d", name, wrong, n, at)
		}
	}
	late.Disconnect()
	moving.Disconnect()
}

// countOutOfOrder counts the messages whose first delivery came after a message with a higher
// number, and also returns the index of the first such delivery.
func countOutOfOrder(b *mqtttest.Inbox) (first, wrong int) {
	seen, highest := map[int]bool{}, -1
	for i, d := range b.Deliveries() {
		n, _ := strconv.Atoi(d.Payload)
		if n < highest && !seen[n] {
			wrong++
			if wrong == 1 {
				first = i
			}
		}
		seen[n] = true
		highest = max(highest, n)
	}
	return first, wrong
}
