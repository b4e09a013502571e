package testutil

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

// racing holds the context of each running test that has called AllowRaces. Unlike the test itself,
// the context is the same for every type that embeds the test.
var racing sync.Map

// Settle waits until every other goroutine of the test is blocked, without advancing the fake
// clock. It does nothing on the real clock, or after AllowRaces.
//
// A harness calls it around each step and before each query. A response proves only that the broker
// has begun some work: a PUBACK, for example, can precede the delivery and the counters. Without
// Settle, the next line of the test would race with the rest of that work.
//
// Only the test's own goroutine waits. A step on another goroutine, such as in a hook that the
// broker calls, is part of the work that it waits for.
func Settle(t testing.TB) {
	if !OnFakeClock() || !onTestGoroutine() {
		return
	}
	if _, allowed := racing.Load(t.Context()); !allowed {
		synctest.Wait()
	}
}

// AllowRaces turns Settle off for the rest of the test, so that its steps overlap with the work of
// the broker. It is for a test that is about a race, and that therefore holds for every order.
func AllowRaces(t testing.TB) {
	key := t.Context()
	racing.Store(key, true)
	t.Cleanup(func() { racing.Delete(key) })
}

// onTestGoroutine reports whether package testing has started the calling goroutine. Only one
// goroutine at a time may call synctest.Wait.
func onTestGoroutine() bool {
	var stack [128]uintptr
	n := runtime.Callers(0, stack[:])
	// The outermost frame is runtime.goexit, and the next one is the goroutine's function.
	return runtime.FuncForPC(stack[n-2]).Name() == "testing.tRunner"
}
