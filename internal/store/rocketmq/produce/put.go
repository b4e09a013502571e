package produce

import (
	"fmt"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// Append sends a message that does not have to be recorded in the session log first. r records the
// message as retained, and is nil if the message is not retained.
func (p *Producer) Append(m *store.Message, r Recorder, done store.Completion, token uint64) {
	e := Item{Topic: m.Topic, Origin: m.Origin, Accepted: time.Now(), done: done, token: token}
	if m.QoS == 0 {
		e.done, e.qos0 = nil, true
	}
	e.done = DelayWill(m, e.done)
	if r != nil {
		e.Sender = &recordedSend{record: r, done: e.done, token: token}
	}
	sc := p.scratches.Get().(*scratch)
	sc.key = p.opts.IDs.AppendNext(sc.key[:0])
	out, err := sc.enc.Encode(m, p.opts.Node, sc.key)
	if err == nil {
		err = p.enqueue(&e, p.addLMQs(&sc.enc, m.Topic, out))
	}
	p.scratches.Put(sc)
	switch {
	case err != nil:
		ForgetRecord(r)
		p.Refuse(m, done, token, err)
		if m.BeforeWill != nil {
			m.BeforeWill.Done()
		}
	case e.qos0 && done != nil:
		done.Appended(token, store.Position{Offset: -1}, nil)
	}
}

// DelayWill adds m to its group BeforeWill, if it has one, and returns the Completion that takes
// the place of done. done may be nil.
func DelayWill(m *store.Message, done store.Completion) store.Completion {
	if m.BeforeWill == nil {
		return done
	}
	m.BeforeWill.Add(1)
	return beforeWill{m.BeforeWill, done}
}

// beforeWill removes a message from its group after it has notified the publisher.
type beforeWill struct {
	group *sync.WaitGroup
	done  store.Completion
}

// Appended implements store.Completion.
func (b beforeWill) Appended(token uint64, at store.Position, err error) {
	if b.done != nil {
		b.done.Appended(token, at, err)
	}
	b.group.Done()
}

// EncodeEntry returns a message encoded as a batch entry. If resend is true, it marks the message
// as a resend, and the last argument tells readers where to search for the original.
func EncodeEntry(out codec.Encoded, resend bool, after codec.ResentAfter) ([]byte, error) {
	props := out.Props
	if resend {
		props = codec.AppendResentAfter(props, after)
	}
	raw, err := message.AppendBatchEntry(make([]byte, 0, EntrySize(out)), 0, out.Body, props)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", store.ErrTooLarge, err)
	}
	return raw, nil
}

// enqueue selects the queue for a message and puts the message into that queue's outbox.
func (p *Producer) enqueue(e *Item, out codec.Encoded) error {
	e.Size, e.HasLMQs = int64(EntrySize(out)), out.HasLMQs
	if err := p.budget.Acquire(e.Size); err != nil {
		return err
	}
	for {
		epoch := p.barrier.epoch()
		q, err := p.SelectInOrder(e, func() (*cluster.Queue, error) { return p.opts.SelectQueue(e.Topic) })
		ok := false
		if err == nil {
			ok, err = p.OutboxOf(q).put(e, out, epoch)
		}
		if err != nil {
			p.budget.Release(e.Size)
			return err
		}
		if ok {
			return nil
		}
	}
}

// CountRefusal counts a QoS 1 or 2 message whose failure was reported by its Sender.
func (p *Producer) CountRefusal() { p.stats.Refused.Add(1) }

// Refuse reports to a publisher that its message was not accepted.
func (p *Producer) Refuse(m *store.Message, done store.Completion, token uint64, err error) {
	if m.QoS == 0 {
		p.stats.DroppedQoS0.Add(1)
	} else {
		p.stats.Refused.Add(1)
	}
	if done != nil {
		done.Appended(token, store.Position{}, err)
	}
}
