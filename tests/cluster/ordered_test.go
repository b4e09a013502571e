//go:build long

package cluster

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const (
	orderedDevices = 1000
	orderedSetting = "orderedGroups=ordered"
)

// backEnd is a group that processes the numbered QoS 1 messages of 1,000 devices.
type backEnd struct {
	t            *testing.T
	group, first string // the share name and the first-level topic
	publishers   []*mqtttest.Async
	rounds       int // every device has published this many messages

	mu        sync.Mutex
	seen      [orderedDevices][]bool
	done      [orderedDevices]int
	last      [orderedDevices]*backEndMember
	overtakes int // first deliveries that were out of order
	repeats   int
}

type backEndMember struct {
	stalled atomic.Bool // it neither processes nor acknowledges messages
	leave   func()
}

// newBackEnd spreads the devices over the given number of connections.
func newBackEnd(t *testing.T, group, first string, connections int, nodes []*broker.Broker) *backEnd {
	b := &backEnd{t: t, group: group, first: first}
	for i := range connections {
		addr := nodes[i%len(nodes)].TCP
		b.publishers = append(b.publishers, mqtttest.ConnectAsync(t, addr, fmt.Sprint(first, "-d", i), &mqtttest.Inbox{}))
	}
	testutil.Must(t, b.publishers[0].Publish(first+"/created", "", 1))
	return b
}

func (b *backEnd) join(node *broker.Broker, number int) *backEndMember {
	conn, _, err := mqtttest.OpenRetrying(node.TCP, mqtttest.Hello(fmt.Sprint(b.first, "-m", number), mqtttest.Persistent))
	testutil.Must(b.t, err)
	joined, ended := make(chan struct{}), make(chan struct{})
	m := &backEndMember{leave: func() { _ = conn.Close(); <-ended }}
	go func() {
		defer close(ended)
		b.consume(m, conn, joined)
	}()
	b.t.Cleanup(m.leave)
	testutil.Must(b.t, conn.Send(mqtttest.Subscription(1, 1, "$share/"+b.group+"/"+b.first+"/#")))
	testutil.Receive(b.t, joined)
	return m
}

func (b *backEnd) consume(m *backEndMember, conn *wire.Conn, joined chan struct{}) {
	var acks []wire.Packet
	for {
		packet, err := conn.Read(time.Hour)
		if err != nil {
			return
		}
		switch p := packet.(type) {
		case *mqtt.Suback:
			close(joined)
		case *mqtt.Publish:
			if !m.stalled.Load() {
				b.process(m, p.Payload)
				acks = append(acks, &mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID})
			}
		}
		if len(acks) >= 64 || (len(acks) > 0 && conn.Buffered() == 0) {
			_ = conn.Send(acks...) // the next read reports a broken connection
			acks = acks[:0]
		}
	}
}

func (b *backEnd) process(m *backEndMember, payload []byte) {
	if len(payload) == 0 {
		return
	}
	d, n := binary.BigEndian.Uint32(payload), int(binary.BigEndian.Uint32(payload[4:]))
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.seen[d]) <= n {
		b.seen[d] = append(b.seen[d], false)
	}
	if b.seen[d][n] {
		b.repeats++
		return
	}
	if n != b.done[d] {
		b.overtakes++
	}
	b.seen[d][n], b.last[d] = true, m
	b.done[d]++
}

// publish lets every device publish more messages. It runs an action, which may be nil, while the
// first half of them is on its way.
func (b *backEnd) publish(rounds int, action func()) {
	results := make([]<-chan mqtttest.Result, 2*orderedDevices) // two per device are in flight
	await := func(i int) {
		if results[i] != nil {
			testutil.Must(b.t, testutil.Receive(b.t, results[i]).Check())
		}
	}
	for round := range rounds {
		if action != nil && round == rounds/2 {
			action()
		}
		for d := range orderedDevices {
			payload, slot := make([]byte, 100), round%2*orderedDevices+d
			binary.BigEndian.PutUint64(payload, uint64(d)<<32|uint64(b.rounds))
			await(slot)
			results[slot] = b.publishers[d%len(b.publishers)].Send(
				&mqtt.Publish{QoS: 1, Topic: fmt.Appendf(nil, "%s/%d", b.first, d), Payload: payload})
		}
		b.rounds++
	}
	for i := range results {
		await(i)
	}
}

// await waits for all messages, except those of the devices that a stalled member serves.
func (b *backEnd) await(stalled *backEndMember) {
	b.t.Helper()
	missing := 0
	if !testutil.Within(2*testutil.Timeout, func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		missing = 0
		for d, done := range &b.done {
			if stalled == nil || b.last[d] != stalled {
				missing += b.rounds - done
			}
		}
		return missing == 0
	}) {
		b.t.Fatalf("%d messages have not arrived", missing)
	}
}

// joinEight adds eight members, and waits until each serves about an eighth of the devices.
func (b *backEnd) joinEight(nodes []*broker.Broker) (members []*backEndMember) {
	for i := range 8 {
		members = append(members, b.join(nodes[i%len(nodes)], i))
	}
	var previous [orderedDevices]*backEndMember
	testutil.Eventually(b.t, "all members have their share", func() bool {
		b.publish(1, nil)
		b.await(nil)
		b.mu.Lock()
		defer b.mu.Unlock()
		served := map[*backEndMember]int{}
		for _, m := range &b.last {
			served[m]++
		}
		// If a unit moved during this round, some of its devices still show their former member.
		settled := previous == b.last
		previous = b.last
		return b.group != "ordered" || (settled && !slices.ContainsFunc(members, func(m *backEndMember) bool { return served[m] < 90 }))
	})
	return members
}

// takeOvertakes returns the number of first deliveries since the last call that were out of order.
func (b *backEnd) takeOvertakes() (n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.t.Logf("%s: %d messages, %d repeats, %d out of order", b.first, b.rounds*orderedDevices, b.repeats, b.overtakes)
	n, b.overtakes = b.overtakes, 0
	return n
}

func (b *backEnd) wantOrder() {
	b.t.Helper()
	b.await(nil)
	if b.takeOvertakes() > 0 {
		b.t.Error("first deliveries were out of order")
	}
}

// An ordered group of eight on three nodes gets the messages of 1,000 devices in order, while a
// member stalls, members join and leave, and a node is killed.
func TestOrderedGroup(t *testing.T) {
	o := nodeOptions(rocketmqtest.Shared(t), broker.Failover(), orderedSetting)
	o.NoRace = true // the load would keep the nodes from writing heartbeats
	nodes := startNodes(t, 3, o)
	b := newBackEnd(t, "ordered", "ordered-fleet", orderedDevices, nodes[1:])
	members := b.joinEight(nodes)

	members[1].stalled.Store(true)
	b.publish(14, nil) // more than its window holds
	b.await(members[1])
	for _, i := range []int{1, 2, 5} {
		b.publish(4, members[i].leave)
		b.publish(4, func() { members[i] = b.join(nodes[1], i) })
	}
	members[0].stalled.Store(true) // so that the node dies with messages in flight
	b.publish(10, nodes[0].Kill)
	b.publish(4, func() { b.join(nodes[2], 3) })
	b.wantOrder()
	nodes[0].Start()
	b.publish(6, func() { b.join(nodes[0], 0) })
	b.wantOrder()
}

// A group becomes ordered when the last node of version 0.3 has stopped. If such a node returns
// while the units have different backlogs, no message is lost.
func TestOrderedGroupBesideAnOldNode(t *testing.T) {
	c, console := rocketmqtest.Shared(t), porttest.Addr(t)
	o := nodeOptions(c, broker.NoFailover())
	o.Program, o.NoRace = broker.Released(t, "f08bad05"), true
	old := broker.Start(t, o)
	o.Program, o.Set = "", append(o.Set, orderedSetting, broker.ConsoleAt(console))
	current := broker.Start(t, o)
	awaitMode := func(ordered bool) {
		testutil.Eventually(t, fmt.Sprint("ordered is ", ordered), func() bool {
			return strings.Contains(broker.MustCall(t, console, "GET", "/groups", ""), `"ordered":`) == ordered
		})
	}
	b := newBackEnd(t, "ordered", "ordered-mixed", 50, []*broker.Broker{current})
	b.join(current, 0)
	slow := b.join(current, 1)
	b.join(old, 2)
	awaitMode(false)
	b.publish(4, old.Stop)
	awaitMode(true)
	b.await(nil)
	b.takeOvertakes()
	b.publish(4, nil)
	b.wantOrder()

	slow.stalled.Store(true)
	b.publish(4, nil)
	old.Start()
	b.join(old, 2)
	awaitMode(false)
	b.publish(2, slow.leave)
	b.await(nil)
	b.takeOvertakes()
}

// TestOrderedThroughput logs the rates of an ordinary and an ordered group of eight, both with live
// traffic and with a backlog. It checks only that the messages arrive, because rates vary too much
// on a machine that runs other tests.
func TestOrderedThroughput(t *testing.T) {
	t.Run("standalone", func(t *testing.T) {
		compareGroups(t, startNodes(t, 1, broker.Options{Kind: broker.Rocketmqtt, NoRace: true, Set: []string{orderedSetting}}))
	})
	t.Run("rocketmq", func(t *testing.T) {
		o := nodeOptions(rocketmqtest.Shared(t), broker.NoFailover(), orderedSetting)
		o.NoRace = true
		compareGroups(t, startNodes(t, 3, o))
	})
}

func compareGroups(t *testing.T, nodes []*broker.Broker) {
	rounds, rates := testutil.Scale(t, 60), map[string][]float64{}
	for i, group := range []string{"plain", "ordered", "ordered", "plain", "plain", "ordered"} {
		b := newBackEnd(t, group, fmt.Sprint("rate-", group, i), 50, nodes)
		members := b.joinEight(nodes)
		measure := func(kind string, start func()) {
			began := time.Now()
			start()
			b.await(nil)
			rates[group+kind] = append(rates[group+kind], float64(rounds*orderedDevices)/time.Since(began).Seconds())
			for _, m := range members {
				m.leave()
			}
		}
		measure("live", func() { b.publish(rounds, nil) })
		b.publish(rounds, nil)
		measure("backlog", func() {
			for i := range members {
				members[i] = b.join(nodes[i%len(nodes)], i)
			}
		})
		if group == "ordered" {
			b.wantOrder()
		}
	}
	for _, kind := range []string{"live", "backlog"} {
		plain, ordered := slices.Sorted(slices.Values(rates["plain"+kind])), slices.Sorted(slices.Values(rates["ordered"+kind]))
		t.Logf("%s, messages per second: plain %.0f, ordered %.0f; ratio of the medians %.2f", kind, plain, ordered, ordered[1]/plain[1])
	}
}
