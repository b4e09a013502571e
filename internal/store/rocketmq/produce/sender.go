package produce

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// Sender owns a message whose completion involves more than notifying the publisher. QoS 2
// messages, will messages and retained messages each have a Sender. The outbox calls its methods.
type Sender interface {
	// Ended reports the result of the message, which is stored at the given position if
	// IsStored(err). If maybeStored is true, the message may be in the queue despite err, or may be
	// in it twice. Ended may block on the session log.
	Ended(at store.Position, err error, maybeStored bool)
	// MoveTo asks the Sender to move the message to another outbox. If it returns false, the
	// producer moves the message itself.
	MoveTo(to *Outbox, e *Item, raw []byte) bool
	// MaybeSentElsewhere is called before each request. It reports whether another node may also
	// have sent the message, and if so, where that node's message may be stored.
	MaybeSentElsewhere() (after codec.ResentAfter, maybeSent bool)
}

// Recorder records a message as retained, after RocketMQ has stored the message and before its
// publisher is notified.
type Recorder interface {
	// Backdate is called before Write if an earlier attempt has already stored the message m. The
	// record then does not replace the messages that were published after that time, which is in
	// Unix milliseconds.
	Backdate(m *store.Message, published int64)
	// Write writes the record and then calls done exactly once, on any goroutine. It writes
	// nothing unless IsStored(err). done gets err, unless the record has failed.
	Write(at store.Position, err error, maybeStored bool, done func(error))
	// Forget is called instead of Write if the message was never sent.
	Forget()
}

// ForgetRecord calls r.Forget, unless r is nil.
func ForgetRecord(r Recorder) {
	if r != nil {
		r.Forget()
	}
}

// recordedSend is the Sender of a retained QoS 0 or QoS 1 message.
type recordedSend struct {
	record Recorder
	done   store.Completion // nil if the publisher does not wait for a result
	token  uint64
}

func (s *recordedSend) Ended(at store.Position, err error, maybeStored bool) {
	s.record.Write(at, err, maybeStored, func(err error) {
		if s.done != nil {
			s.done.Appended(s.token, at, err)
		}
	})
}

func (s *recordedSend) MoveTo(*Outbox, *Item, []byte) bool { return false }

func (s *recordedSend) MaybeSentElsewhere() (after codec.ResentAfter, maybeSent bool) {
	return after, false
}

// markPossibleDuplicates marks the messages in b as resends if another node may have sent any of
// them. It is called just before b is sent.
func (b *batch) markPossibleDuplicates() error {
	var after codec.ResentAfter
	anyMaybeSent := false
	for i := range b.items {
		e := &b.items[i]
		if e.Sender == nil || e.MaybeStored {
			continue
		}
		at, maybeSent := e.Sender.MaybeSentElsewhere()
		switch {
		case !maybeSent:
		case !anyMaybeSent:
			after, anyMaybeSent = at, true
		default:
			after.Offset, after.Since = min(after.Offset, at.Offset), min(after.Since, at.Since)
		}
	}
	if !anyMaybeSent {
		return nil
	}
	return b.markResent(after)
}
