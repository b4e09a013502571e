package session

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// hooks is a store that lets tests intercept operations, and records every change in log order.
type hooks struct {
	store.Store

	mu         sync.Mutex
	before     []func(*store.Change) // called with each change before it is passed to the store
	refuse     func(*store.Change) error
	read       func()         // called after each Read, before its result is returned
	load       func()         // called after each Load
	afterWatch func()         // called after the next Watch
	log        []store.Change // the changes passed to Change
	order      sync.Mutex     // keeps the log field in the same order as the store's log
}

func hooked() (*hooks, func(*broker)) {
	h := &hooks{}
	return h, func(b *broker) {
		b.wrap = func(s store.Store) store.Store {
			h.mu.Lock()
			h.Store = s
			h.mu.Unlock()
			return h
		}
	}
}

// Change implements store.Store.
func (h *hooks) Change(c *store.Change, done store.Completion, token uint64) {
	if err := h.intercept(c); err != nil {
		if done != nil {
			done.Appended(token, store.Position{Offset: -1}, err)
		}
		return
	}
	h.order.Lock()
	h.mu.Lock()
	h.log = append(h.log, *c)
	h.mu.Unlock()
	h.Store.Change(c, done, token)
	h.order.Unlock()
}

// Connect implements store.Store. Its change is not added to h.log.
func (h *hooks) Connect(c *store.Change) (*store.Session, error) {
	if err := h.intercept(c); err != nil {
		return nil, err
	}
	return h.Store.Connect(c)
}

// intercept runs the hooks for c, and returns an error if the change should be rejected.
func (h *hooks) intercept(c *store.Change) error {
	h.mu.Lock()
	before, refuse := slices.Clone(h.before), h.refuse
	h.mu.Unlock()
	for _, f := range before {
		f(c)
	}
	if refuse != nil {
		return refuse(c)
	}
	return nil
}

// Read implements store.Store.
func (h *hooks) Read(from store.Position, q *store.Query, limit int) ([]store.Record, int64, int64, error) {
	recs, next, missed, err := h.Store.Read(from, q, limit)
	h.mu.Lock()
	f := h.read
	h.mu.Unlock()
	if f != nil {
		f()
	}
	return recs, next, missed, err
}

// Watch implements store.Store.
func (h *hooks) Watch(filter string) ([]store.Position, error) {
	v, err := h.Store.Watch(filter)
	h.mu.Lock()
	f := h.afterWatch
	h.afterWatch = nil
	h.mu.Unlock()
	if f != nil {
		f()
	}
	return v, err
}

// Load implements store.Store.
func (h *hooks) Load(client string) (*store.Session, error) {
	s, err := h.Store.Load(client)
	h.mu.Lock()
	f := h.load
	h.mu.Unlock()
	if f != nil {
		f()
	}
	return s, err
}

// set makes the store reject the changes for which f returns an error. nil accepts all changes.
func (h *hooks) set(f func(*store.Change) error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.refuse = f
}

// on calls f for every future change of the given kind.
func (h *hooks) on(kind store.ChangeKind, f func(*store.Change)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.before = append(h.before, func(c *store.Change) {
		if c.Kind == kind {
			f(c)
		}
	})
}

// hold blocks the client's next change of the given kind. It returns a channel that is closed when
// the change arrives, and a function that releases it.
func (h *hooks) hold(t testing.TB, kind store.ChangeKind, client string) (came <-chan struct{}, release func()) {
	c, r := make(chan struct{}), make(chan struct{})
	var done atomic.Bool
	h.on(kind, func(ch *store.Change) {
		if ch.Client == client && !done.Swap(true) {
			close(c)
			<-r
		}
	})
	release = sync.OnceFunc(func() { close(r) })
	t.Cleanup(release)
	return c, release
}

// wait fails the test if c is not closed in time.
func wait(t testing.TB, what string, c <-chan struct{}) {
	t.Helper()
	select {
	case <-c:
	case <-time.After(testutil.Timeout):
		t.Fatal("timed out waiting for: ", what)
	}
}
