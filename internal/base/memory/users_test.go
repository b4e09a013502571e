package memory

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
)

// The meter of this test shows a change only after a forced collection.
func TestShareDoesNotWaitForTheCollector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := Pressure{Shares: fair.On()}
		var used atomic.Int64
		used.Store(25 * mib)
		collected := used.Load()
		go p.Watch(t.Context(), 100*mib, func(fresh bool) int64 {
			if fresh {
				collected = used.Load()
			}
			return collected
		}, func(Level, Level, int64) {})

		held := map[string]int64{}
		take := func(user string, n int64) {
			synctest.Wait() // a sample that is due now must not see only one of the two changes
			p.Charge(user, "id", held[user], held[user]+n*mib)
			held[user] += n * mib
			used.Add(n * mib)
		}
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
		const share = (refusePercent - 25) * 4 / 5
		expectShare("pump", share)
		take("pump", -held["pump"]/mib)
		expectShare("pump", share)
		if p.Level() >= Slow || p.LargestUser().User != "pump" {
			t.Errorf("level %d, and %v", p.Level(), p.LargestUser())
		}
		expectShare("valve", 10)
		if p.Level() >= Refuse {
			t.Error("two users have made the node refuse all others")
		}

		used.Add(10 * mib)
		time.Sleep(3 * time.Second)
		if err := p.CheckShare("meter", 10<<10); err != nil || p.Level() != Refuse {
			t.Errorf("at level %d, an ordinary device got %v", p.Level(), err)
		}
	})
}

func TestShareCountsOnlyWhatLasts(t *testing.T) {
	for name, c := range map[string]struct {
		extra       func(second int64) int64 // in MiB, besides 25 that are always in use
		transient   bool
		least, most int64 // the share
	}{
		"endless traffic":      {extra: func(s int64) int64 { return 20 + s%3*10 }, least: 50, most: 50},
		"buffers and caches":   {extra: func(int64) int64 { return 40 }, transient: true, least: 50, most: 50},
		"a large list of bans": {extra: func(int64) int64 { return 40 }, least: 18, most: 22},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				extra := func() int64 {
					if second := int64(time.Since(began) / time.Second); second > 0 {
						return c.extra(second) * mib
					}
					return 0
				}
				p := Pressure{Shares: fair.On()}
				if c.transient {
					p.Transient = extra
				}
				go p.Watch(t.Context(), 100*mib, func(bool) int64 { return 25*mib + extra() }, func(Level, Level, int64) {})

				time.Sleep(2 * time.Minute)
				for range 100 {
					time.Sleep(time.Second / 10)
					if p.CheckShare("app", c.least*mib) != nil || p.CheckShare("app", (c.most+1)*mib) == nil {
						t.Fatalf("%d MiB count as free, want a share of %d to %d", p.users.free()/mib, c.least, c.most)
					}
				}
			})
		})
	}
}

// A persistent session's subscriptions also take memory in the store, which no estimate includes.
func TestShareIncludesWhatGrowthCauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := Pressure{Shares: fair.On()}
		var held atomic.Int64
		meter := func(bool) int64 { return 25*mib + held.Load() + min(held.Load(), 12*mib) }
		go p.Watch(t.Context(), 100*mib, meter, func(Level, Level, int64) {})
		for time.Sleep(time.Second); p.CheckShare("pump", mib) == nil; time.Sleep(20 * time.Millisecond) {
			p.Charge("pump", "id", held.Load(), held.Add(mib))
		}
		time.Sleep(time.Second)
		if p.Level() >= Slow || held.Load() < 38*mib || held.Load() > 42*mib {
			t.Errorf("the user holds %d MiB, and the level is %d", held.Load()/mib, p.Level())
		}
	})
}

func TestConnectionsLeaveRoomForSubscriptions(t *testing.T) {
	p := Pressure{Shares: fair.On()}
	p.users.ceiling.Store(30 * mib)
	const connection, subscriptions = 2 << 10, 40 << 10
	for p.CheckConnection("fleet", connection) == nil {
		p.Charge("fleet", "id", 0, connection)
	}
	if held, err := p.users.usage.Held("fleet"), p.CheckShare("fleet", subscriptions); err != nil || held < 30*mib*79/100 {
		t.Errorf("the fleet holds %d bytes, and its last device gets %v", held, err)
	}
}
