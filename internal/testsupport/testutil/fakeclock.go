package testutil

import (
	"testing"
	"testing/synctest"
	"time"
)

// Simulate runs a subtest on a fake clock. A test without subtests calls synctest.Test instead.
//
// The fake clock advances only while every goroutine of the test is blocked. A sleep therefore
// takes no real time, and a slow machine cannot make a timeout expire.
func Simulate(t *testing.T, name string, test func(*testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// OnFakeClock reports whether the caller runs under synctest.Test, whose clock starts in 2000.
func OnFakeClock() bool { return time.Now().Year() < 2020 }

// RequireFakeClock fails a test that runs on the real clock. A harness calls it so that a new test
// cannot depend on the speed of the machine by accident. Benchmarks are exempt.
func RequireFakeClock(t testing.TB) {
	t.Helper()
	if _, benchmark := t.(*testing.B); !benchmark && !OnFakeClock() {
		t.Fatal("this harness needs the fake clock: wrap the test in synctest.Test, or replace t.Run with testutil.Simulate")
	}
}

// WhenIdle waits until every other goroutine of the test is blocked, and then fails the test unless
// the condition is true. The fake clock does not advance, so use Eventually for a condition that
// depends on a timer. It must be called on the test's goroutine.
func WhenIdle(t testing.TB, what string, ok func() bool) {
	t.Helper()
	synctest.Wait()
	if !ok() {
		t.Fatalf("all goroutines are idle, but this has not happened: %s", what)
	}
}
