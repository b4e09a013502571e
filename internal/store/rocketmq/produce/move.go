package produce

import (
	"context"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// moving is a message that is being moved to another outbox.
type moving struct {
	Item
	raw []byte // the encoded message
	to  *cluster.Queue
}

// FailOver marks a broker as failed, and moves the messages waiting in its outboxes to the queues
// that their topics now map to.
func (p *Producer) FailOver(br *cluster.Broker) {
	boxes := p.findOutboxes(func(o *Outbox) bool { return o.Log.Broker == br })
	p.barrier.close()
	defer p.barrier.open()
	p.cluster.FailOver(br)
	for _, o := range boxes {
		p.moveFrom(o)
	}
}

// moveMessages moves the messages in o whose topics now map to other queues. It checks whether
// there are any before it closes the barrier, because usually no other queue is available, and
// Options.SelectQueue may take a long time to determine that.
func (p *Producer) moveMessages(o *Outbox) {
	// Wait for any FailOver in progress, because topics map to new queues only after it has
	// finished. A message that times out in the meantime would fail instead of moving.
	p.barrier.epoch()
	if len(p.findNewQueues(o)) == 0 {
		return
	}

	p.barrier.close()
	defer p.barrier.open()
	p.moveFrom(o)
}

// findNewQueues returns the new queue of each topic in o that now maps to a different queue.
func (p *Producer) findNewQueues(o *Outbox) map[string]*cluster.Queue {
	targets := map[string]*cluster.Queue{}
	for _, topic := range o.topics() {
		if q, err := p.opts.SelectQueue(topic); err == nil && q != o.Log.Queue {
			targets[topic] = q
		}
	}
	return targets
}

// moveFrom moves messages out of o, preserving their order. It moves only messages that certainly
// did not reach the broker and have not moved before. The caller must have closed the barrier.
func (p *Producer) moveFrom(o *Outbox) {
	targets := p.findNewQueues(o)
	if len(targets) == 0 {
		return
	}
	list := o.takeMovable(targets)
	for i := range list {
		p.putMoved(&list[i])
	}
	if n := len(list); n > 0 {
		p.stats.Moved.Add(int64(n))
		p.cluster.Log.Warn("a queue is not accepting messages; moving them to other queues of the topic",
			"topic", o.Log.Name.Topic, "broker", o.Log.Name.Broker, "queue", o.Log.Name.ID, "messages", n,
			"hint", "the moved messages keep their order, but may overtake those on a broker that is down")
	}
}

// topics returns the MQTT topics of the messages that are allowed to move.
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

// idleBatchesLocked returns the batches that have no request in flight.
func (o *Outbox) idleBatchesLocked() []*batch {
	if o.inFlight != nil && !o.requested {
		return append([]*batch{o.inFlight}, o.queue...)
	}
	return o.queue
}

func (e *Item) movable() bool { return !e.MaybeStored && !e.Moved }

// takeMovable removes and returns the movable messages whose topics are in targets. A message stays
// if it would overtake an earlier message of its stream.
func (o *Outbox) takeMovable(targets map[string]*cluster.Queue) (list []moving) {
	o.mu.Lock()
	defer o.unlockAndSend()

	// The outcome of a request is open, and a message that stays may fail and be published again.
	// Either would be overtaken by a successor that moves.
	blocked := map[stream]bool{}
	if o.requested {
		for i := range o.inFlight.items {
			blocked[o.inFlight.items[i].stream()] = true
		}
	}
	moves := func(e *Item) bool {
		if !e.movable() && e.willBeResent() {
			blocked[e.stream()] = true
		}
		return targets[e.Topic] != nil && e.movable() && !blocked[e.stream()]
	}

	take := func(e *Item, raw []byte) { list = append(list, moving{Item: *e, raw: raw, to: targets[e.Topic]}) }
	for _, b := range o.idleBatchesLocked() {
		b.remove(moves, take)
	}
	var stay []announced
	for _, a := range o.announced {
		if moves(&a.Item) {
			take(&a.Item, a.raw)
			o.uncountLocked(a.stream())
		} else {
			stay = append(stay, a)
		}
	}
	o.announced = stay

	for s := range o.announcedIn { // a follower cannot move twice, so it may be left behind
		o.releaseFollowersLocked(s)
	}
	// A publisher that waits for room here would otherwise wait for the request to the old broker.
	o.wakeWaitersLocked()
	return list
}

// putMoved puts a message into its new outbox. If the message has a Sender, the Sender may first
// have to record the new queue in the session log.
func (p *Producer) putMoved(m *moving) {
	m.Moved = true
	to := p.OutboxOf(m.to)
	if m.Sender != nil && m.Sender.MoveTo(to, &m.Item, m.raw) {
		return
	}
	m.Deadline = p.Deadline()
	to.PutEncoded(&m.Item, m.raw)
}

// routeTimeout is how long the producer waits for a new route before it fails the rejected
// messages.
const routeTimeout = 3 * time.Second

// reroute is called when the broker has rejected batch b because the queue no longer accepts
// messages. It fetches the route again and moves the messages whose topics now map to other queues.
// The remaining messages fail.
func (o *Outbox) reroute(b *batch, err error) {
	p := o.producer
	ctx, cancel := context.WithTimeout(p.cluster.Context, routeTimeout)
	defer cancel()

	// Retries help only if the broker has the topic again. Otherwise they would delay the move.
	isRestored := cluster.IsMissing(err) && p.cluster.RestoreTopic(ctx, o.Log.Queue, true) == nil
	if isRestored {
		o.sendAgain(b, err)
		return
	}

	if err := p.moveByNewRoute(ctx, o); err != nil {
		p.cluster.Log.Warn("failed to fetch the route of a topic after its broker rejected messages", "topic", o.Log.Name.Topic, "err", err)
	}
	if o.hasItems(b) {
		err = o.permanentError(err)
	}
	o.refuse(b, err)
}

// moveByNewRoute fetches the route of o's topic and moves the messages of o accordingly, including
// those of the current batch. The new route takes effect while the barrier is closed, because
// otherwise a newly published message could reach the new queue before the moved ones.
func (p *Producer) moveByNewRoute(ctx context.Context, o *Outbox) error {
	o.mu.Lock()
	o.requested = false
	o.mu.Unlock()
	// Query the name servers before closing the barrier, so that unresponsive name servers do not
	// block publishers.
	if _, err := p.cluster.Client.Route(ctx, o.Log.Name.Topic); err != nil && cluster.IsUnreachable(err) {
		p.moveMessages(o)
		return err
	}
	p.barrier.close()
	defer p.barrier.open()
	_, err := p.cluster.FetchTopic(ctx, o.Log.Name.Topic)
	p.moveFrom(o)
	return err
}

// SwitchGap separates the last message of a stream in one queue from its first in another. Readers
// order the two by their store times, so this is how much the brokers' clocks may differ.
const SwitchGap = 50 * time.Millisecond

// SelectInOrder returns the queue that selectQueue picks for e. If the writable queues of its topic
// have changed recently, it waits until no other outbox has an earlier message of e's stream. The
// barrier does not cover this, because any goroutine may fetch a route, and because not every
// message can move.
func (p *Producer) SelectInOrder(e *Item, selectQueue func() (*cluster.Queue, error)) (*cluster.Queue, error) {
	for {
		// The topic may move again during the wait. If e then went to the old queue, its successor
		// could reach the new one without a gap.
		if q, err := selectQueue(); err != nil || !p.awaitEarlier(q, e) {
			return q, err
		}
	}
}

// awaitEarlier waits until no other queue's outbox has a message that precedes e in its stream, and
// then for SwitchGap. It reports whether it had to wait.
func (p *Producer) awaitEarlier(q *cluster.Queue, e *Item) (waited bool) {
	changed := q.LastSwitch()
	if changed.IsZero() || e.Accepted.Sub(changed) > p.maxPendingTime() {
		return false
	}

	holdsEarlier := func(other *cluster.Queue) bool {
		o := p.outboxes.Find(other.Number)
		return o != nil && other != q && o.holds(e.stream(), changed)
	}

	// A predecessor may have been stored just before the switch, or during the last sleep. A closed
	// producer refuses e anyway, and its publisher must not delay the shutdown.
	needsGap := time.Since(changed) < SwitchGap
	for time.Since(changed) < p.maxPendingTime() && !p.IsClosed() {
		isHeld := slices.ContainsFunc(q.Siblings(), holdsEarlier)
		if !isHeld && !needsGap {
			break
		}
		p.cluster.BeforeWait()
		syncutil.Sleep(p.cluster.Context, SwitchGap)
		needsGap, changed, waited = isHeld, q.LastSwitch(), true
	}
	return waited
}

// holds reports whether o has a message of the stream that was accepted by the given time. Equal
// times count, because a coarse clock gives a message and the switch after it the same time.
func (o *Outbox) holds(s stream, by time.Time) bool {
	earlier := func(e *Item) bool { return e.stream() == s && !e.Accepted.After(by) }
	inBatch := func(b *batch) bool { return b != nil && !b.oldest.After(by) && b.contains(earlier) }
	o.mu.Lock()
	defer o.mu.Unlock()
	for i := range o.announced {
		if earlier(&o.announced[i].Item) {
			return true
		}
	}
	return inBatch(o.inFlight) || slices.ContainsFunc(o.queue, inBatch)
}

// hasItems reports whether b still contains messages.
func (o *Outbox) hasItems(b *batch) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(b.items) > 0
}
