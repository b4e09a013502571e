package testkit

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Answer is one answer to an append.
type Answer struct {
	Token uint64
	At    store.Position
	Err   error
}

// Answers collects answers to appends, and fails the test when one comes twice. It is a store.Completion.
type Answers struct {
	t    testing.TB
	mu   sync.Mutex
	list []Answer
	seen map[uint64]bool
}

// NewAnswers returns Answers without any.
func NewAnswers(t testing.TB) *Answers { return &Answers{t: t, seen: map[uint64]bool{}} }

// Appended implements store.Completion.
func (a *Answers) Appended(token uint64, at store.Position, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.seen[token] {
		a.t.Errorf("append %d was answered twice", token)
	}
	a.seen[token] = true
	a.list = append(a.list, Answer{token, at, err})
}

// All returns the answers that came, in order.
func (a *Answers) All() []Answer {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.list)
}

// Wait returns the answers when there are n.
func (a *Answers) Wait(n int) []Answer {
	a.t.Helper()
	testutil.Eventually(a.t, fmt.Sprint(n, " answers"), func() bool { return len(a.All()) >= n })
	return a.All()
}

// WaitAppended is Wait for answers without error.
func (a *Answers) WaitAppended(n int) []Answer {
	a.t.Helper()
	list := a.Wait(n)
	for _, one := range list {
		if one.Err != nil {
			a.t.Fatalf("append %d: %v", one.Token, one.Err)
		}
	}
	return list
}

// InOrder fails when the answers are not those of 0, 1, 2...
func InOrder(t *testing.T, list []Answer) {
	t.Helper()
	for i, one := range list {
		if one.Token != uint64(i) {
			t.Fatalf("answer %d is that of append %d", i, one.Token)
		}
	}
}
