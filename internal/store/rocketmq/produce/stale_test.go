package produce

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A cutoff lasts while a message can be pending, a newer one replaces it, and it is not kept
// forever.
func TestCutoffsAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &Producer{began: time.Now(), opts: Options{Monotonic: time.Now, Pulse: func() *pulse.Pulse { return nil }}}
		of := func(origin uint64) []Item { return []Item{{Topic: "t/a", Origin: origin, Accepted: time.Now()}} }
		age := func(d time.Duration) {
			testutil.WaitUntil(time.Now().Add(d))
			p.cutAfter(of(9), time.Now())
		}
		age(p.maxPendingTime() + 1)
		age(p.maxPendingTime() - time.Second)
		kept, replaced := of(1), of(2)
		p.cutAfter(kept, time.Now().Add(1))
		p.cutAfter(replaced, time.Now().Add(p.maxPendingTime()))

		age(2 * time.Second)
		p.cutAfter(replaced, time.Now())
		if resend := of(2); p.isStale(&resend[0]) || !p.isStale(&replaced[0]) {
			t.Error("the newer cutoff has not replaced the older one")
		}

		age(p.maxPendingTime() - 3*time.Second)
		if !p.isStale(&kept[0]) {
			t.Error("a cutoff has ended while its message could still be pending")
		}
		age(p.maxPendingTime())
		if p.isStale(&kept[0]) {
			t.Error("a cutoff is never forgotten")
		}
	})
}
