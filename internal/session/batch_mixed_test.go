package session

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/delayed"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/session/trace"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// encodedPacket is a packet that is given as its bytes, and so may be malformed.
type encodedPacket string

func (p encodedPacket) Append(dst []byte, _ mqtt.Version) []byte { return append(dst, p...) }

// Each message of a read keeps its own QoS, and is answered accordingly.
func TestBatchOfMixedQoS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, batchingStore)
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribe("t", 2)
		pub, _ := b.connect(mqtt.V5, "pub")
		var packets []packet
		for i, qos := range []byte{0, 0, 1, 1, 2, 2, 0, 1} {
			packets = append(packets, numberedPublish("t", qos, uint16(i+1)))
		}
		pub.batch(packets...)

		for _, sent := range packets {
			p := sent.(*mqtt.Publish)
			sub.wantPublish("t", string(p.Payload), p.QoS)
			if p.QoS > 0 {
				pub.wantAck(mqtt.PUBACK+mqtt.Type(p.QoS-1), p.PacketID, mqtt.Success)
			}
		}
		pub.nothing()
		if s, _ := pub.c.State(); s.Received != int64(len(packets)) {
			t.Errorf("counted %d of %d messages", s.Received, len(packets))
		}
	})
}

// The packets of one read take effect in order. Those before an invalid packet count, and none of
// those after it do, even if the fault shows only when the batch is flushed.
func TestBatchEndsAtInvalidPacket(t *testing.T) {
	// The client has a QoS 2 message in flight with the packet ID 1, and may send two messages.
	wrongAck := &mqtt.Ack{Type: mqtt.PUBACK, PacketID: 1}
	before, after := numberedPublish("t", 0, 1), numberedPublish("t", 0, 9)
	burst := []packet{numberedPublish("u", 2, 2), numberedPublish("u", 2, 3), numberedPublish("t", 2, 4)}
	for name, tt := range map[string]struct {
		invalid []packet
		code    mqtt.ReasonCode
	}{
		"reserved flags":          {[]packet{encodedPacket("\xc1\x00"), after}, mqtt.MalformedPacket},
		"short PUBACK":            {[]packet{encodedPacket("\x40\x01\x00"), after}, mqtt.MalformedPacket},
		"short DISCONNECT":        {[]packet{encodedPacket("\xe0\x02\x00\x05"), after}, mqtt.MalformedPacket},
		"wrong ack":               {[]packet{wrongAck, after}, mqtt.ProtocolError},
		"wrong ack last":          {[]packet{wrongAck}, mqtt.ProtocolError},
		"wrong ack, DISCONNECT":   {[]packet{wrongAck, &mqtt.Disconnect{}}, mqtt.ProtocolError},
		"wrong ack, other fault":  {[]packet{wrongAck, encodedPacket("\x40\x01\x00")}, mqtt.ProtocolError},
		"Receive Maximum":         {append(burst[:3:3], after), mqtt.ReceiveMaximumExceeded},
		"Receive Maximum at last": {burst, mqtt.ReceiveMaximumExceeded},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t, meta, batchingStore, func(b *broker) { b.limits.ReceiveMaximum = 2 })
			sub, _ := b.connect(mqtt.V5, "sub")
			sub.subscribe("t", 0)
			watch := b.watch()
			cl, _ := b.connect(mqtt.V5, "client", withWill(0))
			cl.subscribe("in", 2)
			sub.send("in", "x", 2)
			cl.wantPublish("in", "x", 2)

			cl.batch(append([]packet{before}, tt.invalid...)...)
			sub.wantPublish("t", "1", 0)
			sub.nothing()
			cl.wantEndAfterAcks(tt.code)
			watch.wantPublish("w/client", "gone", 1)
			if n := b.m.stats.ProtocolErrors.Load(); n != 1 {
				t.Errorf("counted %d protocol errors, want 1", n)
			}
		})
	}
}

// wantEndAfterAcks is like wantDisconnect, but skips the PUBRECs that may precede DISCONNECT.
func (cl *client) wantEndAfterAcks(code mqtt.ReasonCode) {
	cl.t.Helper()
	r := cl.packetOf(mqtt.DISCONNECT)
	for r.h.Type == mqtt.PUBREC {
		r = cl.packetOf(mqtt.DISCONNECT)
	}
	cl.ahead = append(cl.ahead, r)
	cl.wantDisconnect(code)
}

// A script may write all of its packets at once. DISCONNECT loses neither its messages nor its
// acknowledgments, and nothing after it is handled. A subscription does not get the messages that
// precede it.
func TestBatchOfAScript(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, batchingStore)
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribe("t", 1)
		cl, _ := b.connect(mqtt.V5, "script", keep)
		cl.subscribe("in", 1)
		sub.send("in", "x", 1)
		ack := &mqtt.Ack{Type: mqtt.PUBACK, PacketID: cl.wantPublish("in", "x", 1).PacketID}

		cl.batch(numberedPublish("t", 0, 1), &mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: []byte("t")}}})
		cl.next(mqtt.SUBACK, &mqtt.Suback{Type: mqtt.SUBACK})
		cl.nothing()
		cl.batch(ack, numberedPublish("t", 1, 2), &mqtt.Disconnect{})
		cl.wantClosed()
		sub.wantPublish("t", "1", 0)
		sub.wantPublish("t", "2", 1)

		cl, _ = b.connect(mqtt.V5, "script", keep)
		cl.nothing()
		cl.batch(&mqtt.Disconnect{}, numberedPublish("t", 0, 3))
		sub.nothing()
	})
}

// failsSecondAppend is a store that refuses its second message with err.
type failsSecondAppend struct {
	store.Store
	err     error
	appends *atomic.Int32
}

// Append implements store.Store.
func (s failsSecondAppend) Append(m *store.Message, done store.Completion, token uint64) {
	if s.appends.Add(1) == 2 {
		done.Appended(token, noPosition, s.err)
		return
	}
	s.Store.Append(m, done, token)
}

// An MQTT 3 client with a clean session may also repeat a refused message, so nothing may overtake
// it. If the refusal has ended the connection, a DISCONNECT in the same read is too late.
func TestBatchOfCleanSessionStopsAtRefusal(t *testing.T) {
	for _, err := range []error{store.ErrFull, store.ErrUnavailable} {
		testutil.Simulate(t, err.Error(), func(t *testing.T) {
			b := newBroker(t, meta, wrapping(func(s store.Store) store.Store { return failsSecondAppend{s, err, new(atomic.Int32)} }))
			sub, _ := b.connect(mqtt.V5, "sub")
			sub.subscribe("t", 1)
			watch := b.watch()
			pub, _ := b.connect(mqtt.V311, "pub", withWill(0))

			pub.batch(numberedPublish("t", 1, 1), numberedPublish("t", 1, 2), numberedPublish("t", 1, 3), &mqtt.Disconnect{})
			sub.wantPublish("t", "1", 1)
			sub.nothing()
			if errors.Is(err, store.ErrUnavailable) {
				watch.wantPublish("w/pub", "gone", 1)
			}
		})
	}
}

// A batch whose connection has ended is not reported as a refused CONNECT.
func TestBatchFailsAfterTheConnectionHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &testutil.LogBuffer{}
		b := newBroker(t, logTo(log))
		cl, _ := b.connect(mqtt.V5, "client")
		cl.subscribe("t", 2)
		b.appendToLog(&store.Message{Topic: "t", QoS: 2})
		cl.wantPublish("t", "", 2)

		cl.driving.Lock()
		cl.c.BeginBatch()
		cl.c.Packet(mqtt.Header{Type: mqtt.PUBACK, Length: 2}, []byte{0, 1}) // it needs PUBREC
		cl.c.KeepAliveExpired()
		cl.c.EndBatch()
		cl.driving.Unlock()
		cl.wantDisconnect(mqtt.KeepAliveTimeout)
		if log.HasLine(msgRefused) {
			t.Errorf("the log has a refusal:\n%s", log)
		}
	})
}

// A refused message counts toward the traffic of its own publisher.
func TestBatchOfRefusedMessageIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, ruled(rulesOf(t, "topic t")))
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.publish("denied", "x", 1, 1)
		pub.wantAck(mqtt.PUBACK, 1, mqtt.NotAuthorized)
		if s, _ := pub.c.State(); s.Received != 1 {
			t.Errorf("counted %d messages, want 1", s.Received)
		}
	})
}

// enableDelays replaces the Manager of a new broker with one that accepts delayed messages.
func (b *broker) enableDelays() {
	b.t.Helper()
	o := Options{
		Router: router.New(), Auth: b.auth, Log: b.m.opts.Log, Limits: b.limits, Now: b.clock.now,
		DelayedPublish: true, DelayedLimits: delayed.Limits{Messages: 10, Bytes: 1 << 20},
	}
	b.stop()

	var err error
	b.store, err = local.Open(local.Options{Dir: "data", FS: b.fs, DiskReserve: -1, RetentionTime: -1, Clock: b.clock.now, Logger: o.Log})
	testutil.Must(b.t, err)
	o.Store = b.store
	b.m, err = New(o)
	testutil.Must(b.t, err)
}

// A message is also delayed if it arrives together with others.
func TestBatchWithDelayedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, batchingStore)
		b.enableDelays()
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribe("t", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.batch(numberedPublish("t", 1, 1), numberedPublish("$delayed/60/t", 1, 2), numberedPublish("t", 1, 3))
		sub.wantPublish("t", "1", 1)
		sub.wantPublish("t", "3", 1)
		sub.nothing()
		b.clock.move(time.Minute + time.Second)
		sub.wantPublish("t", "2", 1)
	})
}

// A trace includes the messages that arrive together.
func TestBatchIsTraced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, batchingStore)
		tracer := trace.New(time.Now, func(*trace.Step) {})
		b.m.opts.Tracer = tracer
		_, err := tracer.Start(trace.Rule{Client: "pub"})
		testutil.Must(t, err)

		pub, _ := b.connect(mqtt.V5, "pub")
		pub.batch(numberedPublish("t", 1, 1), numberedPublish("t", 1, 2))
		if got := tracer.Messages(10); len(got) != 2 {
			t.Errorf("got the messages %+v, want 2", got)
		}
	})
}

// batchingConn is a client's connection that takes runs of packets, and is full after the first.
type batchingConn struct{ *client }

// SendBatch implements BatchConn.
func (c batchingConn) SendBatch(b []byte, _ int, _ bool) {
	c.full.Store(true)
	for len(b) > 0 {
		h, n, _ := mqtt.ParseHeader(b)
		c.Send(b[:n+h.Length])
		b = b[n+h.Length:]
	}
}

// A run of deliveries is sent without waiting for another packet, and does not affect the packets
// after it. A long one stops soon after the connection has become full.
func TestRunOfDeliveries(t *testing.T) {
	for _, count := range []uint16{minOutputRun, 100} {
		testutil.Simulate(t, fmt.Sprint(count), func(t *testing.T) {
			b := newBroker(t, batchingStore)
			sub := b.dial(mqtt.V5)
			sub.c = b.m.Accept(batchingConn{sub}, Peer{})
			sub.packet(&mqtt.Connect{Version: mqtt.V5, CleanStart: true, ClientID: []byte("sub"), ReceiveMaximum: 65535})
			sub.next(mqtt.CONNACK, &mqtt.Connack{})
			sub.subscribe("t", 1)

			pub, _ := b.connect(mqtt.V5, "pub")
			var packets []packet
			for id := range count {
				payload := fmt.Appendf(nil, "%200d", id)
				packets = append(packets, &mqtt.Publish{Topic: []byte("t"), QoS: 1, PacketID: id + 1, Payload: payload})
			}
			pub.batch(packets...)
			if n := len(sub.got); n < minOutputRun || n > 50 {
				t.Fatalf("%d of %d messages were queued", n, count)
			}

			sub.makeRoom()
			for id := range count {
				sub.wantPublish("t", fmt.Sprintf("%200d", id), 1)
			}
			b.appendToLog(&store.Message{Topic: "t", Payload: []byte("alone"), QoS: 1})
			sub.wantPublish("t", "alone", 1)
		})
	}
}
