package session

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// earlyAcks lists what a client may send for a message before this connection has sent it.
var earlyAcks = map[string]struct {
	qos  byte
	acks []mqtt.Ack
	ends bool // the delivery, if an earlier connection has sent it
}{
	"PUBACK":             {1, []mqtt.Ack{{Type: mqtt.PUBACK}}, false},
	"PUBREC at QoS 1":    {1, []mqtt.Ack{{Type: mqtt.PUBREC}}, false},
	"PUBACK at QoS 2":    {2, []mqtt.Ack{{Type: mqtt.PUBACK}}, false},
	"PUBCOMP":            {2, []mqtt.Ack{{Type: mqtt.PUBCOMP}}, false},
	"PUBREC and PUBCOMP": {2, []mqtt.Ack{{Type: mqtt.PUBREC}, {Type: mqtt.PUBCOMP}}, true},
	"refusing PUBREC":    {2, []mqtt.Ack{{Type: mqtt.PUBREC, Code: mqtt.UnspecifiedError}}, true},
}

func (cl *client) ackAll(id uint16, acks []mqtt.Ack) {
	for _, a := range acks {
		a.PacketID = id
		cl.packet(&a)
	}
}

// The third message is acknowledged while its resend waits for room [MQTT-3.3.4-9].
func TestEarlyAcksOfResends(t *testing.T) {
	for name, c := range earlyAcks {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t)
			ids := b.leaveUnacknowledged(c.qos, "0", "1", "2", "3")
			sub, _ := b.connect(mqtt.V5, "sub", keep, oneAtATime)
			inFlight := sub.wantPublish("t", "0", c.qos)
			sub.ackAll(ids[2], c.acks)
			if len(c.acks) == 2 {
				sub.wantAck(mqtt.PUBREL, ids[2], mqtt.Success)
			}

			for _, payload := range []string{"1", "2", "3"} {
				if payload != "2" || !c.ends {
					sub.nothing()
					sub.accept(inFlight)
					inFlight = sub.wantPublish("t", payload, c.qos)
				}
			}
			sub.nothing()
		})
	}
}

func TestEarlyAcksOfWaitingCopies(t *testing.T) {
	for name, c := range earlyAcks {
		testutil.Simulate(t, name, func(t *testing.T) {
			sub, pub := newBroker(t).overlapping(c.qos, keep, oneAtATime)
			pub.send("a/b", "x", c.qos)
			inFlight := sub.wantCopy("x", c.qos, 1)
			sub.ackAll(inFlight.PacketID+1, c.acks)
			for _, id := range []uint32{2, 3} {
				sub.nothing()
				sub.accept(inFlight)
				inFlight = sub.wantCopy("x", c.qos, id)
			}
		})
	}
}

// No connection has sent these messages, so the acknowledgments are meant for others.
func TestEarlyAcksOfUnrecordedMessages(t *testing.T) {
	for name, c := range earlyAcks {
		testutil.Simulate(t, name, func(t *testing.T) {
			s, stalling := withStalls(t)
			b := newBroker(t, stalling)
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.subscribe("t", 2)
			pub, _ := b.connect(mqtt.V5, "pub")
			finish := s.keepSend2(1)
			pub.send("t", "waits for its record", 2)
			pub.send("t", "waits for the first", 1)
			for id := range uint16(2) {
				sub.ackAll(id+1, c.acks)
			}

			finish(nil)
			sub.wantPublish("t", "waits for its record", 2)
			sub.wantPublish("t", "waits for the first", 1)
		})
	}
}

// A PUBREL may have reached the client before its previous connection ended.
func TestEarlyPubcompEndsReleasedDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		id := b.leaveUnacknowledged(2, "x")[0]
		b.m.opts.Store.Change(&store.Change{Kind: store.Pubrec, Client: "sub", Inflight: []store.Inflight{{PacketID: id}}}, nil, 0)
		testutil.Settle(t)
		sub := b.resumeFull("sub")
		sub.ack(mqtt.PUBCOMP, id)
		sub.makeRoom()
		sub.nothing()
	})
}

// pipelining is a client whose packets all count as read together with its CONNECT.
type pipelining struct{ *client }

// ArrivedWithConnect implements PipelinedConn.
func (pipelining) ArrivedWithConnect() bool { return true }

// The resends can be out before the reader has handled the packets that came with the CONNECT.
func TestAcksThatArriveWithConnect(t *testing.T) {
	for name, c := range earlyAcks {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t)
			ids := b.leaveUnacknowledged(c.qos, "0", "1", "2")
			sub := b.dial(mqtt.V5)
			sub.c.conn = pipelining{sub}
			sub.packet(&mqtt.Connect{Version: mqtt.V5, ClientID: []byte("sub"), ReceiveMaximum: 2, SessionExpiry: 3600})
			sub.next(mqtt.CONNACK, &mqtt.Connack{})
			for i := range 2 {
				sub.wantPublish("t", fmt.Sprint(i), c.qos)
			}
			sub.ackAll(ids[0], c.acks)
			sub.nothing()
		})
	}
}
