package session

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

// Each consumer has two equal shares of Limits.ConsumerBytes, one for QoS 0 messages and one for
// the others. Beyond them, the former are dropped, and the latter wait in the log. The last third
// of the limit is for the large messages, which exceed half a share. A consumer borrows that memory
// only for one attempt, so one that is down keeps nothing from the others.

const (
	minConsumerShare, maxConsumerShare = 16 << 10, 4 << 20
	// DeliveryOverhead is the memory that a delivery needs in addition to its content.
	DeliveryOverhead = 800
	// LoadInterval is how often Consumer.Load has to be repeated to keep its place in the queue.
	LoadInterval = 50 * time.Millisecond
)

// ErrNoMemory means that a large message has to wait for its turn.
var ErrNoMemory = errors.New("no memory for a large message")

// Share returns how many bytes of QoS 1 and 2 messages the consumer may hold now.
func (c *Consumer) Share() int {
	all := c.env.opts.Memory.CacheLimit(c.env.opts.Limits.ConsumerBytes)
	return int(min(max(all/3/max(c.m.consumers.count.Load(), 1), minConsumerShare), maxConsumerShare))
}

// IsFull reports whether one of the consumer's shares is used up.
func (c *Consumer) IsFull() bool { return c.inbox.Full() || c.inbox.Congested() }

// IsOverdrawn reports whether the shares have shrunk to much less than the consumer holds. Closing
// the session and attaching it again gives the memory back.
func (c *Consumer) IsOverdrawn() bool {
	in, share := &c.inbox, c.Share()
	in.mu.Lock()
	defer in.mu.Unlock()
	return share < in.peakShare && in.held[0]+in.held[1] > 3*share && c.opts.Expiry != 0
}

// keep makes d independent of the store's buffers, and sets its cost. It returns false if there is
// no memory for a QoS 0 message. A replayed retained message may no longer be in the log.
func (c *Consumer) keep(d *Delivery, share int, replayed bool) bool {
	d.cost = len(d.Topic) + d.Publisher.Size() + DeliveryOverhead
	switch {
	case d.content <= share/2:
		d.Record, d.cost = d.Clone(), d.cost+d.content
	case replayed: // all consumers share the store's copy
		d.Record, d.cost = d.Keep(), d.cost+d.content
	case d.DeliveryQoS > 0:
		d.unload()
		d.cost += share / 4 // so that the session does not read a whole window of them in vain
	default:
		d.Record = d.Keep()
		d.loan = c.m.consumers.large.lendLive(c, d)
		return d.loan != nil
	}
	return true
}

func (d *Delivery) unload() {
	d.sum, d.Unloaded, d.Payload, d.Forward = d.Sum(), true, nil, nil
	d.Record = d.Clone()
}

// IsBorrowed reports whether d has a large payload in memory. After a failed attempt, it has to be
// unloaded or, at QoS 0, dropped.
func (d *Delivery) IsBorrowed() bool { return d.loan != nil }

// Load reads an unloaded message from the store. The errors are ErrNoMemory and those of Log.Get. A
// consumer can load only one large message at a time.
func (c *Consumer) Load(d *Delivery) error {
	if !d.Unloaded {
		return nil
	}
	at := c.Position(d.PacketID)
	if at.Offset < 0 {
		return store.ErrExpired
	}
	if err := c.Borrow(d); err != nil {
		return err
	}
	rec, err := carrier.Get(c.m.opts.Store, at)
	if err != nil {
		c.repay(d)
		return err
	}
	c.Fill(d, rec.For(d.Topic, nil))
	return nil
}

// Borrow is the part of Load that gets the memory, for a retained message that the caller reads.
func (c *Consumer) Borrow(d *Delivery) error {
	if d.loan == nil && d.content > c.Share()/2 {
		d.loan = c.m.consumers.large.lend(c, d.content)
		if d.loan == nil {
			return ErrNoMemory
		}
	}
	return nil
}

// Unload frees the payload of an unacknowledged QoS 1 or 2 message.
func (c *Consumer) Unload(d *Delivery) {
	d.unload()
	c.repay(d)
}

func (c *Consumer) repay(d *Delivery) {
	if d.loan != nil {
		c.m.consumers.large.repay(d.loan)
		d.loan = nil
	}
}

// Free stops counting the memory of a delivery, without acknowledging it. It is idempotent.
func (c *Consumer) Free(d *Delivery) {
	c.repay(d)
	in := &c.inbox
	in.mu.Lock()
	in.held[min(d.DeliveryQoS, 1)] -= d.cost
	drained := in.wasFull && in.held[1] <= c.Share()/2
	in.wasFull, d.cost = in.wasFull && !drained, 0
	in.mu.Unlock()
	if drained {
		c.Drained()
	}
}

// largePayloads lends the memory for large messages. Half of it is for those that are read from the
// log. The other half is for QoS 0 messages, which may be queued behind the former. Each half takes
// one message of any size. The lists are short, because their entries are large.
type largePayloads struct {
	mu      sync.Mutex // a leaf lock
	loans   []*loan
	waiting []*loanRequest // in order of arrival
}

type loan struct {
	to   *Consumer
	size int
	live *byte // identifies a QoS 0 payload, which all consumers share
}

type loanRequest struct {
	from    *Consumer
	renewed time.Time
}

// grantLocked returns l if its half has room for it, and otherwise nil.
func (p *largePayloads) grantLocked(l *loan) *loan {
	used, counted := 0, map[*byte]bool{}
	for _, other := range p.loans {
		if (other.live == nil) == (l.live == nil) && !counted[other.live] {
			used, counted[other.live] = used+other.size, other.live != nil
		}
	}
	if used > 0 && !counted[l.live] && int64(used+l.size) > l.to.env.opts.Memory.CacheLimit(l.to.env.opts.Limits.ConsumerBytes)/6 {
		return nil
	}
	p.loans = append(p.loans, l)
	return l
}

func (p *largePayloads) lendLive(c *Consumer, d *Delivery) *loan {
	content := d.Payload
	if len(content) == 0 {
		content = d.Forward
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.grantLocked(&loan{c, d.content, &content[0]})
}

// lend serves the consumers in turn. One that stops asking, because its connection has failed for
// example, loses its place.
func (p *largePayloads) lend(c *Consumer, size int) (granted *loan) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if slices.ContainsFunc(p.loans, func(l *loan) bool { return l.to == c && l.live == nil }) {
		return nil
	}
	now := time.Now()
	p.waiting = slices.DeleteFunc(p.waiting, func(r *loanRequest) bool { return r.from != c && now.Sub(r.renewed) > 4*LoadInterval })
	i := slices.IndexFunc(p.waiting, func(r *loanRequest) bool { return r.from == c })
	if i < 0 {
		i, p.waiting = len(p.waiting), append(p.waiting, &loanRequest{from: c})
	}
	p.waiting[i].renewed = now
	if i == 0 {
		granted = p.grantLocked(&loan{to: c, size: size})
	}
	if granted != nil {
		p.waiting = slices.Delete(p.waiting, 0, 1)
		p.wakeNextLocked()
	}
	return granted
}

func (p *largePayloads) repay(l *loan) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.loans = slices.DeleteFunc(p.loans, func(other *loan) bool { return other == l })
	p.wakeNextLocked()
}

// forget ends the loans of a consumer that has been closed.
func (p *largePayloads) forget(c *Consumer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.loans = slices.DeleteFunc(p.loans, func(l *loan) bool { return l.to == c })
	p.waiting = slices.DeleteFunc(p.waiting, func(r *loanRequest) bool { return r.from == c })
	p.wakeNextLocked()
}

func (p *largePayloads) wakeNextLocked() {
	if len(p.waiting) > 0 {
		p.waiting[0].from.inbox.signal()
	}
}
