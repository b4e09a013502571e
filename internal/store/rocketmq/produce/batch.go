package produce

import (
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// Limits of batches.
const (
	MaxBatchMessages = 1024 // of one request
	minBatchMessages = 8    // of a busy broker's batches

	ResendRoom = 64 // bytes that each message has free for the property which a second sending adds (codec.AppendResentAfter)

	keepBatchBytes = 2 << 20 // larger buffers are not used again
)

// batch is the messages of one request to one queue. The outbox owns it while it collects and waits, the callback of
// the request while that is under way.
type batch struct {
	o     *Outbox
	buf   []byte // encoded messages (message.AppendBatchEntry)
	from  int    // where the first item begins in buf
	items []Item // in the order of the calls of Append
	bytes int    // of the items, with ResendRoom for each
	lmq   bool   // some items name light queues: the batch is sent message by message, see unbatched

	req      remoting.SendRequest
	answered func(remoting.SendResult, error) // calls Outbox.answered with this batch; made once, because it is an allocation

	tries int   // requests without success, for the pause before the next
	first int64 // when the first request was made, Unix milliseconds; 0: not yet
	err   error // why the last request failed
}

// Item is one message of a batch.
type Item struct {
	Topic string           // MQTT's
	done  store.Completion // is told the end of the message; nil: From is told, or nobody
	token uint64
	From  Sender        // is told the end of the message; nil for most messages
	Size  int64         // bytes taken of Producer.room
	end   int           // of its bytes in buf; they begin at the end of the item before
	Due   time.Duration // when the message is refused; see Producer.Elapsed

	qos0        bool // the publisher does not wait
	LightQueues bool // the message names light queues
	Moved       bool // it is not in the queue that it was first meant for
	Unsure      bool // it may be in the queue already, and says so (mqttAfter) or is about to
}

func newBatch() *batch {
	b := new(batch)
	b.answered = func(res remoting.SendResult, err error) { b.o.answered(b, res, err) }
	return b
}

// EntrySize returns how many bytes a message takes of a batch and of Producer.room.
func EntrySize(out codec.Encoded) int {
	return message.BatchEntrySize(len(out.Body), len(out.Props)) + ResendRoom
}

// hasRoomFor reports whether an item of so many bytes fits in. lmq: it names light queues.
func (b *batch) hasRoomFor(size int64, most, limit int, lmq bool) bool {
	if lmq || b.lmq {
		limit = min(limit, unbatchedMessages)
	}
	return len(b.items) == 0 || len(b.items) < limit && int64(b.bytes)+size <= int64(most)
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

// addRaw adds an encoded message.
func (b *batch) addRaw(e *Item, raw []byte) { b.addItem(e, append(b.buf, raw...)) }

func (b *batch) addItem(e *Item, buf []byte) {
	b.buf = buf
	e.end = len(buf)
	b.items = append(b.items, *e)
	b.bytes += int(e.Size)
	b.lmq = b.lmq || e.LightQueues
}

// raw returns the bytes of item i, which remain the batch's.
func (b *batch) raw(i int) []byte {
	start := b.from
	if i > 0 {
		start = b.items[i-1].end
	}
	end := b.items[i].end
	return b.buf[start:end:end]
}

// takeFirst removes the first n items and returns them, without their bytes.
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

// countExpired returns how many items at the front are due.
func (b *batch) countExpired(now time.Duration) int {
	n := 0
	for n < len(b.items) && b.items[n].Due <= now {
		n++
	}
	return n
}

// haveSenders reports whether any of these messages has a Sender. To tell that may take time.
func haveSenders(items []Item) bool {
	for i := range items {
		if items[i].From != nil {
			return true
		}
	}
	return false
}
