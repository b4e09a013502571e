package crash

import (
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// churner is a client that creates and ends sessions and subscriptions. On every connection it
// checks that the broker has kept all acknowledged changes, regardless of outages. Session Present
// must be accurate, and a subscription must exist after SUBACK and be gone after UNSUBACK.
type churner struct {
	peer
	subs   [slots]belief
	lastID uint16
	round  int // counts the rounds of probe messages, which reveal the existing subscriptions

	arrived map[int]bool      // the slots whose probe message has arrived in this round
	answers map[uint16][]byte // reason codes of the acknowledged packets, by packet ID
}

const (
	// A slot is a topic that the churner can subscribe to. The last slot is called home, and the
	// churner subscribes to it on every connection.
	slots      = 4
	home       = slots - 1
	linger     = 200 * time.Millisecond // how long a connection may stay open while idle
	maxChanges = 3                      // maximum number of subscription changes per connection
	numModes   = 4
)

func (w *churner) topic(slot int) string { return fmt.Sprintf("%s-w/%s/%d", w.tr.level, w.id, slot) }

func (w *churner) filter(slot int) string {
	switch slot {
	case 1:
		return w.topic(slot) + "/#"
	case 2:
		return fmt.Sprintf("$share/of-%s/%s", w.id, w.topic(slot))
	}
	return w.topic(slot)
}

// churn runs until the publishers have finished.
func (w *churner) churn(finished <-chan struct{}) error {
	for {
		select {
		case <-finished:
			return nil
		default:
		}
		h := w.randomMode()
		switch {
		case w.session == no: // the session ended with its connection
			w.updateBeliefs(no)
		case h.clean:
			w.updateBeliefs(maybe) // unknown until CONNACK
		}
		l, present, err := w.connect(h)
		if err != nil {
			return err
		}
		w.updateBeliefs(present)
		l, err = w.visit(l)
		if err != nil {
			return err
		}
		if l != nil {
			w.endConnection(l)
		}
	}
}

// randomMode picks the session mode for the next connection.
func (w *churner) randomMode() sessionMode {
	if w.version != mqtt.V5 {
		if w.rand.IntN(numModes) == 0 {
			return sessionMode{clean: true}
		}
		return persistent()
	}
	return [numModes]sessionMode{
		persistent(), {expiry: 3600}, {clean: true, expiry: 3600}, {clean: w.rand.IntN(2) == 0},
	}[w.rand.IntN(numModes)]
}

// updateBeliefs updates what the client knows about its subscriptions. The argument says whether
// the session that holds them still exists.
func (w *churner) updateBeliefs(present belief) {
	for i := range w.subs {
		if present == no || (present == maybe && w.subs[i] == yes) {
			w.subs[i] = present
		}
	}
}

// endConnection ends the connection in one of several ways, chosen at random.
func (w *churner) endConnection(l *link) {
	switch w.rand.IntN(3) {
	case 0:
		w.leave(l)
		return
	case 1:
		select {
		case <-l.done:
		case <-time.After(linger):
		case <-w.tr.ctx.Done():
		}
	}
	w.note("drops the connection", 0, message{}, false)
	l.close()
}

// visit verifies the existing subscriptions and then changes some. It returns a nil link if the
// connection has ended.
func (w *churner) visit(l *link) (*link, error) {
	steps := []func(*link) (bool, error){w.subscribeHome, w.probe}
	for range 1 + w.rand.IntN(maxChanges) {
		steps = append(steps, w.change)
	}
	w.answers = map[uint16][]byte{}
	for _, step := range steps {
		if up, err := step(l); !up || err != nil {
			l.close()
			return nil, err
		}
	}
	return l, nil
}

// subscribeHome subscribes to the home topic, whose probe message marks the end of a round.
func (w *churner) subscribeHome(l *link) (up bool, err error) { return w.subscribe(l, home) }

// probe publishes to the topic of every slot, and checks which messages are delivered.
func (w *churner) probe(l *link) (up bool, err error) {
	w.round++
	w.arrived = map[int]bool{}
	var ids []uint16
	for slot := range slots {
		ids = append(ids, w.nextID())
		w.note("-> PUBLISH "+w.topic(slot), w.lastID, message{}, false)
		_ = l.conn.Send(&mqtt.Publish{QoS: 1, Topic: []byte(w.topic(slot)), PacketID: w.lastID, Payload: fmt.Append(nil, w.round)})
	}
	up, err = w.await(l, func() bool {
		for _, id := range ids {
			if w.answers[id] == nil {
				return false
			}
		}
		for slot, is := range w.subs {
			if is == yes && !w.arrived[slot] {
				return false
			}
		}
		return true
	})
	for slot, is := range w.subs {
		if is == no && w.arrived[slot] && err == nil {
			err = w.failure("received a message for %s, which has no subscription", w.filter(slot))
		}
	}
	return up, err
}

func (w *churner) change(l *link) (up bool, err error) {
	slot := w.rand.IntN(home)
	if w.subs[slot] != yes || w.rand.IntN(4) == 0 {
		return w.subscribe(l, slot)
	}
	return w.unsubscribe(l, slot)
}

func (w *churner) subscribe(l *link, slot int) (up bool, err error) {
	id := w.nextID()
	w.note("-> SUBSCRIBE "+w.filter(slot), id, message{}, false)
	w.subs[slot] = w.subs[slot].afterRequest(yes)
	_ = l.conn.Send(&mqtt.Subscribe{PacketID: id, Filters: []mqtt.SubscribeFilter{{Filter: []byte(w.filter(slot)), QoS: 1}}})
	up, err = w.await(l, func() bool { return w.answers[id] != nil })
	if !up || err != nil {
		return up, err
	}
	if string(w.answers[id]) != "\x01" {
		return up, w.failure("SUBACK for %s has codes %v", w.filter(slot), w.answers[id])
	}
	w.subs[slot] = yes
	w.tr.moments.saw(added)
	return true, nil
}

func (w *churner) unsubscribe(l *link, slot int) (up bool, err error) {
	id := w.nextID()
	w.note("-> UNSUBSCRIBE "+w.filter(slot), id, message{}, false)
	w.subs[slot] = w.subs[slot].afterRequest(no)
	_ = l.conn.Send(&mqtt.Unsubscribe{PacketID: id, Filters: [][]byte{[]byte(w.filter(slot))}})
	up, err = w.await(l, func() bool { return w.answers[id] != nil })
	if !up || err != nil {
		return up, err
	}
	if w.version == mqtt.V5 && string(w.answers[id]) != "\x00" {
		return up, w.failure("UNSUBACK for %s has codes %v", w.filter(slot), w.answers[id])
	}
	w.subs[slot] = no
	w.tr.moments.saw(removed)
	return true, nil
}

func (w *churner) nextID() uint16 {
	w.lastID = max(w.lastID+1, 1)
	return w.lastID
}

// await handles packets until the given condition is true. It returns up == false if the connection
// ends first.
func (w *churner) await(l *link, all func() bool) (up bool, err error) {
	deadline := time.After(responseTimeout)
	for !all() {
		select {
		case packet, ok := <-l.in:
			if !ok {
				return false, w.ended(l)
			}
			if err := w.packet(l, packet); err != nil {
				return true, err
			}
		case <-deadline:
			return true, w.failure("missing a response or message after %s; expected subscriptions %v, arrived %v",
				responseTimeout, w.subs, w.arrived)
		case <-w.tr.ctx.Done():
			return true, w.tr.failed()
		}
	}
	return true, nil
}

func (w *churner) packet(l *link, packet any) error {
	switch p := packet.(type) {
	case *mqtt.Publish:
		return w.publish(l, p)
	case *mqtt.Ack:
		w.note("<- "+p.Type.String(), p.PacketID, message{}, false)
		if p.Type == mqtt.PUBACK && p.Code < mqtt.UnspecifiedError {
			w.answers[p.PacketID] = []byte{byte(p.Code)}
			return nil
		}
	case *mqtt.Suback:
		w.note("<- "+p.Type.String(), p.PacketID, message{}, false)
		codes := []byte{}
		for _, c := range p.Codes {
			codes = append(codes, byte(c))
		}
		w.answers[p.PacketID] = codes
		return nil
	}
	return w.unexpected(l, packet)
}

func (w *churner) publish(l *link, p *mqtt.Publish) error {
	w.note(fmt.Sprintf("<- PUBLISH %s %s", p.Topic, p.Payload), p.PacketID, message{}, p.Dup)
	if p.QoS != 1 {
		return w.failure("received a message with QoS %d, want 1", p.QoS)
	}
	_ = l.conn.Send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID})
	// left over from a round that an outage interrupted
	if string(p.Payload) != fmt.Sprint(w.round) {
		return nil
	}
	for slot := range slots {
		if string(p.Topic) == w.topic(slot) {
			w.arrived[slot] = true
		}
	}
	return nil
}
