package session

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// sharedStore is a store that simulates a second node, which takes over clients on request.
type sharedStore struct {
	store.Store

	mu           sync.Mutex
	ownerChanged func(client string)
	elsewhere    map[string]bool // the clients that the other node owns
	announced    []string
	gone         []string
	ends         []store.Change // the Detach and Remove changes for those clients

	// called by Change; returns true to intercept the change and answer it later
	hold func(c *store.Change, answer func(err error)) bool

	load    func(*store.Session) *store.Session // replaces the result of Load
	connect func(*store.Change) error           // called before Connect
	// called when Connect has succeeded, before it returns
	between func()
	watch   func() error // called by Watch
}

// shareStore returns a broker that uses a sharedStore. The test fails if the broker logs an error.
func shareStore(t testing.TB, change ...func(*broker)) (*sharedStore, *broker) {
	s := &sharedStore{elsewhere: map[string]bool{}}
	b := newBroker(t, append(change, func(b *broker) {
		b.log = slog.New(noErrors{slog.DiscardHandler, t})
		b.wrap = func(under store.Store) store.Store {
			s.Store = under
			return s
		}
	})...)
	return s, b
}

// noErrors is a log handler that fails the test on every error.
type noErrors struct {
	slog.Handler
	t testing.TB
}

func (h noErrors) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelError }

func (h noErrors) Handle(_ context.Context, r slog.Record) error {
	h.t.Errorf("logged: %s", r.Message)
	return nil
}

// takeOver makes the other node the owner of client. If notify is set, it also notifies this node.
func (s *sharedStore) takeOver(client string, notify bool) {
	s.mu.Lock()
	s.elsewhere[client] = true
	ownerChanged := s.ownerChanged
	s.mu.Unlock()
	if notify {
		ownerChanged(client)
	}
}

// release undoes takeOver.
func (s *sharedStore) release(client string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.elsewhere, client)
}

// set calls f with the lock held, so that f can change the store's hooks.
func (s *sharedStore) set(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *sharedStore) taken(client string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if client != "" && s.elsewhere[client] {
		return fmt.Errorf("injected by the test: %w", store.ErrTakenOver)
	}
	return nil
}

// Change implements store.Store. For a client that the other node owns, it accepts only Detach and
// Remove.
func (s *sharedStore) Change(c *store.Change, done store.Completion, token uint64) {
	ends := c.Kind == store.Detach || c.Kind == store.Remove
	s.mu.Lock()
	hold := s.hold
	s.mu.Unlock()
	if hold != nil && hold(c, func(err error) { done.Appended(token, store.Position{Offset: -1}, err) }) {
		return
	}
	if err := s.taken(c.Client); err != nil && !ends {
		if done != nil {
			done.Appended(token, store.Position{Offset: -1}, err)
		}
		return
	} else if err != nil {
		s.set(func() { s.ends = append(s.ends, *c) })
	}
	s.Store.Change(c, done, token)
}

// Append implements store.Store.
func (s *sharedStore) Append(m *store.Message, done store.Completion, token uint64) {
	if err := s.taken(m.Client); err != nil {
		done.Appended(token, store.Position{Offset: -1}, err)
		return
	}
	s.Store.Append(m, done, token)
}

// Connect implements store.Store.
func (s *sharedStore) Connect(c *store.Change) (*store.Session, error) {
	s.mu.Lock()
	before, between := s.connect, s.between
	s.mu.Unlock()
	if before != nil {
		if err := before(c); err != nil {
			return nil, err
		}
	}
	old, err := s.Store.Connect(c)
	if err == nil && between != nil {
		between()
	}
	return old, err
}

// Load implements store.Store.
func (s *sharedStore) Load(client string) (*store.Session, error) {
	sess, err := s.Store.Load(client)
	s.mu.Lock()
	show := s.load
	s.mu.Unlock()
	if show != nil {
		sess = show(sess)
	}
	return sess, err
}

// Watch implements store.Store.
func (s *sharedStore) Watch(filter string) ([]store.Position, error) {
	s.mu.Lock()
	f := s.watch
	s.mu.Unlock()
	if f != nil {
		if err := f(); err != nil {
			return nil, err
		}
	}
	return s.Store.Watch(filter)
}

// Announce implements store.Store.
func (s *sharedStore) Announce(client, _ string) {
	s.set(func() { s.announced = append(s.announced, client) })
}

// Gone implements store.Store.
func (s *sharedStore) Gone(client string) {
	s.set(func() { s.gone = append(s.gone, client) })
}

// Start implements store.Store.
func (s *sharedStore) Start(e store.Events) {
	s.set(func() { s.ownerChanged = e.OwnerChanged })
	s.Store.Start(e)
}

// calls returns the clients for which Announce and Gone were called.
func (s *sharedStore) calls() (announced, gone []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.announced), slices.Clone(s.gone)
}

// ended returns the Detach and Remove changes for clients that the other node owned.
func (s *sharedStore) ended() []store.Change {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.ends)
}
