package session

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file changes the stored session of a consumer for an operator. None of the changes removes a
// filter, so the consumer misses no new message while it is detached.

// consumers tracks the consumers that this node runs or stands by for.
type consumers struct {
	mu    sync.Mutex     // a leaf lock
	ids   map[string]int // above 1 while a consumer is being replaced
	count atomic.Int64   // len(ids)
	large largePayloads
	// scans has an element for each page that a limitedReader is reading
	scans chan struct{}
}

// Declare gives a consumer a share of memory, and protects its session from being deleted or
// expired, until withdraw is called.
func (m *Manager) Declare(name string) (withdraw func()) {
	m.consumers.add(store.ConsumerPrefix+name, 1)
	return func() { m.consumers.add(store.ConsumerPrefix+name, -1) }
}

func (cs *consumers) add(id string, n int) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.ids == nil {
		cs.ids = map[string]int{}
	}
	cs.ids[id] += n
	if cs.ids[id] == 0 {
		delete(cs.ids, id)
	}
	cs.count.Store(int64(len(cs.ids)))
}

func (cs *consumers) has(id string) bool {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return cs.ids[id] > 0
}

// editDetached takes over a stored session, stores the changes that edit returns, and leaves the
// session with the progress and expiry that edit has set. The caller must hold the client ID.
func (e *env) editDetached(before *store.Session, edit func(*store.Session) ([]store.Change, error)) error {
	connect := store.Change{Kind: store.Connect, Client: before.Client, Principal: before.Principal, Expiry: before.Expiry}
	s, err := e.opts.Store.Connect(&connect)
	if err != nil {
		return err
	}
	if s == nil { // the session has just ended, and Connect has started an empty one
		return cmp.Or(e.change(&store.Change{Kind: store.Remove, Client: before.Client}), ErrNoRecipient)
	}
	s.ExpiresAt = before.ExpiresAt
	edited := *s
	changes, err := edit(&edited)
	err = cmp.Or(err, e.changeAll(changes))
	if err == nil {
		s = &edited
	}
	return cmp.Or(err, e.change(e.restoringDetach(s)))
}

// discardBacklog moves a consumer to the end of the log.
func (m *Manager) discardBacklog(before *store.Session) error {
	return m.editDetached(before, func(s *store.Session) ([]store.Change, error) {
		changes := s.StaleMarks()
		for sub := range s.Filters() {
			since := m.now() // applies to a queue that is unavailable
			ends, err := m.opts.Store.Watch(sub.Filter)
			if err != nil {
				return nil, err
			}
			m.opts.Store.Unwatch(sub.Filter)
			sub.Start, sub.Since, sub.Replay = ends, since, false
			changes = append(changes, subscribing(s.Client, *sub))
		}
		if imported, ok := s.Imported(); ok {
			changes = append(changes, unsubscribing(s.Client, imported.Topic))
		}
		// The remote broker keeps its side of the unfinished QoS 2 exchanges, and would mistake new
		// messages with their IDs for duplicates. They therefore stay, but without their messages.
		for _, in := range s.Inflight {
			if in.QoS == 2 { // a retained delivery leaves Session.Sent2 as it is
				emptied := store.Inflight{PacketID: in.PacketID, QoS: 2, Released: true, Retained: true, At: noPosition}
				changes = append(changes, store.Change{Kind: store.Send2, Client: s.Client, Inflight: []store.Inflight{emptied}})
			}
		}
		s.Cursor, s.Inflight, s.SentUpTo = nil, nil, nil
		return changes, nil
	})
}

// ExpireConsumer makes the session of a bridge or webhook that no node runs expire after the given
// time; see store.Session.RemovedAt. It reports whether it changed the session. Attach undoes it.
func (m *Manager) ExpireConsumer(ctx context.Context, name string, after time.Duration) (changed bool, err error) {
	id := store.ConsumerPrefix + name
	if m.consumers.has(id) {
		return false, nil
	}
	own, _, err := m.evict(ctx, id) // waits until the end of its last connection is stored
	if err != nil {
		return false, err
	}
	defer m.forget(own)
	old, err := m.opts.Store.Load(id)
	if err != nil || old == nil || old.ConnectedElsewhere || old.Expiry != neverExpires {
		return false, err
	}
	err = m.editDetached(old, func(s *store.Session) ([]store.Change, error) {
		s.Expiry, s.ExpiresAt = uint32(after/time.Second), 0
		return s.RolledBackMarks(), nil // the store may delete its messages, and it may be renamed
	})
	return err == nil, err
}
