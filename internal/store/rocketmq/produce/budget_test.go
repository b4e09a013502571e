package produce

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Budget
		b.Init(100, func() {})
		// An oversized request succeeds while the budget is unused.
		if err := b.Acquire(1000); err != nil {
			t.Fatal(err)
		}
		order := make(chan string, 3)
		var wg sync.WaitGroup
		take := func(name string, n int64) {
			before := b.queued.Load()
			wg.Go(func() {
				if err := b.Acquire(n); err != nil {
					name += ": " + err.Error()
				}
				order <- name
			})
			testutil.Eventually(t, name+" waits", func() bool { return b.queued.Load() == before+1 })
		}
		take("large", 90)
		take("small", 20)
		b.Release(1000)
		if first := <-order; first != "large" {
			t.Errorf("%s was served first, want large", first)
		}
		if n := b.queued.Load(); n != 1 {
			t.Errorf("%d waiters, want 1, because only 10 bytes are free", n)
		}
		b.close()
		if second := <-order; !strings.Contains(second, store.ErrClosed.Error()) {
			t.Errorf("the waiter got %q on close, want ErrClosed", second)
		}
		select {
		case <-b.idle:
			t.Error("the budget is idle although 90 bytes are in use")
		default:
		}
		b.Release(90)
		<-b.idle
		wg.Wait()
	})
}

// A small request does not overtake a large one that is waiting.
func TestBudgetServesInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Budget
		b.Init(100, func() {})
		testutil.Must(t, b.Acquire(50))
		served := make(chan error, 2)
		for _, n := range []int64{90, 20} {
			go func() { served <- b.Acquire(n) }()
			testutil.WhenIdle(t, "the request waits", func() bool { return len(served) == 0 })
		}

		for _, n := range []int64{50, 90} {
			b.Release(n)
			testutil.Must(t, testutil.Receive(t, served))
		}
	})
}

// Bytes that are released just before a request begins to wait wake nobody.
func TestBudgetNoticesAConcurrentRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Budget
		announced := false
		b.Init(100, func() {
			announced = true
			b.Release(100)
		})
		testutil.Must(t, b.Acquire(100))

		served := make(chan error, 1)
		go func() { served <- b.Acquire(1) }()
		testutil.Must(t, testutil.Receive(t, served))
		if !announced {
			t.Error("the request did not announce its wait")
		}
	})
}

// A budget that happens to be unused is not idle, because Close would then not wait for the
// messages that follow.
func TestBudgetIsIdleOnlyAfterClose(t *testing.T) {
	var b Budget
	b.Init(100, func() { b.Release(200) })
	testutil.Must(t, b.Acquire(200))
	testutil.Must(t, b.Acquire(0))
	select {
	case <-b.idle:
		t.Fatal("the open budget is idle")
	default:
	}

	b.close()
	b.Release(0) // a batch whose messages have all moved
	if err := b.Acquire(1); !errors.Is(err, store.ErrClosed) {
		t.Errorf("a request after close returned %v", err)
	}
	select {
	case <-b.idle:
	default:
		t.Error("the closed and unused budget is not idle")
	}
}
