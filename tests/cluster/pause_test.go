//go:build rocketmq || long

package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A node is paused, either briefly or until it is declared dead, and its clients move to other
// nodes. When the node resumes, it does not know that they have moved. Even so, it must not
// acknowledge or act on the packets that were sent to it during the pause.
func TestPause(t *testing.T) {
	cluster := rocketmqtest.Shared(t)
	o := nodeOptions(cluster, broker.Failover())
	o.AllowErrors = true // the node logs that it was declared dead
	nodes := startNodes(t, 3, o)
	t.Run("short", func(t *testing.T) { pause(t, nodes, "pause-short", broker.NodeTimeout()/2) })
	t.Run("long", func(t *testing.T) { pause(t, nodes, "pause-long", 2*broker.NodeTimeout()) })
}

func pause(t *testing.T, nodes []*broker.Broker, firstLevel string, d time.Duration) {
	c := newWorkload(t, addresses(nodes))
	c.populate(firstLevel, 6, 6)
	manual := newManualClient(t, c, firstLevel)
	c.publish(publishInterval, 1<<30)
	c.awaitProgress("initially", 10)

	nodes[0].Pause()
	began := time.Now()
	defer nodes[0].Resume()
	manual.sendWhilePaused()
	var here []*roamer
	for _, r := range c.roamers {
		if r.node() == 0 {
			here = append(here, r)
		}
	}
	testutil.Eventually(t, "the writers on the paused node are blocked", func() bool {
		for _, w := range c.writers {
			if c.nodeOf(w.session) == 0 && !w.full() {
				return c.aborted()
			}
		}
		return true
	}, c.state)
	unanswered := c.idsSince(began)
	c.moveAll(here, []int{1, 2})
	c.awaitProgress("after moving to other nodes", 10)
	manual.resumeElsewhere()
	testutil.WaitUntil(began.Add(d))

	nodes[0].Resume()
	c.awaitProgress("after the node resumed", 10)
	tally := map[string]int{}
	for _, r := range here {
		for _, l := range r.abandoned {
			testutil.Eventually(t, "the node closes the connections of sessions that have moved", func() bool { return isClosed(l.ended) })
			r.mu.Lock()
			for _, p := range l.late {
				c.checkLateLocked(r, unanswered[r.session], p, tally)
			}
			r.mu.Unlock()
		}
	}
	manual.checkOld()
	t.Logf("packets received on abandoned connections after the node resumed: %v", tally)
	for i := range here {
		testutil.Must(t, c.moveTo(here[i], 0, leaveMode(i%int(numLeaveModes))))
	}
	c.awaitProgress("after returning to the node", 10)
	c.drain()
	manual.check()
	c.report()
}

// idsSince returns the in-flight packet IDs of each writer. An ID maps to true if its message was
// first sent after t.
func (c *workload) idsSince(t time.Time) map[*session]map[uint16]bool {
	all := map[*session]map[uint16]bool{}
	for _, w := range c.writers {
		all[w.session] = w.idsSince(t)
	}
	return all
}

// checkLateLocked checks a packet that a node sent on a connection whose client has since moved to
// another node. The caller must hold session.mu.
func (c *workload) checkLateLocked(r *roamer, ids map[uint16]bool, p any, tally map[string]int) {
	if m, ok := p.(*mqtt.Publish); ok {
		tally[fmt.Sprint("PUBLISH with QoS ", m.QoS)]++
		return
	}
	a, ok := p.(*mqtt.Ack)
	if !ok {
		tally[fmt.Sprintf("%T", p)]++
		return
	}
	tally[a.Type.String()]++
	if ids[a.PacketID] && a.Type != mqtt.PUBREL {
		c.t.Errorf("%s: got %s for packet ID %d, which was sent while the node was paused, although the session has moved",
			r.id, a.Type, a.PacketID)
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// manualClient is a client whose packets the test sends one by one. It is connected to the node
// that gets paused, and a reader on another node receives the messages that it publishes.
type manualClient struct {
	t            *testing.T
	c            *workload
	id           string
	topic        string
	old, current *wire.Conn
	reader       *reader
	stream       *stream
}

// Packet IDs used by a manualClient.
const (
	idReceived  = iota + 7 // QoS 2 publish whose PUBREC arrived before the pause
	idQoS1                 // QoS 1 publish
	idQoS2                 // QoS 2 publish
	idSubscribe            // SUBSCRIBE
)

func newManualClient(t *testing.T, c *workload, firstLevel string) *manualClient {
	t.Helper()
	h := &manualClient{t: t, c: c, id: firstLevel + "-hand", topic: firstLevel + "-by-hand"}
	h.stream = &stream{topic: h.topic, name: h.topic, qos: 2}
	h.reader = newReader(firstLevel+"-hand-reader", mqtt.V5, 2, h.topic, []*stream{h.stream})
	c.addReader(h.reader, 1)
	h.old = h.connect(0, false)
	h.send(h.old, h.publish(idReceived, 2, false))
	h.expectAck(h.old, mqtt.PUBREC, idReceived)
	return h
}

func (h *manualClient) connect(at int, present bool) *wire.Conn {
	h.t.Helper()
	conn, ack, err := mqtttest.OpenRetrying(h.c.addrs[at],
		&mqtt.Connect{Version: mqtt.V5, ClientID: []byte(h.id), SessionExpiry: forever, RequestProblem: true, ReceiveMaximum: 10})
	testutil.Must(h.t, err)
	h.t.Cleanup(func() { _ = conn.Close() })
	if ack.SessionPresent != present {
		h.t.Errorf("%s: session present is %t", h.id, ack.SessionPresent)
	}
	return conn
}

func (h *manualClient) send(conn *wire.Conn, packets ...wire.Packet) {
	h.t.Helper()
	testutil.Must(h.t, conn.Send(packets...))
}

// publish returns a PUBLISH whose sequence number is its packet ID.
func (h *manualClient) publish(id uint16, qos byte, dup bool) *mqtt.Publish {
	topic := h.topic
	if qos == 1 {
		topic += "/once"
	}
	return &mqtt.Publish{QoS: qos, Dup: dup, Topic: []byte(topic), PacketID: id, Payload: h.stream.payload(int(id))}
}

func (h *manualClient) expectAck(conn *wire.Conn, what mqtt.Type, id uint16) {
	h.t.Helper()
	p, err := conn.Read(replyTimeout)
	testutil.Must(h.t, err)
	if a, ok := p.(*mqtt.Ack); !ok || a.Type != what || a.PacketID != id || a.Code >= mqtt.UnspecifiedError {
		h.t.Fatalf("%s: got %T %+v, want %s %d", h.id, p, p, what, id)
	}
}

// sendWhilePaused sends packets to the paused node, which must never acknowledge them.
func (h *manualClient) sendWhilePaused() {
	h.t.Helper()
	h.send(h.old, pubrel(idReceived), h.publish(idQoS1, 1, false), h.publish(idQoS2, 2, false),
		&mqtt.Subscribe{PacketID: idSubscribe, Filters: []mqtt.SubscribeFilter{{Filter: []byte(h.topic + "/none"), QoS: 1}}})
}

// resumeElsewhere resumes the session on another node and retransmits the unacknowledged packets.
func (h *manualClient) resumeElsewhere() {
	h.t.Helper()
	h.current = h.connect(2, true)
	h.send(h.current, pubrel(idReceived))
	h.expectAck(h.current, mqtt.PUBCOMP, idReceived)
	h.send(h.current, h.publish(idQoS1, 1, true))
	h.expectAck(h.current, mqtt.PUBACK, idQoS1)
	h.send(h.current, h.publish(idQoS2, 2, true))
	h.expectAck(h.current, mqtt.PUBREC, idQoS2)
	h.send(h.current, pubrel(idQoS2))
	h.expectAck(h.current, mqtt.PUBCOMP, idQoS2)
}

// checkOld reads from the old connection after the node has resumed. The only thing that the node
// may do on that connection is disconnect the client.
func (h *manualClient) checkOld() {
	h.t.Helper()
	for {
		p, err := h.old.Read(testutil.Timeout)
		if err != nil {
			return
		}
		if bye, ok := p.(*mqtt.Disconnect); !ok {
			h.t.Errorf("%s: the node that was paused sent %T %+v", h.id, p, p)
		} else {
			h.t.Logf("the node that was paused closed the connection with %s: %s", bye.Code, bye.Reason)
		}
	}
}

// check verifies the messages that the reader received.
func (h *manualClient) check() {
	h.t.Helper()
	testutil.Eventually(h.t, "the manual client's messages arrive", func() bool { return h.reader.arrived() == 2 })
	for _, fault := range h.reader.recordedFaults() {
		h.t.Error(fault)
	}
}
