package produce

import (
	"strings"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestBudget(t *testing.T) {
	var b Budget
	b.Init(100, func() {})
	if err := b.Take(1000); err != nil { // alone
		t.Fatal(err)
	}
	order := make(chan string, 3)
	var wg sync.WaitGroup
	take := func(name string, n int64) {
		before := b.queued.Load()
		wg.Go(func() {
			if err := b.Take(n); err != nil {
				name += ": " + err.Error()
			}
			order <- name
		})
		testutil.Eventually(t, name+" waits", func() bool { return b.queued.Load() == before+1 })
	}
	take("large", 90)
	take("small", 20)
	b.Give(1000)
	if first := <-order; first != "large" {
		t.Errorf("%s was let in first", first)
	}
	if n := b.queued.Load(); n != 1 {
		t.Errorf("%d wait, want 1: there is room for 10", n)
	}
	b.close()
	if second := <-order; !strings.Contains(second, store.ErrClosed.Error()) {
		t.Errorf("who waited when it was closed was told %s", second)
	}
	select {
	case <-b.idle:
		t.Error("idle with 90 taken")
	default:
	}
	b.Give(90)
	<-b.idle
	wg.Wait()
}
