package testkit

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Result is the result of one append.
type Result struct {
	Token uint64
	At    store.Position
	Err   error
}

// Results is a store.Completion that collects the results of appends. It fails the test if an
// append completes twice.
type Results struct {
	t    testing.TB
	mu   sync.Mutex
	list []Result
	seen map[uint64]bool
}

// NewResults returns an empty Results.
func NewResults(t testing.TB) *Results { return &Results{t: t, seen: map[uint64]bool{}} }

// Appended implements store.Completion.
func (a *Results) Appended(token uint64, at store.Position, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.seen[token] {
		a.t.Errorf("append %d completed twice", token)
	}
	a.seen[token] = true
	a.list = append(a.list, Result{token, at, err})
}

// All returns the results so far, in the order of their arrival.
func (a *Results) All() []Result {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.list)
}

// Wait waits until there are at least n results, and returns them.
func (a *Results) Wait(n int) []Result {
	a.t.Helper()
	testutil.Eventually(a.t, fmt.Sprint(n, " answers"), func() bool { return len(a.All()) >= n })
	return a.All()
}

// WaitAppended is like Wait, but fails the test if any result is an error.
func (a *Results) WaitAppended(n int) []Result {
	a.t.Helper()
	list := a.Wait(n)
	for _, one := range list {
		if one.Err != nil {
			a.t.Fatalf("append %d: %v", one.Token, one.Err)
		}
	}
	return list
}

// InOrder fails the test unless the results have the tokens 0, 1, 2 and so on.
func InOrder(t *testing.T, list []Result) {
	t.Helper()
	for i, one := range list {
		if one.Token != uint64(i) {
			t.Fatalf("result %d belongs to append %d", i, one.Token)
		}
	}
}
