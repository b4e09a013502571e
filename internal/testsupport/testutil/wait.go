// Package testutil has the helpers that all tests share: the fake clock, waiting for a condition,
// workload sizes, seeds and captured logs.
package testutil

import (
	"context"
	"testing"
	"time"
)

// Timeout is how long a test waits for something that must happen. It is generous, because tests
// assert that something happens, not how quickly.
const Timeout = 60 * time.Second

// Polling starts with a short interval, for conditions that can be checked in-process. It then
// backs off, for conditions whose check needs a request.
const (
	firstInterval = time.Millisecond
	maxInterval   = 16 * time.Millisecond
)

// Eventually polls until the given condition is true. After Timeout it fails the test with a
// message that includes the results of the state functions. It settles before each poll, and
// must be called on the test's goroutine.
func Eventually(t testing.TB, what string, ok func() bool, state ...func() string) {
	t.Helper()
	settled := func() bool {
		Settle(t)
		return ok()
	}
	if Within(Timeout, settled) {
		return
	}
	for _, describe := range state {
		what += "\n" + describe()
	}
	t.Fatalf("timed out after %v: %s", Timeout, what)
}

// Within polls a condition for at most the given duration, and reports whether it became true.
func Within(d time.Duration, ok func() bool) bool {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	return Poll(ctx, ok)
}

// Poll polls a condition until ctx is done, and reports whether it became true.
func Poll(ctx context.Context, ok func() bool) bool {
	for interval := firstInterval; !ok(); interval = min(2*interval, maxInterval) {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(interval):
		}
	}
	return true
}

// Receive returns the next value from c, or the zero value if c is closed. After Timeout it fails
// the test. It settles before it returns, and must be called on the test's goroutine.
func Receive[T any](t testing.TB, c <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-c:
	case <-time.After(Timeout):
		t.Fatalf("timed out after %v: nothing was received from the channel", Timeout)
	}
	Settle(t)
	return value
}

// Hold blocks a handler or callback until it receives from release, or until the test ends. A plain
// receive would block forever if the test failed first, and so would the cleanup that waits for the
// handler.
func Hold(t testing.TB, release <-chan struct{}) {
	select {
	case <-release:
	case <-t.Context().Done():
	}
}

// WaitUntil sleeps until the given time. It is for tests that are about elapsed time, such as an
// expiry or the length of an outage. Use Eventually to wait for anything else.
func WaitUntil(at time.Time) { <-time.After(time.Until(at)) }

// Must fails the test if err is not nil. It must be called on the test's goroutine.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
