package rocketmq

import (
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Start sets the store's callbacks; see store.Store. Only a retirement uses e.Readers, because
// brokers delete messages by age regardless of who still needs them.
func (s *Store) Start(e store.Events) {
	s.Keeper.Start(e)
	s.retirer.SetEvents(e)
	s.SetRetainedLate(e.RetainedLate)
	if e.Records != nil {
		s.source.SetSink(e.Records)
		s.announceQueuing()
	}
}

// Next returns the offset just after the last message of q that was passed to the sink; see
// store.Store.
func (s *Store) Next(q store.Queue) int64 { return s.source.Next(q) }

// Queues returns the queues that may contain messages matching filter; see store.Store.
func (s *Store) Queues(filter string) []store.Queue { return s.source.Queues(filter) }

// Spread returns the queues that have to be read together with q; see store.Store.
func (s *Store) Spread(q store.Queue) []store.Queue { return s.source.Spread(q) }

// At returns the offset of the first message in q that was stored at or after the given time; see
// store.Store.
func (s *Store) At(q store.Queue, ms int64) (int64, error) {
	at, err := s.source.At(q, ms)
	if s.cluster.IsGone(q, err) {
		return s.Next(q), nil
	}
	return at, err
}

// Watch starts tailing the topics that may contain messages matching filter; see store.Store.
func (s *Store) Watch(filter string) ([]store.Position, error) {
	v, err := s.source.Watch(filter)
	if err == nil && filter != store.P2P {
		s.NoteWatched(v)
	}
	return v, err
}

// Unwatch undoes one call to Watch.
func (s *Store) Unwatch(filter string) { s.source.Unwatch(filter) }

// Read returns the records that match the query q, starting at the given position; see store.Store.
func (s *Store) Read(from store.Position, q *store.Query, maxBytes int) (recs []store.Record, next, missed int64, err error) {
	retired := s.cluster.RetiredBrokerOf(from.Queue)
	if retired != nil && retired.HasLeft() { // It held no pending message, so nothing is missed.
		return nil, max(from.Offset, s.Next(from.Queue)), 0, nil
	}
	recs, next, missed, err = s.source.Read(from, q, maxBytes)
	if !s.cluster.IsGone(from.Queue, err) {
		return recs, next, missed, err
	}
	next = max(from.Offset, s.Next(from.Queue))
	if known := s.logs.KnownLog(from.Queue); known != nil && retired == nil {
		missed = known.Offsets.Broker(next) - known.Offsets.Broker(from.Offset)
	}
	return nil, next, missed, nil
}

var _ store.Prefetcher = (*Store)(nil)

// Prefetch starts to read the record at the given position; see store.Prefetcher.
func (s *Store) Prefetch(at store.Position) { s.source.Prefetch(at) }

// Get returns the record at the given position; see store.Store. A retained message remains
// available after the brokers have deleted it.
func (s *Store) Get(at store.Position) (rec store.Record, err error) {
	rec, err = s.source.Get(at)
	if err != nil {
		if kept, found := s.GetRetained(at); found {
			return kept, nil
		}
	}
	if s.cluster.IsGone(at.Queue, err) {
		err = fmt.Errorf("%w: queue %x no longer exists", store.ErrExpired, uint64(at.Queue))
	}
	return rec, err
}

// CheckIntact returns an error if the record at the given position was lost in a truncation.
func (s *Store) CheckIntact(at store.Position) error { return s.source.CheckIntact(at) }
