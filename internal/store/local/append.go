package local

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"math"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Append implements store.Log. It copies m into the pending batch, from which it is both written
// and delivered. A QoS 0 message is written only if it is retained or queued; see qos0.go.
func (s *Store) Append(m *store.Message, done store.Completion, token uint64) {
	if m.Will {
		s.appendWill(m, done, token)
		return
	}
	s.appendMessage(m, done, token)
}

func (s *Store) appendMessage(m *store.Message, done store.Completion, token uint64) {
	var err error
	if m.QoS == 0 {
		err = s.appendQoS0(m)
	} else {
		err = cmp.Or(s.checkSize(m), s.checkImportSize(m))
		if err == nil {
			err = s.write(m, s.classOfMessage(m), done, token)
		}
	}
	if err != nil || m.QoS == 0 {
		completeUnwritten(done, token, err)
	}
}

// AppendBatch implements store.BatchLog. It leaves to Append whatever may be refused, so that each
// such message gets the answer that it would get alone.
func (s *Store) AppendBatch(messages []store.Message, done store.BatchCompletion, token uint64) (n int) {
	size, inView := 0, 0
	isUnwritten := func(m *store.Message) bool { return m.QoS == 0 && !s.opts.Queued.Has(m.Topic) }
	bypassesLog := isUnwritten(&messages[0])
	for ; n < len(messages); n++ {
		m := &messages[n]
		bound := recordSize(m)
		isLarge := bound > min(maxSlabRecord, s.opts.MaxRecord)
		// Each of these has its own rules for disk space, or is written although it has QoS 0.
		isSpecial := m.Will || m.Birth || (m.QoS == 0 && m.Retain) || store.IsReservedTopic(m.Topic)
		if isLarge || isSpecial || isUnwritten(m) != bypassesLog {
			break
		}
		size, inView = size+int(bound), inView+sizeInView(m, int(bound))
	}

	// A batch that exceeds the free space is split. Otherwise the reclaimer would try to make room
	// for all of it at once, and refuse publishes although the first messages fit.
	switch {
	case n < 2:
	case bypassesLog:
		if s.deliverInOrder(messages[:n]) == nil {
			done.AppendedBatch(token, store.Position{Offset: -1}, n)
			return n
		}
	case s.ledger.Usage().Lacks(int64(size + 2*inView)):
	case messages[0].QoS == 0:
		if s.queueBatch(messages[:n], size) {
			done.AppendedBatch(token, store.Position{Offset: -1}, n)
			return n
		}
	default:
		if _, err := s.putBatch(messages[:n], size, inView, done, token); err == nil {
			return n
		}
	}

	s.Append(&messages[0], done, token)
	return 1
}

// putBatch is put for several messages, and returns the first offset. If it fails, it has added
// none of them.
func (s *Store) putBatch(messages []store.Message, size, inView int, done store.BatchCompletion, token uint64) (int64, error) {
	if inView > 0 {
		s.sawRetained.Store(true)
	}
	s.ledger.Expect(int64(size + inView))
	now := s.now()

	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.chargeFor(&messages[0])
	c.isBatch = true
	b, err := s.awaitRoomLocked(space.Ordinary, size, inView, &c)
	if err != nil {
		return 0, err
	}

	first := s.assignOffsetsLocked(b, len(messages))
	for i := range messages {
		f := s.layOutPublished(&messages[i])
		f.h.offset, f.h.time = first+int64(i), now
		rec := b.allocate(int(f.h.size()))
		f.write(rec, &messages[i], s.salt)
		b.add(rec, nil, 0)
		// A QoS 0 message must follow its publisher's last message, and a retained one also the
		// retained messages of its topic.
		if messages[i].QoS > 0 && (messages[i].Retain || i == len(messages)-1) {
			s.noteEndLocked(&messages[i], f.h.offset+1)
		}
	}

	it := &b.items[first-b.first]
	it.done, it.token, it.count = done, token, len(messages)
	s.noteAppendLocked(done, len(messages))
	return first, nil
}

// sizeInView returns how much the view keeps of m, whose record has the given size.
func sizeInView(m *store.Message, size int) int {
	if !m.Retains() {
		return 0
	}
	return size + 2*len(m.Topic) // the topic is also in two keys
}

func (s *Store) checkSize(m *store.Message) error {
	if size := recordSize(m); size > s.opts.MaxRecord {
		return fmt.Errorf("message of %d bytes exceeds the limit of %d: %w", size, s.opts.MaxRecord, store.ErrTooLarge)
	}
	if len(m.Topic) > math.MaxUint16 || len(m.Client) > math.MaxUint16 {
		return fmt.Errorf("topic (%d bytes) or client ID (%d bytes) exceeds the limit of 65535: %w",
			len(m.Topic), len(m.Client), store.ErrTooLarge)
	}
	return nil
}

// recordSize returns an upper bound on the encoded size of m.
func recordSize(m *store.Message) int64 {
	return int64(recordHeader+maxFixed+publisherSize(m.Publisher)) +
		int64(len(m.Topic)) + int64(len(m.Forward)) + int64(len(m.Client)) + int64(len(m.Payload))
}

// write encodes m and adds it to the log.
func (s *Store) write(m *store.Message, class space.Class, done store.Completion, token uint64) error {
	if m.Retain {
		s.sawRetained.Store(true)
	}
	f := s.layOutPublished(m)
	return s.put(&f, m, class, done, token)
}

// put adds a message to the pending batch. It blocks until the batch and the disk have room.
func (s *Store) put(f *messageLayout, m *store.Message, class space.Class, done store.Completion, token uint64) error {
	s.preparePut(f, m)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.putLocked(f, m, class, done, token)
}

// preparePut is the part of put that needs no lock.
func (s *Store) preparePut(f *messageLayout, m *store.Message) {
	n := int(f.h.size())
	f.h.time = s.now()
	s.ledger.Expect(int64(n + sizeInView(m, n)))
}

func (s *Store) putLocked(f *messageLayout, m *store.Message, class space.Class, done store.Completion, token uint64) error {
	n := int(f.h.size())
	var c charge
	// Any other message is imported, or RoomToRetain has already checked its user's share.
	if f.h.kind == kindMessage && !m.Birth {
		c = s.chargeFor(m)
		c.isQueued = f.h.isQueued
	}
	b, err := s.awaitRoomLocked(class, n, sizeInView(m, n), &c)
	if err != nil {
		return err
	}

	f.h.offset = s.assignOffsetsLocked(b, 1)
	rec := b.allocate(n)
	f.write(rec, m, s.salt)
	b.add(rec, done, token)
	if m.QoS > 0 {
		s.noteEndLocked(m, f.h.offset+1)
	}
	s.noteAppendLocked(done, 1)
	return nil
}

// Change implements store.Sessions.
func (s *Store) Change(c *store.Change, done store.Completion, token uint64) {
	s.change(c, s.classOfChange(c), done, token)
	if isUrgent(c.Kind) {
		s.hurry()
	}
}

func (s *Store) change(c *store.Change, class space.Class, done store.Completion, token uint64) {
	if err := view.Validate(c); err != nil {
		// An invalid change must not reach the log, because every later replay would fail on it.
		completeUnwritten(done, token, fmt.Errorf("change of kind %d: %w", c.Kind, err))
		return
	}

	bufp := s.changeBufs.Get().(*[]byte)
	body := view.AppendChange((*bufp)[:0], c)
	// The next checkpoint replaces a deferred one, whose completion would never be called.
	mayDefer := c.Kind == store.Checkpoint && done == nil
	if int64(len(body)) > s.opts.MaxRecord {
		completeUnwritten(done, token, fmt.Errorf("change of %d bytes exceeds the limit of %d: %w",
			len(body), s.opts.MaxRecord, store.ErrTooLarge))
	} else if !mayDefer || !s.deferCheckpoint(body) {
		if err := s.putChargedBody(kindChange, body, class, s.chargeForChange(c), done, token); err != nil {
			completeUnwritten(done, token, err)
		}
	}

	if cap(body) <= slabSize { // the pool must not keep the memory of a rare large change
		*bufp = body
		s.changeBufs.Put(bufp)
	}
}

// putBody adds a record other than a message to the pending batch.
func (s *Store) putBody(kind byte, body []byte, class space.Class, done store.Completion, token uint64) error {
	return s.putChargedBody(kind, body, class, charge{}, done, token)
}

func (s *Store) putChargedBody(kind byte, body []byte, class space.Class, c charge, done store.Completion, token uint64) error {
	h := s.headerFor(kind, body)
	s.ledger.Expect(int64(2 * len(body)))
	s.mu.Lock()
	defer s.mu.Unlock()
	b, err := s.awaitRoomLocked(class, recordHeader+len(body), recordHeader+len(body), &c)
	if err != nil {
		return err
	}
	s.addBodyLocked(b, h, body, done, token)
	s.noteAppendLocked(done, 1)
	return nil
}

func (s *Store) headerFor(kind byte, body []byte) header {
	return header{bodyCRC: crc32.Update(s.salt, castagnoli, body), length: uint32(len(body)), lag: noWatermark, kind: kind, time: s.now()}
}

func (s *Store) addBodyLocked(b *batch, h header, body []byte, done store.Completion, token uint64) {
	h.offset = s.assignOffsetsLocked(b, 1)
	rec := b.allocate(recordHeader + len(body))
	h.put(rec, s.salt)
	copy(rec[recordHeader:], body)
	b.add(rec, done, token)
}

// awaitBatchLocked waits until the pending batch has room for n bytes, and returns that batch. It
// releases mu while it waits.
func (s *Store) awaitBatchLocked(n int) (*batch, error) {
	for {
		if s.refuse != nil {
			return nil, s.refuse
		}
		b := s.pending
		fits := int64(b.size+n) <= s.opts.BatchBytes || len(b.items) == 0
		// A large record that fits into no batch joins any. Only one is in flight, because the
		// stages of the pipeline would otherwise hold five.
		if s.isOversized(n) {
			fits = !s.hasOversized
		}
		if fits && len(b.items) < maxPendingItems {
			return b, nil
		}

		// The caller may be an event loop, whose other connections must not wait too. A full batch
		// gains nothing from the commit delay.
		s.waits.Add(1)
		s.opts.BeforeWait()
		s.hurryLocked()
		s.room.Wait()
	}
}

func (s *Store) isOversized(n int) bool { return int64(n) > max(s.opts.BatchBytes, largeRecord) }

// assignOffsetsLocked allocates offsets for the next n records of b, and returns the first.
func (s *Store) assignOffsetsLocked(b *batch, n int) int64 {
	offset := s.tail.Load()
	s.tail.Store(offset + int64(n))
	if len(b.items) == 0 {
		// Read the clock only once per batch, because that costs more than encoding a record.
		b.first, b.since = offset, time.Now()
	}
	return offset
}

// completeUnwritten completes a write that has failed, or that does not go to the log.
func completeUnwritten(done store.Completion, token uint64, err error) {
	if done != nil {
		done.Appended(token, store.Position{Offset: -1}, err)
	}
}
