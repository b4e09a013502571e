package produce

import (
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// Limits on batches.
const (
	MaxBatchMessages = 1024 // messages in one request
	minBatchMessages = 8    // a busy broker never reduces the batch limit below this

	// Bytes reserved per message for the property that marks a resend (codec.AppendResentAfter).
	ResendOverhead = 64

	// A buffer is reused only if it is within maxKeptBatchBytes and this fraction of
	// Options.MaxPendingBytes. After a few large messages, every batch would otherwise have a large
	// buffer, which no budget counts.
	keptBatchDivisor  = 32
	maxKeptBatchBytes = 2 << 20
)

// batch holds the messages of one send request to one queue. The outbox owns it while it is filling
// or waiting, and the request's callback owns it while the request is in flight.
type batch struct {
	o      *Outbox
	buf    []byte    // encoded messages (message.AppendBatchEntry)
	from   int       // index in buf at which the first item begins
	items  []Item    // in the order in which Append was called
	bytes  int       // total size of the items, including ResendOverhead for each
	oldest time.Time // no item was accepted earlier
	lmq    bool      // some items have LMQs, so the messages are sent individually; see unbatched

	req    remoting.SendRequest
	sentAt time.Time // when the last request was made
	// Calls Outbox.handleResponse with this batch; cached to avoid an allocation per request.
	onResponse func(remoting.SendResult, error)

	tries       int   // number of failed requests, which determines the backoff
	firstSentAt int64 // time of the first request in Unix milliseconds; 0 if none has been made
	err         error // error of the last request
}

// Item is one message in a batch.
type Item struct {
	Topic    string    // MQTT topic
	Origin   uint64    // store.Message.Origin; 0 if the message never becomes stale
	Accepted time.Time // when the store received the message
	// receives the result; nil if Sender receives it or no result is needed
	done     store.Completion
	token    uint64
	Sender   Sender        // receives the result; nil for most messages
	Sequence *Sequence     // nil for most messages
	Size     int64         // bytes acquired from Producer.budget
	end      int           // end of the item in batch.buf; it begins where the previous item ends
	Deadline time.Duration // when the message times out, on the clock of Producer.Elapsed

	qos0        bool // the publisher does not wait for a result
	IsWill      bool // the message is a will, as opposed to a delayed message
	HasLMQs     bool // the message lists LMQs
	Moved       bool // the message has already moved from its original queue
	MaybeStored bool // the message may already be in the queue, so it is marked as a resend
}

func newBatch() *batch {
	b := new(batch)
	b.onResponse = func(res remoting.SendResult, err error) { b.o.handleResponse(b, res, err) }
	return b
}

// EntrySize returns the number of bytes that a message takes up in a batch and in the producer's
// budget.
func EntrySize(out codec.Encoded) int {
	return message.BatchEntrySize(len(out.Body), len(out.Props)) + ResendOverhead
}

// hasRoomFor reports whether an item of the given size fits into the batch. lmq says whether the
// item lists LMQs.
func (b *batch) hasRoomFor(size int64, upper, limit int, lmq bool) bool {
	if lmq || b.lmq {
		limit = min(limit, unbatchedMessages)
	}
	return len(b.items) == 0 || (len(b.items) < limit && int64(b.bytes)+size <= int64(upper))
}

// add encodes a message into the batch.
func (b *batch) add(e *Item, out codec.Encoded) error {
	buf, err := message.AppendBatchEntry(b.buf, 0, out.Body, out.Props)
	if err != nil {
		return fmt.Errorf("%w: %w", store.ErrTooLarge, err)
	}
	b.addItem(e, buf)
	return nil
}

// addRaw adds a message that is already encoded.
func (b *batch) addRaw(e *Item, raw []byte) { b.addItem(e, append(b.buf, raw...)) }

func (b *batch) addItem(e *Item, buf []byte) {
	b.buf = buf
	e.end = len(buf)
	if len(b.items) == 0 || e.Accepted.Before(b.oldest) {
		b.oldest = e.Accepted
	}
	b.items = append(b.items, *e)
	b.bytes += int(e.Size)
	b.lmq = b.lmq || e.HasLMQs // One such message is enough, because a batch would lose its LMQs.
}

// raw returns the encoded bytes of item i. They alias the batch's buffer.
func (b *batch) raw(i int) []byte {
	start := b.from
	if i > 0 {
		start = b.items[i-1].end
	}
	end := b.items[i].end
	return b.buf[start:end:end]
}

// takeFirst removes the first n items and returns them, without their encoded bytes.
func (b *batch) takeFirst(n int) []Item {
	if n == 0 {
		return nil
	}
	cut := append([]Item(nil), b.items[:n]...)
	for _, e := range cut {
		b.bytes -= int(e.Size)
	}
	b.from = cut[n-1].end
	b.items = append(b.items[:0], b.items[n:]...)
	return cut
}

// contains reports whether any item satisfies the predicate.
func (b *batch) contains(matches func(*Item) bool) bool {
	for i := range b.items {
		if matches(&b.items[i]) {
			return true
		}
	}
	return false
}

// remove removes the items that satisfy the predicate, and passes each to the second callback
// together with its encoded bytes.
func (b *batch) remove(matches func(*Item) bool, removed func(e *Item, raw []byte)) {
	old := *b
	b.buf, b.from, b.items, b.bytes = nil, 0, nil, 0
	for i, e := range old.items {
		if matches(&e) {
			removed(&e, old.raw(i))
		} else {
			b.addRaw(&e, old.raw(i))
		}
	}
}

// countExpired returns the number of items at the front of the batch whose deadline has passed.
func (b *batch) countExpired(now time.Duration) int {
	n := 0
	for n < len(b.items) && b.items[n].Deadline <= now {
		n++
	}
	return n
}

// haveSenders reports whether any of the items has a Sender. Notifying a Sender may block.
func haveSenders(items []Item) bool {
	for i := range items {
		if items[i].Sender != nil {
			return true
		}
	}
	return false
}
