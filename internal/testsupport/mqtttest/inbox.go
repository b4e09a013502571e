package mqtttest

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Delivery is a message that a client has received.
type Delivery struct {
	Topic, Payload string
	QoS            byte
	UserBytes      int // size of the MQTT 5 user properties
}

func deliveryOf(p *mqtt.Publish) Delivery {
	d := Delivery{Topic: string(p.Topic), Payload: string(p.Payload), QoS: p.QoS}
	for _, u := range p.User {
		d.UserBytes += len(u.Key) + len(u.Value)
	}
	return d
}

// Inbox holds the messages that one client ID has received over all its connections. Tests identify
// messages by their payload. The zero value is empty, and the methods are safe for concurrent use.
type Inbox struct {
	mu         sync.Mutex
	all        []Delivery
	byPayload  map[string][]*mqtt.Publish
	unreleased map[uint16]bool // QoS 2 packet identifiers
	changed    chan struct{}   // closed on the next delivery; nil if there are no waiters
	lastEnd    error
}

func (b *Inbox) put(p *mqtt.Publish) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.byPayload == nil {
		b.byPayload, b.unreleased = map[string][]*mqtt.Publish{}, map[uint16]bool{}
	}
	if p.QoS == 2 {
		if b.unreleased[p.PacketID] { // a retransmission [MQTT-4.3.3-10]
			return
		}
		b.unreleased[p.PacketID] = true
	}
	d := deliveryOf(p)
	b.all = append(b.all, d)
	b.byPayload[d.Payload] = append(b.byPayload[d.Payload], p)
	if b.changed != nil {
		close(b.changed)
		b.changed = nil
	}
}

func (b *Inbox) release(id uint16) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.unreleased, id)
}

func (b *Inbox) connectionEnded(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lastEnd = fmt.Errorf("%w at %s", err, time.Now().Format("15:04:05.000"))
}

// State describes the inbox, for use in test failure messages.
func (b *Inbox) State() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return fmt.Sprintf("%d messages received, %d not released; last closed connection: %v", len(b.all), len(b.unreleased), b.lastEnd)
}

// Deliveries returns all messages in the order of their arrival.
func (b *Inbox) Deliveries() []Delivery {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.all)
}

// Len returns the number of messages.
func (b *Inbox) Len() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.all)
}

// Count returns the number of messages received with the given payload.
func (b *Inbox) Count(payload string) int { return len(b.Packets(payload)) }

// Packets returns the received packets that have the given payload.
func (b *Inbox) Packets(payload string) []*mqtt.Publish {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clip(b.byPayload[payload])
}

// Latest returns the last payload of each topic, omitting topics whose last payload is empty.
func (b *Inbox) Latest() map[string]string {
	latest := map[string]string{}
	for _, d := range b.Deliveries() {
		latest[d.Topic] = d.Payload
	}
	maps.DeleteFunc(latest, func(_, payload string) bool { return payload == "" })
	return latest
}

// Await waits for the first message with the given payload.
func (b *Inbox) Await(payload string) (Delivery, error) {
	p, err := b.AwaitPacket(payload)
	if err != nil {
		return Delivery{}, err
	}
	return deliveryOf(p), nil
}

// AwaitPacket is like Await, but returns the whole packet.
func (b *Inbox) AwaitPacket(payload string) (*mqtt.Publish, error) {
	timeout := time.After(testutil.Timeout)
	for {
		changed := b.nextChange() // before the lookup, so that no delivery is missed
		if packets := b.Packets(payload); len(packets) > 0 {
			return packets[0], nil
		}
		select {
		case <-changed:
		case <-timeout:
			return nil, fmt.Errorf("%.100q did not arrive within %v; %s", payload, testutil.Timeout, b.State())
		}
	}
}

func (b *Inbox) nextChange() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.changed == nil {
		b.changed = make(chan struct{})
	}
	return b.changed
}
