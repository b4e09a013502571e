package produce

import (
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
