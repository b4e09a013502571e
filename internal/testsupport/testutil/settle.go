package testutil

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// settling is the state of one test on the fake clock.
type settling struct {
	allowsRaces atomic.Bool
	waiting     atomic.Bool
}

// settlings maps the context of each running test to its *settling. Unlike the test itself, the
// context is the same for every type that embeds the test.
var settlings sync.Map

func settlingOf(t testing.TB) *settling {
	key := t.Context()
	if s, ok := settlings.Load(key); ok {
		return s.(*settling)
	}
	s, loaded := settlings.LoadOrStore(key, new(settling))
	if !loaded {
		t.Cleanup(func() { settlings.Delete(key) })
	}
	return s.(*settling)
}

// Settle waits until every other goroutine of the test is blocked, without advancing the fake
// clock. It does nothing on the real clock, or after AllowRaces.
//
// A harness calls it after each step and before each query. A response proves only that the broker
// has begun some work: a PUBACK, for example, can precede the delivery and the counters. Without
// Settle, the next line of the test would race with the rest of that work.
func Settle(t testing.TB) {
	if !OnFakeClock() {
		return
	}
	s := settlingOf(t)
	if s.allowsRaces.Load() {
		return
	}

	if s.waiting.Swap(true) {
		t.Helper()
		t.Error("two goroutines take steps at once; if the test is about that, begin it with testutil.AllowRaces")
		return
	}
	defer s.waiting.Store(false)
	synctest.Wait()
}

// AllowRaces turns Settle off for the rest of the test, so that its steps overlap with the work of
// the broker and with each other. It is for a test that is about a race, and that therefore holds
// for every order.
func AllowRaces(t testing.TB) { settlingOf(t).allowsRaces.Store(true) }
