//go:build rocketmq || long

package cluster

import (
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// beacon is a device that reports its presence in a retained topic. Its n-th CONNECT has the will
// "offline n", and that connection publishes "online n". Its state is guarded by session.mu.
type beacon struct {
	*session
	topic    string
	connects int
	rejected bool // the last "online" message was refused
}

func newBeacon(id string, v mqtt.Version) *beacon {
	b := &beacon{topic: "presence/" + id}
	b.session = newSession(id, v, b)
	b.nextWill = func() mqtt.Will {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.connects++
		return mqtt.Will{Topic: []byte(b.topic), Payload: fmt.Append(nil, "offline ", b.connects), QoS: 2, Retain: true}
	}
	return b
}

func (b *beacon) resume(l *link) {
	b.rejected = false
	l.send(&mqtt.Publish{QoS: 1, Retain: true, PacketID: 1, Topic: []byte(b.topic), Payload: fmt.Append(nil, "online ", b.connects)})
}

func (b *beacon) packet(_ *link, p any) {
	a, ok := p.(*mqtt.Ack)
	if !ok || a.Type != mqtt.PUBACK {
		b.noteFaultLocked("unexpected packet %T %+v", p, p)
		return
	}
	b.rejected = a.Code >= mqtt.UnspecifiedError
}

// retry publishes the "online" message again if it was refused.
func (b *beacon) retry() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.rejected && b.link != nil {
		b.resume(b.link)
	}
}

// lastConnect returns the number of the most recent CONNECT.
func (b *beacon) lastConnect() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.connects
}

// monitor subscribes to the beacons. It checks that each will arrives once, and before the messages
// of later connections. Its state is guarded by session.mu.
type monitor struct {
	*reader
	outage bool           // wills may be late, because they may be on a broker that was down
	online map[string]int // the newest connection, by topic
	wills  map[willKey]bool
}

type willKey struct {
	topic   string
	connect int
}

func newMonitor(id string) *monitor {
	m := &monitor{reader: newReader(id, mqtt.V5, 2, "presence/#", nil), online: map[string]int{}, wills: map[willKey]bool{}}
	m.role = m
	return m
}

func (m *monitor) packet(l *link, packet any) {
	p, ok := packet.(*mqtt.Publish)
	if !ok {
		m.reader.packet(l, packet)
		return
	}
	topic := string(p.Topic)
	switch state, n, _ := parse(p.Payload); {
	case state == "online" && p.QoS == 1:
		m.online[topic] = max(m.online[topic], n)
		l.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID})
	case state == "offline" && p.QoS == 2:
		if m.unreleased[p.PacketID] == nil { // otherwise it is a retransmission [MQTT-4.3.3-10]
			m.unreleased[p.PacketID] = &unreleasedMessage{}
			m.recordWill(willKey{topic, n})
		}
		l.send(&mqtt.Ack{Type: mqtt.PUBREC, PacketID: p.PacketID})
	default:
		m.noteFaultLocked("unexpected payload %q on %s with QoS %d", p.Payload, topic, p.QoS)
	}
}

func (m *monitor) recordWill(w willKey) {
	switch {
	case m.wills[w]:
		m.noteFaultLocked("the will %v arrived twice", w)
	case m.online[w.topic] > w.connect && !m.outage:
		m.noteFaultLocked("the will %v arrived after a message of connection %d", w, m.online[w.topic])
	}
	m.wills[w] = true
}

func (m *monitor) hasWill(w willKey) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.wills[w]
}

func (m *monitor) setOutage(ongoing bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.outage = ongoing
}
