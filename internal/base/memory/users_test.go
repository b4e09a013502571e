package memory

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// The meter of this test shows a change only after a forced collection.
func TestShareDoesNotWaitForTheCollector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := Pressure{IsolateUsers: true}
		var used atomic.Int64
		used.Store(25 * mib)
		collected := used.Load()
		go p.Watch(t.Context(), 100*mib, func(fresh bool) int64 {
			if fresh {
				collected = used.Load()
			}
			return collected
		}, func(Level, Level, int64) {})

		take := func(user string, n int64) { p.Charge(user, n*mib); used.Add(n * mib) }
		expectShare := func(user string, want int64) {
			t.Helper()
			var got int64
			for time.Sleep(3 * time.Second); got < 100 && p.CheckShare(user, mib) == nil; got++ {
				take(user, 1)
				time.Sleep(10 * time.Millisecond)
			}
			if got < want-1 || got > want {
				t.Fatalf("%s got %d MiB, want %d", user, got, want)
			}
		}
		expectShare("pump", 40)
		take("pump", -40)
		expectShare("pump", 40)
		expectShare("valve", 8)
		if p.Level() >= Slow || p.LargestUser().User != "pump" {
			t.Errorf("level %d, and %v", p.Level(), p.LargestUser())
		}

		used.Add(10 * mib)
		time.Sleep(3 * time.Second)
		if err := p.CheckShare("meter", 10<<10); err != nil || p.Level() != Slow {
			t.Errorf("at level %d, an ordinary device got %v", p.Level(), err)
		}
	})
}
