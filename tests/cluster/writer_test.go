//go:build rocketmq || long

package cluster

import (
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
)

const maxInFlight = 20 // maximum number of unacknowledged messages per writer

// writer is a client that publishes one stream. On a new connection it retransmits the
// unacknowledged packets in order and with the same packet IDs: PUBLISH with DUP, or PUBREL if
// PUBREC had arrived [MQTT-4.4.0-1]. Its state is guarded by session.mu.
type writer struct {
	*session
	*stream

	inFlight []*outgoing // in the order sent
	lastID   uint16
	lastAck  time.Time // when the server last acknowledged anything
}

// outgoing is a message in flight to the server.
type outgoing struct {
	n        int
	id       uint16
	received bool      // PUBREC has arrived
	at       time.Time // when it was first sent
}

func newWriter(id string, v mqtt.Version, s *stream) *writer {
	w := &writer{stream: s}
	w.session = newSession(id, v, w)
	return w
}

// publish sends one message per interval, until the stop channel is closed or the given limit is
// reached.
func (w *writer) publish(stop <-chan struct{}, interval time.Duration, limit int) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-stop:
			return
		case <-tick.C:
			if begun, _, _ := w.count(); begun >= limit {
				return
			}
			w.publishOne()
		}
	}
}

// publishOne sends a message if the writer is connected and its window has room.
func (w *writer) publishOne() {
	w.session.mu.Lock()
	defer w.session.mu.Unlock()
	if w.link == nil || len(w.inFlight) >= maxInFlight {
		return
	}
	s := &outgoing{n: w.next(), id: w.freeID(), at: time.Now()}
	w.inFlight = append(w.inFlight, s)
	w.link.send(w.publishPacket(s, false))
}

// freeID returns a packet ID that is not in flight [MQTT-2.2.1-3].
func (w *writer) freeID() uint16 {
	for {
		w.lastID++
		if w.lastID != 0 && w.indexOf(w.lastID) < 0 {
			return w.lastID
		}
	}
}

func (w *writer) indexOf(id uint16) int {
	return slices.IndexFunc(w.inFlight, func(s *outgoing) bool { return s.id == id })
}

func (w *writer) publishPacket(s *outgoing, dup bool) *mqtt.Publish {
	return &mqtt.Publish{Dup: dup, QoS: w.qos, Retain: w.retain, Topic: []byte(w.topic), PacketID: s.id, Payload: w.payload(s.n)}
}

func (w *writer) resume(l *link) {
	var packets []wire.Packet
	for _, s := range w.inFlight {
		if s.received {
			packets = append(packets, pubrel(s.id))
			continue
		}
		w.sentAgain(s.n)
		packets = append(packets, w.publishPacket(s, true))
	}
	l.send(packets...)
}

func pubrel(id uint16) *mqtt.Ack { return &mqtt.Ack{Type: mqtt.PUBREL, PacketID: id} }

func (w *writer) packet(l *link, p any) {
	a, ok := p.(*mqtt.Ack)
	if !ok {
		w.noteFaultLocked("unexpected packet %T %+v", p, p)
		return
	}
	i := w.indexOf(a.PacketID)
	if i < 0 {
		w.noteFaultLocked("%s for packet ID %d, which is not in flight", a.Type, a.PacketID)
		return
	}
	s := w.inFlight[i]
	w.lastAck = time.Now()
	refused := a.Code >= mqtt.UnspecifiedError
	switch {
	case a.Type == mqtt.PUBREC && w.qos == 2 && !refused:
		s.received = true
		w.answered(s.n, a.Code)
		l.send(pubrel(a.PacketID))
		return
	// The server may already have completed the handshake on an earlier connection.
	case a.Type == mqtt.PUBCOMP && s.received && (!refused || a.Code == mqtt.PacketIDNotFound):
	case a.Type == mqtt.PUBACK && w.qos == 1, a.Type == mqtt.PUBREC && w.qos == 2:
		w.answered(s.n, a.Code)
	default:
		w.noteFaultLocked("unexpected %s with %s for packet ID %d", a.Type, a.Code, a.PacketID)
		return
	}
	w.inFlight = slices.Delete(w.inFlight, i, i+1)
}

// idsSince returns the in-flight packet IDs. An ID maps to true if its message was first sent after
// t.
func (w *writer) idsSince(t time.Time) map[uint16]bool {
	w.session.mu.Lock()
	defer w.session.mu.Unlock()
	ids := map[uint16]bool{}
	for _, s := range w.inFlight {
		ids[s.id] = s.at.After(t)
	}
	return ids
}

// full reports whether the writer is blocked waiting for acknowledgments.
func (w *writer) full() bool {
	w.session.mu.Lock()
	defer w.session.mu.Unlock()
	return len(w.inFlight) == maxInFlight
}

// describeWait helps to distinguish a writer that is stuck from one that is slow.
func (w *writer) describeWait() string {
	w.session.mu.Lock()
	defer w.session.mu.Unlock()
	if len(w.inFlight) == 0 {
		return ""
	}
	return fmt.Sprintf(", %d in flight, last acknowledgment at %s", len(w.inFlight), w.lastAck.Format("15:04:05.000"))
}

// idle reports whether no messages are in flight.
func (w *writer) idle() bool {
	w.session.mu.Lock()
	defer w.session.mu.Unlock()
	return len(w.inFlight) == 0
}
