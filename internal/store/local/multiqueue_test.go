//go:build slow || long || race

package local_test

import (
	"errors"
	"hash/fnv"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
)

// multiQueueStore uses all the freedom that the store contract allows, to show that the conformance
// suite requires no more than the contract:
//
//   - Messages are distributed by topic over three logs, which other writers share.
//   - QoS 0 messages go through the logs.
//   - The sink receives only watched messages.
//   - Sessions are stored separately, so a message that is tied to a session becomes durable in
//     several steps.
type multiQueueStore struct {
	storetest.Store // the session log
	logs            []store.Store

	mu      sync.Mutex
	watched map[string]int // reference count per filter; guarded by mu
}

// queueOf returns the queue of log i. multiQueueStore.at is its inverse.
func queueOf(i int) store.Queue { return store.Queue(i+1) << 62 }

func (s *multiQueueStore) at(q store.Queue) (log store.Store, i int, err error) {
	i = int(q>>62) - 1
	if i < 0 || q != queueOf(i) {
		return nil, 0, errors.New("there is no such queue")
	}
	return s.logs[i], i, nil
}

// Append writes m with a QoS of at least 1, because the embedded log does not store QoS 0 messages.
// It saves the original QoS in an extra byte at the end of Message.Forward.
func (s *multiQueueStore) Append(m *store.Message, done store.Completion, token uint64) {
	sum := fnv.New32a()
	sum.Write([]byte(m.Topic))
	i := int(sum.Sum32() % uint32(len(s.logs)))
	inner := *m
	inner.QoS, inner.Client, inner.Will = max(m.QoS, 1), "", false
	inner.Forward = append(slices.Clone(m.Forward), m.QoS)
	var completion store.Completion
	if done != nil {
		qos := m.QoS
		completion = store.CompletionFunc(func(at store.Position, err error) {
			at.Queue = queueOf(i)
			if qos == 0 {
				at = store.Position{Offset: -1}
			}
			done.Appended(token, at, err)
		})
	}
	if m.Client == "" {
		s.logs[i].Append(&inner, completion, token)
		return
	}
	put := s.appendQoS2
	if m.Will {
		put = s.appendWill
	}
	a, err := put(m, s.logs[i], &inner)
	if completion != nil {
		completion.Appended(token, a, err)
	}
}

// appendQoS2 appends inner, the stored form of m, to log. It records the packet ID in the session
// with a Receive change before the append and a Fulfilled change after it.
func (s *multiQueueStore) appendQoS2(m *store.Message, log store.Store, inner *store.Message) (store.Position, error) {
	before := store.Change{Kind: store.Receive, Client: m.Client, Intent: store.Intent{PacketID: m.PacketID}}
	after := store.Change{Kind: store.Fulfilled, Client: m.Client, PacketID: m.PacketID}
	w := store.NewWaiter()
	s.Change(&before, w, 0)
	if a := <-w; a.Err != nil {
		return a.At, a.Err
	}
	log.Append(inner, w, 0)
	a := <-w
	if a.Err != nil {
		return a.At, a.Err
	}
	s.Change(&after, w, 0)
	return a.At, w.Wait()
}

// appendWill appends inner, the stored form of the will m, to log and then removes the will. It
// does nothing if the will no longer exists.
func (s *multiQueueStore) appendWill(m *store.Message, log store.Store, inner *store.Message) (at store.Position, err error) {
	if exists, err := s.hasWill(m); err != nil || !exists {
		return at, err
	}
	w := store.NewWaiter()
	if !m.Withdrawn {
		log.Append(inner, w, 0)
		a := <-w
		at, err = a.At, a.Err
		if err != nil {
			return at, err
		}
	}
	withdrawal := *m
	withdrawal.Withdrawn = true
	s.Store.Append(&withdrawal, w, 0)
	return at, w.Wait()
}

func (s *multiQueueStore) hasWill(m *store.Message) (bool, error) {
	session, err := s.Store.Load(m.Client)
	if err != nil || (session != nil && session.Will != nil && session.Will.ID == m.WillID) {
		return err == nil, err
	}
	list, _, err := s.PendingWills(time.Time{}, "", 100)
	return slices.ContainsFunc(list, func(w store.PendingWill) bool { return w.Client == m.Client && w.Will.ID == m.WillID }), err
}

// outer converts records of log i back to the form in which they were published.
func outer(i int, recs []store.Record) []store.Record {
	recs = slices.Clone(recs)
	for k := range recs {
		r := &recs[k]
		r.Queue = queueOf(i)
		last := len(r.Forward) - 1
		r.QoS, r.Forward = r.Forward[last], r.Forward[:last:last]
	}
	return recs
}

func (s *multiQueueStore) Start(e store.Events) {
	for i, log := range s.logs {
		log.Start(store.Events{Records: func(batch []store.Record) {
			recs := slices.DeleteFunc(outer(i, batch), func(r store.Record) bool { return !s.wants(r.Topic) })
			if len(recs) > 0 {
				e.Records(recs)
			}
		}})
	}
}

func (s *multiQueueStore) AfterDelivery(filters []string, done func(error)) {
	var err error
	result := make(chan error, 1)
	for _, log := range s.logs {
		log.AfterDelivery(filters, func(err error) { result <- err })
		err = errors.Join(err, <-result)
	}
	done(err)
}

func (s *multiQueueStore) wants(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for filter := range s.watched {
		if topic.Match(filter, name) {
			return true
		}
	}
	return false
}

func (s *multiQueueStore) Watch(filter string) ([]store.Position, error) {
	s.mu.Lock()
	s.watched[filter]++
	s.mu.Unlock()
	var all []store.Position
	for i, log := range s.logs {
		at, err := log.Watch(filter)
		if err != nil {
			return nil, err
		}
		all = append(all, store.Position{Queue: queueOf(i), Offset: at[0].Offset})
	}
	return all, nil
}

func (s *multiQueueStore) Unwatch(filter string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watched[filter]--
	if s.watched[filter] == 0 {
		delete(s.watched, filter)
	}
}

func (s *multiQueueStore) Queues(string) []store.Queue {
	return []store.Queue{queueOf(2), queueOf(0), queueOf(1)}
}

func (s *multiQueueStore) Next(q store.Queue) int64 {
	log, _, err := s.at(q)
	if err != nil {
		return 0
	}
	return log.Next(0)
}

func (s *multiQueueStore) At(q store.Queue, _ int64) (int64, error) {
	_, _, err := s.at(q)
	return 0, err // this store's clock differs from the clocks of its logs
}

func (s *multiQueueStore) Read(from store.Position, q *store.Query, maxBytes int) ([]store.Record, int64, int64, error) {
	log, i, err := s.at(from.Queue)
	if err != nil {
		return nil, from.Offset, 0, err
	}
	recs, next, missed, err := log.Read(store.Position{Offset: from.Offset}, q, maxBytes)
	return outer(i, recs), next, missed, err
}

func (s *multiQueueStore) Get(p store.Position) (store.Record, error) {
	log, i, err := s.at(p.Queue)
	if err != nil {
		return store.Record{}, err
	}
	rec, err := log.Get(store.Position{Offset: p.Offset})
	if err != nil {
		return rec, err
	}
	return outer(i, []store.Record{rec})[0], nil
}

// Load sets SentUpTo from the message logs, which the session log knows nothing about.
func (s *multiQueueStore) Load(client string) (*store.Session, error) {
	session, err := s.Store.Load(client)
	if session != nil && session.Connected {
		session.SentUpTo, _ = s.Watch("load")
		s.Unwatch("load")
	}
	return session, err
}

func (s *multiQueueStore) FindRetained(string, string, []store.Position, int) ([]store.Record, string, error) {
	return nil, "", errors.New("this store has no retained messages")
}

func (s *multiQueueStore) Close() error {
	errs := []error{s.Store.Close()}
	for _, log := range s.logs {
		errs = append(errs, log.Close())
	}
	return errors.Join(errs...)
}

// The conformance suite accepts a store with several queues that it shares with other writers, as
// on a RocketMQ cluster.
func TestConformanceOfManyQueues(t *testing.T) {
	const noRetained = "multiQueueStore does not merge the retained messages of its logs."
	leftOut := map[string]string{
		"the last retained message of a topic wins":                noRetained,
		"retained messages are found by every matching filter":     noRetained,
		"retained messages keep their publishers":                  noRetained,
		"a retained QoS 0 message is visible to later subscribers": noRetained,
		"messages from before a crash count as possibly sent":      "Its session log does not know the ends of its queues.",
	}
	maps.Copy(leftOut, leftOutStandalone())

	storetest.Run(t, storetest.Options{LeftOut: leftOut}, func(t *testing.T, clock *storetest.Clock) storetest.Backend {
		return multiQueueBackend(backend(t, clock, local.Options{}), []storetest.Backend{
			backend(t, clock, local.Options{}), backend(t, clock, local.Options{SegmentSize: 8 << 10}),
			backend(t, clock, local.Options{RecentBytes: -1}),
		})
	})
}

// multiQueueBackend returns a backend for a multiQueueStore on the given backends. Other writers
// also append to its logs.
func multiQueueBackend(sessionLog storetest.Backend, places []storetest.Backend) storetest.Backend {
	open := func() (storetest.Store, error) {
		sessions, err := sessionLog.Open()
		s := &multiQueueStore{Store: sessions, watched: map[string]int{}}
		for i := 0; i < len(places) && err == nil; i++ {
			var log store.Store
			log, err = places[i].Open()
			if err == nil {
				err = errors.Join(appendUnrelated(log), appendUnrelated(log))
				s.logs = append(s.logs, log)
			}
		}
		return s, err
	}
	return storetest.Backend{
		Open: open,
		Crash: func() {
			sessionLog.Crash()
			for i := range places {
				places[i].Crash()
			}
		},
		TooLarge: sessionLog.TooLarge,
		Prefix:   "case", ManyQueues: true, QoS0ViaLog: true, NoRetained: true,
		Now: func() time.Time { return time.UnixMilli(1 << 41) }, // deliberately not the test clock
	}
}

// appendUnrelated appends messages that do not belong to the test case.
func appendUnrelated(log store.Store) error {
	w := store.NewWaiter()
	for _, name := range []string{"a/b", "cases/t", "t"} {
		log.Append(&store.Message{Topic: name, QoS: 1, Payload: []byte("from another writer"), Forward: []byte{1}}, w, 0)
		if a := <-w; a.Err != nil {
			return a.Err
		}
	}
	return nil
}
