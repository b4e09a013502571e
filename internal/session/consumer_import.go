package session

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// ErrBacklogPending means that a consumer cannot take an imported backlog yet.
var ErrBacklogPending = errors.New("it has to deliver its current backlog first; then repeat the import")

// AddImported adds an imported backlog to the stored session of a consumer, which keeps its own
// pending messages. The caller must hold the client ID; see Manager.Reserve.
func AddImported(ctx context.Context, st store.Store, now func() time.Time, before *store.Session, b store.Imported) error {
	e := &env{opts: Options{Store: st, Now: now}}
	return e.editDetached(before, func(s *store.Session) ([]store.Change, error) {
		changes := s.RolledBackMarks()
		if earlier, ok := s.Imported(); ok {
			isOpen := func(in store.Inflight) bool {
				return !in.Released && in.At.Queue == earlier.Queue && in.At.Offset < earlier.To
			}
			if earlier.From < earlier.To || slices.ContainsFunc(s.Inflight, isOpen) {
				return nil, ErrBacklogPending
			}
			changes = append(changes, unsubscribing(s.Client, earlier.Topic))
		}
		next, err := findNextUnsent(ctx, st, s, b)
		if err != nil {
			return nil, err
		}
		// The consumer may have read past the carriers, and must not get those messages again.
		for sub := range s.Filters() {
			if !next.Below(sub.Start) {
				sub.Start = cursor.Replace(sub.Start, next)
				changes = append(changes, subscribing(s.Client, *sub))
			}
		}
		b.From = min(b.From, next.Offset)
		from := store.Position{Queue: b.Queue, Offset: b.From}
		s.Cursor = cursor.Replace(s.Cursor, from)
		progress := store.Change{Kind: store.Progress, Client: s.Client, Cursor: s.Cursor, Inflight: e.restoringDetach(s).Inflight}
		changes = append(changes, voidSent2From(s, []store.Position{from})...)
		return append(changes, progress, subscribing(s.Client, b.Subscription())), nil
	})
}

// findNextUnsent returns the position from which s needs its own messages in the queue of b.
func findNextUnsent(ctx context.Context, st store.Store, s *store.Session, b store.Imported) (store.Position, error) {
	end := store.Position{Queue: b.Queue, Offset: b.To}
	missed, err := newMissed(st, newStored(st, s, nil))
	if err != nil {
		return end, err
	}
	defer missed.Close()
	own := missed.cursors.Find(b.Queue)
	if own == nil {
		return end, nil
	}
	next, err := cursor.Locate(st, *own)
	if err != nil || !st.Clustered() {
		return next, err
	}

	// A node of version 0.4 may get the session, and would skip its messages between the carriers.
	// The watch lets this node read up to b.To even if the session's filters are in other queues.
	if err := missed.watch(b.Topic); err != nil {
		return end, err
	}
	scan := store.Scan{Log: st, Query: missed.Query(), From: next, To: b.To, StallTimeout: store.LongStallTimeout}
	for rec, err := range scan.Records(ctx) {
		if err != nil {
			return end, err
		}
		if _, _, unsent := missed.Unsent(rec); unsent {
			return end, ErrBacklogPending
		}
	}
	return next, nil
}
