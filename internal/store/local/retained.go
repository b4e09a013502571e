package local

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
	"github.com/rocketmqtt/rocketmqtt/internal/store/retaindb"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// retainedKey returns the view key of a topic's retained message.
//
// The view holds a full copy of the last retained record of each topic, so the message outlives its
// segment. A QoS 1 or 2 message is in the log anyway. A QoS 0 message normally is not, so a
// retained one is written as a kindRetained record, independently of its delivery.
// retaindb.FindRetained searches the retained messages.

func retainedKey(name string) []byte { return retaindb.TopicKey(keyRetained, name) }

func retainedCountKey(first string) []byte { return append([]byte{keyRetainedCount}, first...) }

// RoomToRetain implements store.Retained. The limits can be exceeded by the messages that are in
// flight, unless they count against a share.
func (s *Store) RoomToRetain(m *store.Message) error {
	m.Birth = m.Birth && s.admitsBirth(m)
	switch {
	case len(m.Payload) == 0:
		return nil
	// For QoS 1 and 2, a full disk makes the whole publish fail instead. A will or a delayed
	// message is then tried again.
	case m.QoS == 0 && !m.Will && !m.Birth:
		if err := s.awaitRoomToRetain(m); err != nil {
			return err
		}
	}
	if !s.users.enter() {
		return store.ErrClosed
	}
	defer s.users.leave()
	s.paceLargeRetained(m)
	it := quotaItem(m)
	if s.view.quota.TryAdmit(it) {
		return nil
	}
	s.opts.BeforeWait()
	err := s.view.quota.Admit(it)
	if err != nil && !errors.Is(err, store.ErrQuota) {
		return s.fail("read retained messages", err)
	}
	return err
}

// hasRetained reports whether a topic has a retained message. It may wait for a sync.
func (s *Store) hasRetained(name string) (exists bool, err error) {
	find := func() error {
		value, err := kv.Get(s.view.db, retainedKey(name))
		exists = value != nil
		return err
	}
	if err := s.withView(find); err != nil || exists {
		return exists, err
	}
	if err := s.awaitAppended(); err != nil { // it may still be on its way to the view
		return false, err
	}
	err = s.withView(find)
	return exists, err
}

// hasNothingToClear reports whether a QoS 0 message with NotRetained needs no record. It finds out
// only if the disk is short of space, where a stream of such records would use up the reserve.
func (s *Store) hasNothingToClear(m *store.Message) bool {
	if !m.NotRetained || !s.ledger.Usage().Lacks(0) {
		return false
	}
	s.opts.BeforeWait()
	exists, err := s.hasRetained(m.Topic)
	return err == nil && !exists
}

// largeRetained is the size from which a retained message is many times a normal block of the view.
const largeRetained = 64 << 10

// paceLargeRetained lets the view's compactions catch up while memory is short. A few large
// messages fill a table, and compactions and readers hold a block of every table that is waiting.
func (s *Store) paceLargeRetained(m *store.Message) {
	if len(m.Payload) >= largeRetained && s.opts.Pressure.Level() >= memory.Slow {
		s.opts.BeforeWait()
		s.compactions.AwaitIdle(time.Second)
	}
}

func quotaItem(m *store.Message) retaindb.Item {
	// Most messages get their Client only after the check.
	size := recordSize(m) - int64(len(m.Client))
	return retaindb.Item{Topic: m.Topic, User: m.Publisher.Holder(), Size: size, Status: retaindb.StatusOf(m)}
}

// describeRetained implements retaindb.Quota.Describe.
func (s *Store) describeRetained(_ pebble.Reader, value []byte) (retaindb.Item, error) {
	_, p, err := parseStored(value, s.salt)
	it := quotaItem(&store.Message{Topic: p.rec.Topic, Payload: p.rec.Payload, Forward: p.rec.Forward, Publisher: p.rec.Publisher})
	it.Size += storedSize(value) - int64(len(value)) // what a stub lacks
	return it, err
}

// MayHaveRetained implements store.Retained. Once a retained message has been published, it stays
// true for the rest of the run.
func (s *Store) MayHaveRetained() bool { return s.sawRetained.Load() || s.view.retained.Load() > 0 }

// hasExpired reports whether the retained message rec, whose header is h, has expired by the given
// time.
func (s *Store) hasExpired(h *header, rec *store.Record, now int64) bool {
	return retaindb.HasExpired(rec, h.time, now, s.opts.RetainFor.Milliseconds())
}

// FindRetained implements store.Retained.
func (s *Store) FindRetained(filter, after string, at []store.Position, maxBytes int) ([]store.Record, string, error) {
	for _, p := range at {
		if err := s.awaitVisible(p.Offset); err != nil {
			return nil, after, err
		}
	}
	if !s.users.enter() {
		return nil, after, store.ErrClosed
	}
	defer s.users.leave()

	for {
		recs, next, stub, err := s.findRetainedPage(filter, after, maxBytes)
		if err == nil && stub != nil {
			recs[0], err = s.view.loadRecord(keyFragment, stub)
		}
		switch {
		case errors.Is(err, errRemoved): // the topic may have a newer message
			continue
		case err != nil:
			return nil, after, err
		}
		for i := range recs {
			if r := &recs[i]; r.QoS == 0 { // such messages are delivered without an offset
				r.Offset, r.Queued, r.HasEarlyCopy = -1, false, false
			}
		}
		return recs, next, nil
	}
}

// findRetainedPage reads a page from the view. A stub is the only record of its page, and its
// header is then returned too.
func (s *Store) findRetainedPage(filter, after string, maxBytes int) (recs []store.Record, next string, stub *header, err error) {
	now, isEmpty := s.now(), true
	decode := func(value []byte, rec *store.Record) (bool, error) {
		h, p, err := parseStored(value, s.salt)
		if err != nil || s.hasExpired(&h, &p.rec, now) {
			return false, err
		}
		switch isStub := h.isStub(value[recordHeader:]); {
		case stub != nil || (isStub && !isEmpty):
			return false, kv.Stop
		case isStub:
			stub = new(h)
		case !h.bodyOK(value[recordHeader:], s.salt):
			return false, errStored
		}
		*rec, isEmpty = p.rec, false
		return true, nil
	}
	recs, next, err = retaindb.FindRetained(s.view.db, keyRetained, filter, after, maxBytes, decode)
	return recs, next, stub, err
}

// AddPublishers implements store.Retained. The records have their publishers already.
func (s *Store) AddPublishers([]store.Record) error { return nil }

var errStored = fmt.Errorf("checksum mismatch in a message in the view: %w", store.ErrCorrupt)

// parseStored decodes a record that is stored in the view, without verifying the checksum of its
// body. The result aliases value. For a stub, it has no properties or payload.
func parseStored(value []byte, salt uint32) (h header, p messageParts, err error) {
	h, ok := parseHeader(value, salt)
	if !ok {
		return h, p, errStored
	}
	p, err = parseMessage(&h, value[recordHeader:])
	return h, p, err
}

// getRetained returns the retained message with the given offset, and whether it exists.
func (s *Store) getRetained(offset int64) (rec store.Record, found bool, err error) {
	name, done, err := s.view.db.Get(view.NumberKey(keyRetainedAt, offset, ""))
	if errors.Is(err, pebble.ErrNotFound) {
		return rec, false, nil
	}
	if err != nil {
		return rec, false, err
	}
	key := retainedKey(string(name))
	done.Close() //nolint:errcheck // cannot fail
	value, err := kv.Get(s.view.db, key)
	if err != nil {
		return rec, false, err
	}
	rec, found, err = s.recordIn(keyFragment, value)
	return rec, found && rec.Offset == offset, err
}

// sweepLimit is the maximum number of retained messages that one sweep examines.
const sweepLimit = 1000

// sweepRetained deletes expired retained messages. It examines at most sweepLimit messages,
// starting at the given key, and returns the key for the next call, or "" to start over.
func (s *Store) sweepRetained(from string) (next string) {
	if s.opts.LeaveRetained || s.view.retained.Load() == 0 || s.failure.get() != nil {
		return ""
	}
	expired, next, err := s.expiredRetained(from)
	if err != nil {
		s.log.Error("failed to scan for expired retained messages", "err", err)
		return ""
	}
	for _, rec := range expired {
		body := view.AppendString(binary.AppendVarint(nil, rec.Offset), rec.Topic)
		if err := s.putBody(kindRetainedExpired, body, space.Concluding, nil, 0); err != nil {
			return ""
		}
	}
	return next
}

// expiredRetained returns records that have only an offset and a topic.
func (s *Store) expiredRetained(from string) (expired []store.Record, next string, err error) {
	if !s.users.enter() {
		return nil, "", store.ErrClosed
	}
	defer s.users.leave()
	it, err := s.view.db.NewIter(&pebble.IterOptions{LowerBound: append([]byte{keyRetained}, from...), UpperBound: []byte{keyRetained + 1}})
	if err != nil {
		return nil, "", err
	}
	now, n := s.now(), 0
	err = kv.Scan(it, func(key, value []byte) error {
		n++
		if n > sweepLimit {
			next = string(key[1:])
			return kv.Stop
		}
		h, p, err := parseStored(value, s.salt)
		if err != nil || !s.hasExpired(&h, &p.rec, now) {
			return err
		}
		if !h.storedBodyOK(value[recordHeader:], s.salt) {
			return errStored
		}
		expired = append(expired, store.Record{Position: p.rec.Position, Topic: strings.Clone(p.rec.Topic)})
		return nil
	})
	return expired, next, err
}

// notifier wakes all goroutines that are waiting for an offset to advance.
type notifier struct {
	mu   sync.Mutex
	more chan struct{} // closed to wake the waiters, or nil if there are none; guarded by mu
}

func (w *notifier) next() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.more == nil {
		w.more = make(chan struct{})
	}
	return w.more
}

func (w *notifier) wakeWaiters() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.more != nil {
		close(w.more)
		w.more = nil
	}
}

// awaitVisible waits until every record below offset is visible.
func (s *Store) awaitVisible(offset int64) error { return s.awaitOffset(&s.next, &s.onVisible, offset) }

// awaitAppended waits until every record that has been appended so far is visible.
func (s *Store) awaitAppended() error { return s.awaitVisible(s.tail.Load()) }

// awaitOffset waits until progress has reached offset. advanced is notified whenever it grows.
func (s *Store) awaitOffset(progress *atomic.Int64, advanced *notifier, offset int64) error {
	for {
		more := advanced.next()
		if progress.Load() >= offset {
			return nil
		}
		s.hurry()
		select {
		case <-more:
		case <-s.failure.done:
			return s.failure.get()
		case <-s.stop:
			return store.ErrClosed
		}
	}
}
