//go:build mosquitto || long

package differential

import (
	"fmt"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// side is one of the two brokers, together with the script's clients that connect to it.
type side struct {
	broker  *broker.Broker
	timeout time.Duration // how long to wait for expected packets
	readers sync.WaitGroup

	mu       sync.Mutex // guards the fields below and most fields of the peers; see peer
	more     chan struct{}
	messages map[int]message // the script's messages, by number
	peers    [clients]*peer
}

func newSide(b *broker.Broker) *side { return &side{broker: b, more: make(chan struct{})} }

// reset prepares for a new script, with client IDs that the broker has not seen before.
func (s *side) reset(run int, sc *script, timeout time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timeout = timeout
	s.messages = map[int]message{}
	for _, st := range sc.steps {
		for _, m := range st.messages {
			s.messages[m.number] = m
		}
	}
	for c, v := range sc.clients {
		s.peers[c] = &peer{
			side: s, id: fmt.Sprintf("run%d-c%d", run, c), version: v,
			delivered: map[uint16]int{}, sent: map[uint16]*exchange{},
		}
	}
}

// leave ends all sessions and connections of the script.
func (s *side) leave() error {
	for _, p := range s.peers {
		if err := p.dial(connectStep{clean: true}); err != nil {
			return fmt.Errorf("clean up %s: %w", p.id, err)
		}
		if err := p.disconnect(nil); err != nil {
			return fmt.Errorf("clean up %s: %w", p.id, err)
		}
	}
	s.readers.Wait()
	return nil
}

// wakeWaitersLocked wakes the callers of waitFor.
func (s *side) wakeWaitersLocked() {
	close(s.more)
	s.more = make(chan struct{})
}

// wait blocks until the given condition is true. The condition is evaluated with mu held.
func (s *side) wait(what string, ok func() bool) error {
	if s.waitFor(func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return ok()
	}) {
		return nil
	}
	return fmt.Errorf("%s: no %s within %s", s.broker.Kind(), what, s.timeout)
}

// waitFor evaluates the given condition after every packet, and reports whether it became true
// before the timeout.
func (s *side) waitFor(ok func() bool) bool {
	deadline := time.After(s.timeout)
	for {
		s.mu.Lock()
		more := s.more
		s.mu.Unlock()
		if ok() {
			return true
		}
		select {
		case <-more:
		case <-deadline:
			return false
		}
	}
}

// counts returns the number of packets that each client has received.
func (s *side) counts() (n [clients]int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c, p := range s.peers {
		n[c] = len(p.got)
	}
	return n
}

// since returns the packets received after an earlier call to counts, whose result is passed as n.
func (s *side) since(n [clients]int) (got [clients][]packet) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c, p := range s.peers {
		got[c] = append(got[c], p.got[n[c]:]...)
	}
	return got
}

// ping sends PINGREQ on every connection and waits for PINGRESP. By then, all packets that the
// broker had queued for the connection have arrived.
func (s *side) ping() error {
	var open []*link
	var want []int
	s.mu.Lock()
	for _, p := range s.peers {
		if p.link != nil && !p.link.ended {
			open = append(open, p.link)
			want = append(want, p.link.pongs+1)
		}
	}
	s.mu.Unlock()
	for _, l := range open {
		// a failure means that the connection ended, which the wait below handles
		_ = l.wire.Send(wire.Ping{})
	}
	for i, l := range open {
		if err := s.wait("PINGRESP", func() bool { return l.ended || l.pongs >= want[i] }); err != nil {
			return err
		}
	}
	return nil
}

// do performs one step and waits for the broker's responses.
func (s *side) do(st step) error {
	p := s.peers[st.client]
	switch st.op {
	case connect:
		return p.dial(st.connect)
	case disconnect:
		return p.disconnect(st.expiry)
	case drop:
		return p.link.halfClose()
	case subscribe:
		return p.subscribe(&st)
	case unsubscribe:
		return p.unsubscribe(&st)
	case publish:
		return p.publish(st.messages)
	case interrupt:
		return p.interrupt(&st)
	case restart:
		return s.restart()
	}
	panic("unknown operation")
}

func (p *peer) disconnect(expiry *uint32) error {
	d := &mqtt.Disconnect{}
	if expiry != nil {
		d.HasSessionExpiry, d.SessionExpiry = true, *expiry
	}
	if err := p.link.wire.Send(d); err != nil {
		return err
	}
	return p.link.awaitEnd()
}

func (p *peer) subscribe(st *step) error {
	s := &mqtt.Subscribe{PacketID: p.begin(exchange{}), SubscriptionID: st.subID, Filters: st.filters}
	if err := p.link.wire.Send(s); err != nil {
		return err
	}
	return p.link.awaitAnswers()
}

func (p *peer) unsubscribe(st *step) error {
	u := &mqtt.Unsubscribe{PacketID: p.begin(exchange{})}
	for _, name := range st.names {
		u.Filters = append(u.Filters, []byte(name))
	}
	if err := p.link.wire.Send(u); err != nil {
		return err
	}
	return p.link.awaitAnswers()
}

// publish sends all messages in one write and waits for their acknowledgments.
func (p *peer) publish(all []message) error {
	var packets []wire.Packet
	for i := range all {
		packets = append(packets, p.link.outgoing(&all[i], false))
	}
	if err := p.link.wire.Send(packets...); err != nil {
		return err
	}
	return p.link.awaitAnswers()
}

// outgoing builds the PUBLISH for m. If hold is set, the script sends the PUBREL itself.
func (l *link) outgoing(m *message, hold bool) *mqtt.Publish {
	out := m.props
	out.QoS, out.Payload, out.Topic = m.qos, m.payload(), []byte(m.topic)
	if m.qos > 0 {
		out.PacketID = l.p.begin(exchange{number: m.number, hold: hold})
	}
	if m.alias != 0 {
		out.TopicAlias = m.alias
		if l.ownAliases[m.alias] == m.topic {
			out.Topic = nil
		}
		l.ownAliases[m.alias] = m.topic
	}
	return &out
}

// interrupt publishes one QoS 2 message across two connections.
func (p *peer) interrupt(st *step) error {
	out := p.link.outgoing(&st.messages[0], true)
	rel := &mqtt.Ack{Type: mqtt.PUBREL, PacketID: out.PacketID}
	if err := p.publishUntilPubrec(out); err != nil {
		return err
	}
	if st.lost == lostPubcomp {
		if err := p.link.wire.Send(rel); err != nil {
			return err
		}
		if err := p.link.awaitAnswers(); err != nil {
			return err
		}
	}
	if err := p.link.halfClose(); err != nil {
		return err
	}
	if err := p.dial(st.connect); err != nil {
		return err
	}
	p.side.mu.Lock()
	p.sent[out.PacketID] = &exchange{number: st.messages[0].number, hold: true}
	p.side.mu.Unlock()
	if st.lost == lostPubrec {
		out.Dup = true // [MQTT-3.3.1-1]
		if err := p.publishUntilPubrec(out); err != nil {
			return err
		}
	}
	if err := p.link.wire.Send(rel); err != nil {
		return err
	}
	return p.link.awaitAnswers()
}

// publishUntilPubrec sends a PUBLISH and waits for its PUBREC.
func (p *peer) publishUntilPubrec(out *mqtt.Publish) error {
	if err := p.link.wire.Send(out); err != nil {
		return err
	}
	return p.side.wait("PUBREC", func() bool {
		x := p.sent[out.PacketID]
		return x == nil || x.rec || p.link.ended
	})
}

// restart gracefully stops and restarts the broker. The clients have no exchanges in flight at that
// point.
func (s *side) restart() error {
	s.broker.Stop()
	for _, p := range s.peers {
		if p.link == nil {
			continue
		}
		if err := p.link.awaitEnd(); err != nil {
			return err
		}
	}
	s.broker.Start()
	return nil
}
