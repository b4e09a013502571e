package storetest

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// waiter adds a timeout to store.Waiter.
type waiter struct{ store.Waiter }

type result struct {
	token uint64
	at    store.Position
	err   error
}

func newWaiter() *waiter { return &waiter{make(store.Waiter, 16)} }

func (w *waiter) wait(t *testing.T) (store.Position, error) {
	t.Helper()
	at, err := w.await()
	if errors.Is(err, errTimeout) {
		t.Fatal(err)
	}
	testutil.Settle(t)
	return at, err
}

var errTimeout = errors.New("an append never completed")

// await is like the wait method, but it returns an error on a timeout instead of failing the test,
// so any goroutine can call it.
func (w *waiter) await() (store.Position, error) {
	select {
	case a := <-w.Waiter:
		return a.At, a.Err
	case <-time.After(timeout):
		return store.Position{}, errTimeout
	}
}

// recorder is both a sink and a store.Completion. It records everything that it receives.
type recorder struct {
	mu      sync.Mutex
	recs    []store.Record // in the order of arrival; guarded by mu
	answers []result       // guarded by mu
}

func (r *recorder) recordBatch(batch []store.Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.recs = append(r.recs, batch...)
}

// Appended implements store.Completion.
func (r *recorder) Appended(token uint64, at store.Position, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.answers = append(r.answers, result{token, at, err})
}

// records waits until the sink has received at least n records, and returns all of them.
func (r *recorder) records(t *testing.T, n int) []store.Record {
	t.Helper()
	var out []store.Record
	poll(t, "the sink to receive the records", func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		out = append([]store.Record(nil), r.recs...)
		return atLeast(n, len(out))
	})
	return out
}

// wait waits for at least n completions, and returns all of them.
func (r *recorder) wait(t *testing.T, n int) []result {
	t.Helper()
	var out []result
	poll(t, "the completions", func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		out = append([]result(nil), r.answers...)
		return atLeast(n, len(out))
	})
	return out
}

func atLeast(n, got int) error {
	if got < n {
		return fmt.Errorf("got %d of %d", got, n)
	}
	return nil
}

// poll waits until the check function returns nil.
func poll(t *testing.T, what string, check func() error) {
	t.Helper()
	var err error
	testutil.Eventually(t, what, func() bool { err = check(); return err == nil }, func() string { return err.Error() })
}
