package produce

import (
	"context"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// moving is a message on its way to another outbox.
type moving struct {
	Item
	raw []byte // encoded
	to  *cluster.Queue
}

// GiveUpBroker marks a broker as failed, and moves the messages that wait in its outboxes to where their topics go now.
func (p *Producer) GiveUpBroker(br *cluster.Broker) {
	boxes := p.findOutboxes(func(o *Outbox) bool { return o.Log.Broker == br })
	p.gate.shut()
	defer p.gate.open()
	p.cluster.MarkFailed(br)
	for _, o := range boxes {
		p.moveFrom(o)
	}
}

// moveMessages moves the messages of o whose topics go elsewhere now. It looks before it shuts the gate, because there
// is mostly no other queue, and Options.Place may take long to find that out.
func (p *Producer) moveMessages(o *Outbox) {
	p.gate.epoch() // GiveUpBroker may still be at work, and topics go elsewhere only after that
	if len(p.findNewPlaces(o)) == 0 {
		return
	}
	p.gate.shut()
	defer p.gate.open()
	p.moveFrom(o)
}

// findNewPlaces returns the queues of topics in o that go elsewhere now.
func (p *Producer) findNewPlaces(o *Outbox) map[string]*cluster.Queue {
	places := map[string]*cluster.Queue{}
	for _, topic := range o.topics() {
		if q, err := p.opts.Place(topic); err == nil && q != o.Log.Queue {
			places[topic] = q
		}
	}
	return places
}

// moveFrom moves messages in their order: those that never arrived for certain, and did not move before. The caller has
// shut the gate.
func (p *Producer) moveFrom(o *Outbox) {
	places := p.findNewPlaces(o)
	if len(places) == 0 {
		return
	}
	list := o.takeMovable(places)
	for i := range list {
		p.putMoved(&list[i])
	}
	if n := len(list); n > 0 {
		p.stats.Moved.Add(int64(n))
		p.cluster.Log.Warn("messages go to other queues of their topic: theirs takes none",
			"topic", o.Log.Name.Topic, "broker", o.Log.Name.Broker, "queue", o.Log.Name.ID, "messages", n, "hint", "their order is kept among themselves, not with those before")
	}
}

// topics returns the MQTT topics of messages that may move.
func (o *Outbox) topics() []string {
	seen := map[string]bool{}
	var topics []string
	add := func(topic string) {
		if !seen[topic] {
			seen[topic] = true
			topics = append(topics, topic)
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, b := range o.idleBatchesLocked() {
		for i := range b.items {
			if b.items[i].movable() {
				add(b.items[i].Topic)
			}
		}
	}
	for i := range o.announced {
		if a := &o.announced[i]; a.movable() {
			add(a.Topic)
		}
	}
	return topics
}

// idleBatchesLocked returns the batches that are not under way.
func (o *Outbox) idleBatchesLocked() []*batch {
	if o.flight != nil && !o.requested {
		return append([]*batch{o.flight}, o.queue...)
	}
	return o.queue
}

func (e *Item) movable() bool { return !e.Unsure && !e.Moved }

// takeMovable removes the messages whose topics are in places.
func (o *Outbox) takeMovable(places map[string]*cluster.Queue) []moving {
	o.mu.Lock()
	defer o.mu.Unlock()
	var list []moving
	for _, b := range o.idleBatchesLocked() {
		list = b.takeMovable(list, places)
	}
	var stay []announced
	for _, a := range o.announced {
		if to := places[a.Topic]; to != nil && a.movable() {
			list = append(list, moving{Item: a.Item, raw: a.raw, to: to})
		} else {
			stay = append(stay, a)
		}
	}
	o.announced = stay
	o.wakeWaitersLocked()
	return list
}

// takeMovable removes the messages whose topics are in places, and appends them to list.
func (b *batch) takeMovable(list []moving, places map[string]*cluster.Queue) []moving {
	old := *b
	b.buf, b.from, b.items, b.bytes = nil, 0, nil, 0
	for i := range old.items {
		e := &old.items[i]
		if to := places[e.Topic]; to != nil && e.movable() {
			list = append(list, moving{Item: *e, raw: old.raw(i), to: to})
		} else {
			stays := *e
			b.addRaw(&stays, old.raw(i))
		}
	}
	return list
}

// putMoved puts a message into its new outbox. A Sender may have to tell the changelog first.
func (p *Producer) putMoved(m *moving) {
	m.Moved = true
	to := p.OutboxOf(m.to)
	if m.From != nil && m.From.MoveTo(to, &m.Item, m.raw) {
		return
	}
	m.Due = p.Deadline()
	to.PutEncoded(&m.Item, m.raw)
}

// routeTimeout is how long the producer asks for a route before a refusal counts.
const routeTimeout = 3 * time.Second

// reroute is called after the broker has refused the queue of b. It fetches the route. Messages of b whose topics go
// elsewhere move there; the others are refused.
func (o *Outbox) reroute(b *batch, err error) {
	g := o.producer
	ctx, cancel := context.WithTimeout(g.cluster.Context, routeTimeout)
	defer cancel()
	if cluster.IsMissing(err) && g.cluster.RestoreTopic(ctx, o.Log.Queue, true) == nil {
		o.sendAgain(b, err)
		return
	}
	if err := g.moveByNewRoute(ctx, o); err != nil {
		g.cluster.Log.Warn("the route of a topic whose broker refused messages was not found", "topic", o.Log.Name.Topic, "err", err)
	}
	if o.hasLeft(b) {
		err = o.lastingError(err)
	}
	o.refuse(b, err)
}

// moveByNewRoute fetches the route of o's topic, and moves messages of o by it, also those of the batch under way. The
// new route takes effect while the gate is shut. Else a message that is published then would reach the new queue before
// those that move there.
func (p *Producer) moveByNewRoute(ctx context.Context, o *Outbox) error {
	o.mu.Lock()
	o.requested = false
	o.mu.Unlock()
	// First without the gate, because name servers may not answer, and publishers would wait.
	if _, err := p.cluster.Client.Route(ctx, o.Log.Name.Topic); err != nil && cluster.IsUnreachable(err) {
		p.moveMessages(o)
		return err
	}
	p.gate.shut()
	defer p.gate.open()
	_, err := p.cluster.FetchTopic(ctx, o.Log.Name.Topic)
	p.moveFrom(o)
	return err
}

// hasLeft reports whether b has messages left.
func (o *Outbox) hasLeft(b *batch) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(b.items) > 0
}
