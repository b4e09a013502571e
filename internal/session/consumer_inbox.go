package session

import (
	"cmp"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// MaxMissed is the number of topics up to which the result of Consumer.TakeMissed is complete.
const MaxMissed = 10_000

// Delivery is a message for a consumer or, if Reply is set, the reply to Consumer.Submit.
type Delivery struct {
	store.Record // the payload must not be modified

	PacketID uint16 // 0 at QoS 0
	// The flags of the delivery. Those of Record are the ones that the message was published with.
	DeliveryQoS         byte
	DeliveryRetain, Dup bool
	// Unloaded means that the payload and the properties are missing until Consumer.Load succeeds.
	Unloaded bool
	Length   int       // of the payload, also while it is unloaded
	StoredAt int64     // in Unix milliseconds, by the system clock; see WantsStoredAt
	Deadline time.Time // zero if the message does not expire

	Reply mqtt.Type // PUBACK, PUBREC, PUBREL or PUBCOMP
	Code  mqtt.ReasonCode

	sum     uint64 // of the payload, while it is unloaded
	content int    // Length, plus the size of the properties
	cost    int    // what the message counts toward the consumer's share
	loan    *loan  // covers the payload if it is large
}

// Sum returns the xxhash of the payload, also while it is unloaded.
func (d *Delivery) Sum() uint64 {
	if d.Unloaded {
		return d.sum
	}
	return xxhash.Sum64(d.Payload)
}

// IsExpired reports whether the Message Expiry Interval has passed [MQTT-3.3.2-5].
func (d *Delivery) IsExpired(now time.Time) bool {
	return !d.Deadline.IsZero() && now.After(d.Deadline)
}

// consumerInbox is the Conn of a Consumer. It holds the deliveries until they are taken, and counts
// their memory until they are freed.
type consumerInbox struct {
	owner *Consumer
	wake  chan struct{}
	ended chan struct{}
	end   sync.Once

	mu         sync.Mutex // a leaf lock
	isOpen     bool       // Attach has finished, so the session may read its backlog
	deliveries []Delivery
	missed     map[string]bool
	// The costs of the QoS 0 messages, and of the others. A flood of the former would otherwise
	// take each byte that becomes free, and keep the backlog in the log forever.
	held      [2]int
	wasFull   bool // the session is waiting for Drained
	peakShare int
}

func (in *consumerInbox) open() {
	in.mu.Lock()
	in.isOpen = true
	in.mu.Unlock()
	in.owner.Drained()
}

// deliver replaces SendPublish.
func (in *consumerInbox) deliver(rec *store.Record, how *delivery, id uint16) {
	c := in.owner
	d := Delivery{PacketID: id, DeliveryQoS: how.qos, DeliveryRetain: how.retain, Dup: how.dup}
	share := c.Share()
	c.Fill(&d, rec)
	if !c.keep(&d, share, how.retained) {
		c.drop(rec, drop.Full)
		return
	}
	in.mu.Lock()
	in.deliveries, in.peakShare = append(in.deliveries, d), max(in.peakShare, share)
	in.held[min(how.qos, 1)] += d.cost
	in.mu.Unlock()
	in.signal()
}

// Fill sets the content of d from a record, whose times refer to the store's clock.
func (c *Consumer) Fill(d *Delivery, rec *store.Record) {
	d.Record, d.Length, d.Unloaded, d.Deadline = *rec, len(rec.Payload), false, time.Time{}
	d.content, d.Addresses = d.Length+len(rec.Forward), nil // no budget counts the addresses
	if c.opts.WantsStoredAt {
		d.StoredAt = c.env.opts.Clock.ToWall(cmp.Or(rec.Order.Time, c.env.now())).UnixMilli()
	}
	if rec.Expires != 0 {
		d.Deadline = time.Now().Add(time.Duration(rec.Expires-c.env.now()) * time.Millisecond)
	}
}

func (in *consumerInbox) signal() {
	syncutil.Wake(in.wake)
}

// noteMissed notes that a message that changes the retained message of a topic has been dropped,
// or is at risk of that.
func (in *consumerInbox) noteMissed(name string) {
	if !in.owner.opts.WantsMissed {
		return
	}
	in.mu.Lock()
	if in.missed == nil {
		in.missed = map[string]bool{}
	}
	if len(in.missed) <= MaxMissed {
		in.missed[strings.Clone(name)] = true
	}
	in.mu.Unlock()
	in.signal()
}

// Send implements Conn. The session's own packets are well-formed.
func (in *consumerInbox) Send(b []byte) {
	h, n, _ := mqtt.ParseHeader(b)
	if h.Type < mqtt.PUBACK || h.Type > mqtt.PUBCOMP {
		return
	}
	a := mqtt.Ack{Type: h.Type}
	_ = a.Decode(mqtt.V5, h.Flags, b[n:])
	in.mu.Lock()
	in.deliveries = append(in.deliveries, Delivery{Reply: a.Type, PacketID: a.PacketID, Code: a.Code})
	in.mu.Unlock()
	in.signal()
}

// Full implements Conn.
func (in *consumerInbox) Full() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	full := in.held[1] >= in.owner.Share()
	in.wasFull = in.wasFull || full
	return full || !in.isOpen
}

// Congested implements Conn.
func (in *consumerInbox) Congested() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.held[0] >= in.owner.Share()
}

// Close implements Conn.
func (in *consumerInbox) Close() {
	in.end.Do(func() { close(in.ended) })
	in.owner.endLookups()
}

// StopReading implements Conn.
func (in *consumerInbox) StopReading() { in.Close() }

// SendPublish implements Conn. It is never called.
func (*consumerInbox) SendPublish(_, _ []byte) {}

// Waits implements Conn.
func (*consumerInbox) Waits() {}

// ReadAhead implements Conn.
func (*consumerInbox) ReadAhead() {}

// Gone implements Conn.
func (*consumerInbox) Gone() bool { return false }
