package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file has the methods that only a bridge needs. It also publishes through its session, and
// drives the QoS 2 exchanges with packets, because both brokers have to agree on their IDs.

// Submit passes a PUBLISH or a QoS 2 acknowledgment to the session. Take returns the reply. It
// blocks while the store applies backpressure.
func (c *Consumer) Submit(p packet) {
	b := p.Append(c.packet[:0], mqtt.V5)
	if cap(b) <= minConsumerShare {
		c.packet = b
	}
	if h, n, err := mqtt.ParseHeader(b); err != nil || !c.Connected() || !c.Packet(h, b[n:]) {
		c.inbox.Close()
	}
}

// TakeMissed returns the topics whose retained messages have changed since the last call, in
// messages that the session or the store has dropped. It returns at most MaxMissed+1.
func (c *Consumer) TakeMissed() (names map[string]bool) {
	c.inbox.mu.Lock()
	defer c.inbox.mu.Unlock()
	names, c.inbox.missed = c.inbox.missed, nil
	return names
}

// Admit prepares p, whose topic is name, for Submit. It clears the RETAIN flag if retained messages
// are disabled. It returns an error if no client may publish p.
func (c *Consumer) Admit(p *mqtt.Publish, name string) *mqtt.Error {
	p.Retain = p.Retain && c.m.opts.Capabilities.Retain
	if policy := &c.m.opts.Policy; policy.exceedsPayload(len(p.Payload)) {
		return policy.payloadTooLarge(mqtt.PacketTooLarge, name, len(p.Payload))
	}
	name, malformed := c.m.checkDelayed(name)
	if malformed != nil {
		return malformed
	}
	return c.m.checkTopic(p, name, "")
}

// DropIncoming records that the bridge does not publish a message from the remote broker.
func (c *Consumer) DropIncoming(name string) {
	c.drop(&store.Record{Position: noPosition, Topic: name}, drop.BridgeIncoming)
}

// SetWindow changes the number of QoS 1 and 2 messages that the connection accepts at a time.
func (c *Consumer) SetWindow(window int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.window.setLimit(window)
	c.out.continueDeliveryLocked()
}

// Position returns where the unacknowledged message with the given packet ID is stored. The offset
// is negative if there is no such message.
func (c *Consumer) Position(id uint16) store.Position {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.out.window.Get(id); e != nil {
		return e.At
	}
	return noPosition
}

// PredatesAttach reports whether an unacknowledged message was published before Attach.
func (c *Consumer) PredatesAttach(id uint16) bool { return c.Position(id).Below(c.ends) }

// BacklogEnds returns, per queue, where the messages end that were pending at Attach.
func (c *Consumer) BacklogEnds() (ends []store.Position) {
	for _, end := range c.ends {
		if !cursor.Has(ends, end.Queue) {
			ends = append(ends, end)
		}
	}
	if b, ok := c.Before.Imported(); ok && !cursor.Has(ends, b.Queue) {
		ends = append(ends, store.Position{Queue: b.Queue, Offset: b.To})
	}
	return ends
}

// Release forgets the packet IDs of incoming QoS 2 messages as PUBREL does, but waits until that
// is durable, and sends no PUBCOMP. No packet with one of these IDs may be awaiting its response.
func (c *Consumer) Release(ids []uint16) error {
	changes := make([]store.Change, len(ids))
	for i, id := range ids {
		changes[i] = store.Change{Kind: store.Release, Client: c.id, PacketID: id}
	}
	if err := c.m.changeAll(changes); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range ids {
		c.in.forget(id)
	}
	return nil
}

// PublishState publishes a retained QoS 1 message, and waits until it is durable. The session gets
// the message too if it subscribes to the topic. Like the state that the bridge reports to the
// remote broker, it is accepted on a full disk.
func (c *Consumer) PublishState(name, payload string) *mqtt.Error {
	_, fault := c.m.publishChecked(&store.Message{
		Topic: name, Payload: []byte(payload), QoS: 1, Retain: c.m.opts.Capabilities.Retain,
		Publisher: store.NewPublisher(c.id, c.principal), Birth: c.m.opts.Capabilities.Retain, WillID: c.origin,
	}, false)
	return fault
}

// ConfirmOwner starts a write that succeeds only if this node still owns the session. It changes
// nothing, because it removes a fact that no session has.
func (c *Consumer) ConfirmOwner() store.Waiter {
	result := store.NewWaiter()
	c.m.opts.Store.Change(&store.Change{Kind: store.Unsubscribe, Client: c.id, Subscription: store.Fact("none")}, result, 0)
	return result
}

// SaveFacts adds some facts and then removes others, and waits until the changes are durable. After
// an error or a crash, any of them may have been made.
func (c *Consumer) SaveFacts(add, remove []string) error {
	changes := make([]store.Change, 0, len(add)+len(remove))
	for i, facts := range [][]string{add, remove} {
		for _, fact := range facts {
			sub := store.Fact(fact)
			changes = append(changes, store.Change{
				Kind: [...]store.ChangeKind{store.Subscribe, store.Unsubscribe}[i], Client: c.id, Subscription: sub,
			})
		}
	}
	return c.m.changeAll(changes)
}
