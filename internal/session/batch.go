package session

import (
	"cmp"
	"slices"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The packets of one socket read form a batch. Consecutive PUBLISH packets of one QoS are checked
// one by one, but take their locks and reach the store together. The same goes for consecutive
// PUBACK packets. Anything else flushes them first, so packets still take effect in order.

// maxBatchPackets limits the size of an inputBatch, and how long its flush holds a lock.
const maxBatchPackets = 128

// inputBatch holds the packets that have been checked but have not taken effect yet. It has either
// messages or pubacks. Only the reader goroutine uses it.
type inputBatch struct {
	packet mqtt.Publish // the one that is being checked

	qos            byte
	packets, bytes int             // the uncounted traffic, including refused messages
	messages       []store.Message // their payloads alias the connection's input
	ids            []uint16        // the packet ID of each message
	forward        []byte          // backs the properties of the messages

	pubacks []uint16
	acked   []inflight.Entry // reused by sender.pubacks
}

var inputBatches = sync.Pool{New: func() any { return new(inputBatch) }}

// add adds the message of p, and returns it for the caller to complete.
func (b *inputBatch) add(p *mqtt.Publish) *store.Message {
	n := len(b.messages)
	b.messages, b.ids = slices.Grow(b.messages, 1)[:n+1], append(b.ids, p.PacketID)
	m := &b.messages[n]
	m.Payload, m.QoS, m.Retain = p.Payload, p.QoS, p.Retain
	if len(p.Forward) > 0 { // decoding the next packet may overwrite them
		start := len(b.forward)
		b.forward = append(b.forward, p.Forward...)
		m.Forward = slices.Clip(b.forward[start:])
	}
	return m
}

// removeLast undoes add.
func (b *inputBatch) removeLast() {
	n := len(b.messages) - 1
	b.messages, b.ids = slices.Delete(b.messages, n, n+1), b.ids[:n]
}

func (b *inputBatch) clearMessages() {
	const maxKeptForward = 32 << 10
	clear(b.messages)
	b.messages, b.ids, b.packets, b.bytes = b.messages[:0], b.ids[:0], 0, 0
	b.forward = b.forward[:0]
	if cap(b.forward) > maxKeptForward {
		b.forward = nil
	}
}

// BeginBatch lets Packet put off part of its work until EndBatch. The bodies of the packets must
// stay valid until then.
func (c *Client) BeginBatch() { c.in.beginBatch() }

// EndBatch finishes the packets since BeginBatch. It may block, like Packet.
func (c *Client) EndBatch() {
	// If the connection has ended, InvalidPacket would report a refused CONNECT.
	if err := c.flushBatch(); err != nil && c.isLive() {
		c.InvalidPacket(err)
	}
	c.in.endBatch()
}

func (in *receiver) beginBatch() { in.batch = inputBatches.Get().(*inputBatch) }

func (in *receiver) endBatch() {
	inputBatches.Put(in.batch)
	in.batch = nil
}

func (c *Client) flushBatch() error {
	if c.in.batch == nil {
		return nil
	}
	return cmp.Or(c.in.flush(), c.out.pubacks(c.in.batch))
}

// flushBefore flushes the packets that a packet of type t cannot join.
func (c *Client) flushBefore(t mqtt.Type) error {
	switch b := c.in.batch; {
	case t == mqtt.PUBLISH && len(b.pubacks) == 0, t == mqtt.PUBACK && len(b.messages) == 0 && len(b.pubacks) < maxBatchPackets:
		return nil
	default:
		return c.flushBatch()
	}
}

// joinBatch makes room for p in the batch, and counts it.
func (in *receiver) joinBatch(p *mqtt.Publish) (err error) {
	b := in.batch
	if b.qos != p.QoS || len(b.messages) == maxBatchPackets {
		err = in.flush()
	}
	b.qos, b.packets, b.bytes = p.QoS, b.packets+1, b.bytes+len(p.Payload)
	return err
}

// flush passes the messages of the batch to the store.
func (in *receiver) flush() error {
	b := in.batch
	if b.packets == 0 && len(b.messages) == 0 {
		return nil
	}

	// Refused messages are counted too, or the next client that uses b would inherit their count.
	defer b.clearMessages()
	in.env.stats.In.publish(b.qos, b.packets, b.bytes)
	in.count.Add(int64(b.packets))
	if b.qos == 0 {
		in.storeAll(b.messages, appended0{in}, 0)
		return nil
	}

	var done store.BatchCompletion = appended1{in}
	if b.qos == 2 {
		done = appended2{in}
	}
	for i := 0; i < len(b.messages); {
		n, token, err := in.admit(b.messages[i:], b.ids[i:])
		if err != nil {
			return err
		}
		in.storeAll(b.messages[i:i+n], done, token)
		i += max(n, 1)
	}
	return nil
}

// admit queues the acknowledgments for the first n messages, and returns the token of the first. n
// is 0 if the first message must not be stored.
func (in *receiver) admit(messages []store.Message, ids []uint16) (n int, token uint64, err error) {
	in.mu.Lock()
	defer in.mu.Unlock()

	// A QoS 1 message is always new, even if it has the packet ID of an unreleased QoS 2 message.
	qos := messages[0].QoS
	if qos == 2 && in.ackDuplicateLocked(ids[0]) {
		return 0, 0, nil
	}
	if err := in.awaitQuotaLocked(qos); err != nil || !in.takesPublishesLocked() {
		return 0, 0, err
	}

	for room := min(len(ids), in.freeQuotaLocked()); n < room; n++ {
		if qos == 1 {
			token = in.qos1.Push(ids[n])
			continue
		}
		q := in.qos2.edit()
		if q.received.Get(ids[n]) != nil || !in.mayHoldMoreQoS2Locked() {
			break
		}
		in.beginReceivingLocked(ids[n])
		token = q.acks.Push(ids[n])
		if in.expiry != 0 { // store the packet ID atomically with the message
			messages[n].Client, messages[n].PacketID = in.id, ids[n]
		}
	}
	return n, token + 1 - uint64(n), nil
}

// takesPublishesLocked is false once a QoS 1 or 2 message could overtake one that was refused, and
// that the client will repeat.
func (in *receiver) takesPublishesLocked() bool { return !in.ignoresPublishes && !in.hasEnded() }

// storeAll appends messages with consecutive tokens to the store.
func (in *receiver) storeAll(messages []store.Message, done store.BatchCompletion, token uint64) {
	for len(messages) > 0 {
		n, takes, overtakes := 1, true, false
		if qos := messages[0].QoS; qos > 0 {
			// The previous message may have been refused since admit.
			in.mu.Lock()
			overtakes = in.mayOvertakeLocked(qos, token)
			takes = in.takesPublishesLocked()
			in.mu.Unlock()
		}

		switch {
		case !takes:
			return
		case overtakes:
			done.Appended(token, store.Position{}, errBehindRefusal)
		default:
			n = in.storeSome(messages, done, token)
		}
		messages, token = messages[n:], token+uint64(n)
	}
}

// storeSome appends at least one message, and returns how many. Only storeMessage traces a message
// and passes a delayed one to the scheduler.
func (in *receiver) storeSome(messages []store.Message, done store.BatchCompletion, token uint64) (n int) {
	if log, ok := in.env.opts.Store.(store.BatchLog); ok && !in.env.opts.Tracer.Enabled() {
		for n < len(messages) && !in.env.isDelayed(messages[n].Topic) {
			n++
		}
		if n > 1 {
			return log.AppendBatch(messages[:n], done, token)
		}
	}
	in.storeMessage(&messages[0], done, token)
	return 1
}
