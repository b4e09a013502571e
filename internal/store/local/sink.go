package local

import (
	"slices"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// sinkRecords is the most records that the sink gets from a batch at once. That many fit in the
	// processor's cache.
	sinkRecords = 256
	// copySlab is smaller than slabSize because the pool may hold one slab per CPU.
	copySlab = 16 << 10
)

// sinkBuffer holds the reusable memory for a call to the sink.
type sinkBuffer struct {
	records []store.Record
	spare   []byte // for copies that the sink may keep
}

var sinkBuffers = sync.Pool{New: func() any { return new(sinkBuffer) }}

// flush passes the collected records to the sink.
func (d *sinkBuffer) flush(sink func([]store.Record)) {
	if len(d.records) > 0 {
		sink(d.records)
		clear(d.records)
		d.records = d.records[:0]
	}
}

// copy returns a copy of b that is never overwritten.
func (d *sinkBuffer) copy(b []byte) []byte {
	n := len(b)
	if n > copySlab/4 {
		return slices.Clip(slices.Clone(b))
	}
	if len(d.spare) < n {
		d.spare = make([]byte, copySlab)
	}
	b = append(d.spare[:0:n], b...)
	d.spare = d.spare[n:]
	return b
}

func (s *Store) lends(size int) bool { return s.opts.LendBytes > 0 && size <= s.opts.LendBytes }

// deliverBatch passes the messages of a committed batch to the sink, each followed by the QoS 0
// messages that were held for it.
func (s *Store) deliverBatch(b *batch) {
	held := s.takeHeld(b)
	defer clear(held)
	sink := s.sink.Load()
	if sink == nil {
		return
	}
	d := sinkBuffers.Get().(*sinkBuffer)
	defer sinkBuffers.Put(d)
	var h header
	for i := range b.items {
		if offset := b.first + int64(i); len(held) > 0 && held[0].end <= offset {
			held = d.flushWithHeld(*sink, held, offset)
		}
		rec := b.items[i].rec
		h.decode(rec)
		if h.kind != kindMessage {
			continue
		}
		body := rec[recordHeader:]
		if len(rec) <= maxSlabRecord && (h.flags&flagQoS == 2 || !s.lends(len(body))) {
			body = d.copy(body)
		}
		d.records = appendOwnMessage(d.records, &h, body)
		if len(d.records) == sinkRecords {
			d.flush(*sink)
		}
	}
	d.flushWithHeld(*sink, held, b.next())
}

// flushWithHeld flushes the records below end, and then the messages that were held for them. It
// returns the other held messages. The two kinds never share a call; see store.Events.Records.
func (d *sinkBuffer) flushWithHeld(sink func([]store.Record), held []heldMessage, end int64) []heldMessage {
	d.flush(sink)
	for ; len(held) > 0 && held[0].end <= end; held = held[1:] {
		d.records = append(d.records, held[0].rec)
		if len(d.records) == sinkRecords {
			d.flush(sink)
		}
	}
	d.flush(sink)
	return held
}

// setUnwritten makes r the record of the QoS 0 message m, whose memory it then shares.
func setUnwritten(r *store.Record, m *store.Message) {
	r.Offset, r.Topic, r.Payload, r.Retain, r.Will = -1, m.Topic, m.Payload, m.Retain, m.Will
	r.Origin, r.Expires, r.Forward, r.Publisher = m.Origin, m.Expires, m.Forward, m.Publisher
	r.NotRetained = m.NotRetained
}

// deliverDirect passes QoS 0 messages straight to the sink, bypassing the log. If they are queued,
// queuedAt is the offset of the first one's record, and otherwise 0.
func (s *Store) deliverDirect(messages []store.Message, queuedAt int64) error {
	if !s.users.enter() {
		return store.ErrClosed
	}
	defer s.users.leave()
	sink := s.sink.Load()
	if err := s.failure.get(); err != nil || sink == nil {
		return err
	}
	d := sinkBuffers.Get().(*sinkBuffer)
	defer sinkBuffers.Put(d)
	d.records = slices.Grow(d.records, len(messages))[:len(messages)]
	for i := range messages {
		m, r := &messages[i], &d.records[i]
		setUnwritten(r, m)
		if queuedAt > 0 {
			r.Queued, r.Order.LogOffset = true, queuedAt+int64(i)
		}
		if !s.lends(len(m.Payload)) {
			r.Payload, r.Forward = d.copy(m.Payload), d.copy(m.Forward)
		}
	}
	d.flush(*sink)
	return nil
}
