package session

import (
	"os"
	"slices"
	"sync"
	"testing"
	"unsafe"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// queues is the number of queues in the tests' stores. Set TEST_SESSION_QUEUES=1 to use the
// embedded store's single queue.
var queues = func() store.Queue {
	if os.Getenv("TEST_SESSION_QUEUES") == "1" {
		return 1
	}
	return severalQueues
}()

const severalQueues = 3

// useSeveralQueues overrides TEST_SESSION_QUEUES for a test that is about the interplay of
// queues. The test must not be parallel.
func useSeveralQueues(t *testing.T) {
	configured := queues
	queues = severalQueues
	t.Cleanup(func() { queues = configured })
}

// useOneQueue is like useSeveralQueues, for a test in which all topics have to share a cursor.
func useOneQueue(t *testing.T) {
	configured := queues
	queues = 1
	t.Cleanup(func() { queues = configured })
}

// manyQueues makes the embedded store look like a store with several queues. As on RocketMQ, a
// topic's hash selects its queue, and the queues are delivered concurrently. Offsets come from the
// single underlying log, so they have gaps.
type manyQueues struct{ store.Store }

func newManyQueues(s store.Store) store.Store {
	if queues == 1 {
		return s
	}
	return &manyQueues{s}
}

func (m *manyQueues) queue(topic string) store.Queue { return queueOf(topic) }

// queueOf returns the queue that stores a topic's messages.
func queueOf(topic string) store.Queue {
	return store.Queue(xxhash.Sum64String(topic)) % queues
}

// Append implements store.Store.
func (m *manyQueues) Append(msg *store.Message, done store.Completion, token uint64) {
	if done != nil {
		outer, queue := done, m.queue(msg.Topic)
		done = store.CompletionFunc(func(at store.Position, err error) {
			at.Queue = queue
			outer.Appended(token, at, err)
		})
	}
	m.Store.Append(msg, done, token)
}

func (m *manyQueues) all() []store.Queue {
	var all []store.Queue
	for q := range queues {
		all = append(all, q)
	}
	return all
}

// Start implements store.Store.
func (m *manyQueues) Start(e store.Events) {
	sink := e.Records
	e.Records = func(batch []store.Record) {
		var lent loans
		defer lent.overwrite()
		var parts [3][]store.Record
		for _, r := range batch {
			r.Queue = m.queue(r.Topic)
			parts[r.Queue] = append(parts[r.Queue], lent.lend(r))
		}
		var side sync.WaitGroup
		for _, part := range parts {
			if len(part) > 0 {
				side.Go(func() { sink(part) })
			}
		}
		side.Wait()
	}
	m.Store.Start(e)
}

// Next implements store.Store.
func (m *manyQueues) Next(store.Queue) int64 { return m.Store.Next(0) }

// Queues implements store.Store.
func (m *manyQueues) Queues(string) []store.Queue { return m.all() }

// Watch implements store.Store.
func (m *manyQueues) Watch(filter string) ([]store.Position, error) {
	v, err := m.Store.Watch(filter)
	if err != nil {
		return nil, err
	}
	return m.everywhere(v), nil
}

// everywhere repeats the offsets in v for every queue.
func (m *manyQueues) everywhere(v []store.Position) []store.Position {
	var out []store.Position
	for _, q := range m.all() {
		for _, p := range v {
			out = append(out, store.Position{Queue: q, Offset: p.Offset})
		}
	}
	return out
}

// Read implements store.Store.
func (m *manyQueues) Read(from store.Position, q *store.Query, limit int) ([]store.Record, int64, int64, error) {
	mine := func(topic string) bool { return m.queue(topic) == from.Queue && q.Match(topic) }
	recs, next, missed, err := m.Store.Read(store.Position{Offset: from.Offset}, &store.Query{Filters: q.Filters, Match: mine}, limit)
	recs = slices.Clone(recs)
	for i := range recs {
		recs[i].Queue = from.Queue
	}
	return recs, next, missed, err
}

// Get implements store.Store.
func (m *manyQueues) Get(at store.Position) (store.Record, error) {
	rec, err := m.Store.Get(store.Position{Offset: at.Offset})
	rec.Queue = at.Queue
	return rec, err
}

// FindRetained implements store.Store.
func (m *manyQueues) FindRetained(filter, after string, at []store.Position, limit int) ([]store.Record, string, error) {
	var in []store.Position
	for _, p := range at {
		in = []store.Position{{Offset: max(p.Offset, slices.MaxFunc(append(in, store.Position{}), byOffset).Offset)}}
	}
	recs, next, err := m.Store.FindRetained(filter, after, in, limit)
	recs = slices.Clone(recs)
	for i := range recs {
		recs[i].Queue = m.queue(recs[i].Topic)
	}
	return recs, next, err
}

func byOffset(a, b store.Position) int { return int(a.Offset - b.Offset) }

// Load implements store.Store.
func (m *manyQueues) Load(client string) (*store.Session, error) {
	s, err := m.Store.Load(client)
	return m.translate(s), err
}

// Connect implements store.Store.
func (m *manyQueues) Connect(c *store.Change) (*store.Session, error) {
	old, err := m.Store.Connect(c)
	return m.translate(old), err
}

// translate extends SentUpTo to all queues. The embedded store sets it for only one queue after a
// crash.
func (m *manyQueues) translate(s *store.Session) *store.Session {
	if s != nil && s.Connected {
		s.SentUpTo = m.everywhere(s.SentUpTo)
	}
	return s
}

// loans is memory that was lent to the sink. The store overwrites it sooner or later, and doing so
// at once exposes a session that keeps it.
type loans [][]byte

func (l *loans) lend(r store.Record) store.Record {
	if r.QoS == 2 || len(r.Payload) > store.MaxLentPayload {
		return r
	}
	for _, b := range []*[]byte{&r.Payload, &r.Forward} {
		*b = slices.Clone(*b)
		*l = append(*l, *b)
	}
	for _, s := range []*string{&r.Topic, &r.Publisher.Client, &r.Publisher.User} {
		b := []byte(*s)
		*s, *l = unsafe.String(unsafe.SliceData(b), len(b)), append(*l, b)
	}
	return r
}

func (l *loans) overwrite() {
	for _, b := range *l {
		clear(b)
	}
}
