package session

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// numberedSteps returns one packet of a script for client.edit, with n filters.
func numberedSteps(format string, n int) string {
	steps := make([]string, n)
	for i := range steps {
		steps[i] = fmt.Sprintf(format, i)
	}
	return strings.Join(steps, ",")
}

func (cl *client) subscriptionBytes() int64 {
	cl.c.mu.Lock()
	defer cl.c.mu.Unlock()
	return cl.c.subs.size()
}

func TestFiltersOfAPacketShareOneHandover(t *testing.T) {
	for _, end := range []string{"-a/%d", "0a/%d"} {
		testutil.Simulate(t, end[:1], func(t *testing.T) {
			h, with := hooked()
			b := newBroker(t, with)
			pub, _ := b.connect(mqtt.V5, "pub")
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.full.Store(true)
			sub.edit(pub, numberedSteps("+a/%d", 20)+" a/0 a/19 a/20 +a/#")
			var handovers atomic.Int32
			h.on(store.Progress, func(*store.Change) { handovers.Add(1) })
			sub.edit(pub, numberedSteps(end, 20))
			if n := handovers.Load(); n != 1 {
				t.Errorf("%d handovers, want 1", n)
			}
			sub.drain("a/0", "a/19")
		})
	}
}

func TestUnsubscribeRepeatsAFilter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sub, _ := newBroker(t).connect(mqtt.V5, "sub", keep)
		sub.edit(nil, "+a,+$share/g/a")
		sub.packet(packetOfStep("-a,-a,-$share/g/a"))
		ack := mqtt.Suback{Type: mqtt.UNSUBACK}
		sub.next(mqtt.UNSUBACK, &ack)
		if !slices.Equal(ack.Codes, []mqtt.ReasonCode{mqtt.Success, mqtt.NoSubscriptionExisted, mqtt.Success}) {
			t.Errorf("UNSUBACK %v", ack.Codes)
		}
	})
}

func TestBacklogSurvivesEachFailedWrite(t *testing.T) {
	const writes = 5 // the progress, two records and two subscriptions
	for _, step := range []string{"-a,-b", "0a,0b"} {
		for failing := range int32(writes) {
			for _, crashes := range []bool{false, true} {
				testutil.Simulate(t, fmt.Sprint(step, "/", failing, crashes), func(t *testing.T) {
					h, with := hooked()
					b := newBroker(t, with)
					pub, _ := b.connect(mqtt.V5, "pub")
					sub, _ := b.connect(mqtt.V5, "sub", keep)
					sub.full.Store(true)
					sub.edit(pub, "+a,+b a b c +#")

					var count atomic.Int32
					h.set(func(*store.Change) error {
						if i := count.Add(1) - 1; i == failing || (crashes && i > failing) {
							return store.ErrFailed
						}
						return nil
					})
					sub.packet(packetOfStep(step))
					if count.Load() <= failing {
						t.Fatal("no write failed")
					}
					if crashes {
						b.crash()
					}

					h.set(nil)
					sub, _ = b.connect(mqtt.V5, "sub", keep)
					sub.drain("a", "b")
				})
			}
		}
	}
}

// The first UNSUBSCRIBE sorts the subscriptions, and the search of the second one gives up.
func TestBacklogWithTooManyHeirsToSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.full.Store(true)
		sub.edit(pub, "a/0 +a/+ a/1 "+numberedSteps("+a/%d", 300)+" -a/2 a/late a/new b +a/new,+b -a/+ +a/late")
		sub.drain("a/1", "a/new")
	})
}

// Each catch-up indexes all subscriptions again.
func TestLiveSessionCatchesUpOncePerNewHeir(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.edit(nil, numberedSteps("+a/%d", 20)+" +a/# -a/0")
		sub.full.Store(true)
		for i, script := range []string{"-a/1 -a/2", "+a/+ -a/3"} {
			sub.edit(nil, script)
			sub.c.mu.Lock()
			if live := sub.c.out.cursors.Live(); live != (i == 0) {
				t.Errorf("live is %v after %s", live, script)
			}
			sub.c.mu.Unlock()
		}
	})
}

func TestEndedFiltersWhileMemoryIsShort(t *testing.T) {
	for name, options := range map[string][]func(*mqtt.Connect){"clean": nil, "persistent": {keep}} {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t)
			pub, _ := b.connect(mqtt.V5, "pub")
			sub, _ := b.connect(mqtt.V5, "sub", options...)
			sub.full.Store(true)
			sub.edit(pub, numberedSteps("+a/%d", 20)+" a/0 a/10 a/19 +a/#")
			b.pressure.Set(memory.Refuse)
			sub.edit(pub, numberedSteps("-a/%d", 20))
			if code := sub.subscribe("b", 1); code != mqtt.QuotaExceeded {
				t.Errorf("with ended filters: %v", code)
			}

			if options != nil {
				b.pressure.Set(memory.Normal)
				b.crash()
				sub, _ = b.connect(mqtt.V5, "sub", keep)
				b.pressure.Set(memory.Refuse)
			}
			want := subscriptionSize("a/#") + fewSubscriptions*subscriptionSize("a/0") + subscriptionSize(store.AnyTopic)
			if got := sub.subscriptionBytes(); got != want {
				t.Errorf("%d bytes with ended filters, want %d", got, want)
			}

			sub.drain("a/0", "a/10", "a/19")
			if code := sub.subscribe("b", 1); code != 1 {
				t.Errorf("after the backlog: %v", code)
			}
			if got, want := sub.subscriptionBytes(), subscriptionSize("a/#")+subscriptionSize("b"); got != want {
				t.Errorf("%d bytes after the backlog, want %d", got, want)
			}
		})
	}
}

// A user beyond its share of the memory keeps only a few ended filters, and loses nothing.
func TestEndedFiltersBeyondMemoryShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, func(b *broker) { b.pressure.Shares = fair.On() })
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub", as("sub"), keep)
		sub.full.Store(true)
		sub.edit(pub, numberedSteps("+a/%d", 20)+" a/0 a/19 +a/#")

		once, cancel := context.WithCancel(t.Context())
		cancel()
		const tinyHeap = 1000
		b.pressure.Watch(once, tinyHeap, func(bool) int64 { return 0 }, nil)
		sub.edit(pub, numberedSteps("-a/%d", 20))
		if n := b.countEnded("sub"); n > fewSubscriptions+1 {
			t.Errorf("%d ended filters are kept", n)
		}
		sub.drain("a/0", "a/19")
	})
}

func TestQuietCleanSessionFreesEndedFilters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.full.Store(true)
		sub.edit(pub, "+a a +# -a")
		sub.c.Quiet()
		sub.drain("a")
		sub.c.Quiet()
		if got, want := sub.subscriptionBytes(), subscriptionSize("#"); got != want {
			t.Errorf("%d bytes, want %d", got, want)
		}
	})
}

func TestRemovalsRarelyRebuildTheIndex(t *testing.T) {
	const n = 500
	var set subscriptionSet
	for i := range n {
		set.put(subscriptionOf(&store.Subscription{Filter: fmt.Sprint(i)}))
	}
	indexed := 0
	for i := range n - 1 {
		set.remove(set.find(fmt.Sprint(i)))
		if set.index == nil {
			indexed += len(set.all)
		}
		if x := set.indexLocked(""); len(x.match(nil, fmt.Sprint(i))) > 0 || !x.matches(fmt.Sprint(i+1)) || len(x.few) > 2*len(set.all) {
			t.Fatalf("the index is wrong after removing %d", i)
		}
	}
	if indexed > 10*n {
		t.Errorf("%d subscriptions were indexed for %d removals", indexed, n)
	}
}

func TestSubscriptionSetShrinks(t *testing.T) {
	var set subscriptionSet
	for i := range 1000 {
		set.put(subscriptionOf(&store.Subscription{Filter: fmt.Sprint(i)}))
	}
	for i := range 999 {
		set.remove(set.find(fmt.Sprint(i)))
	}
	if cap(set.all) > 4*fewSubscriptions || set.size() != subscriptionSize("999") {
		t.Errorf("one subscription has room for %d, and counts as %d bytes", cap(set.all), set.size())
	}
}

func TestSubscriptionSizeAgainstHeap(t *testing.T) {
	liveHeap := func() int64 {
		runtime.GC()
		runtime.GC() // empties the pools
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	for name, tt := range map[string]struct {
		tail string
		n    int
	}{"short": {"/state", 1000}, "long": {"/" + strings.Repeat("x", 60_000), 20}, "deep": {strings.Repeat("/x", 125), 1000}} {
		for kind, format := range map[string]string{
			"exact": "a/%d" + tt.tail + "/x", "wildcard": "a/%d" + tt.tail + "/+", "shared": "$share/g/a/%d" + tt.tail + "/+",
		} {
			testutil.Simulate(t, name+"/"+kind, func(t *testing.T) {
				b := newBroker(t)
				pub, _ := b.connect(mqtt.V5, "pub")
				sub, _ := b.connect(mqtt.V5, "sub")
				sub.full.Store(true)
				sub.edit(pub, "+a a")
				before := liveHeap()
				check := func(what string) {
					sub.c.mu.Lock()
					sub.c.subs.indexLocked("sub")
					sub.c.mu.Unlock()
					used, estimate := (liveHeap()-before)/int64(tt.n), sub.subscriptionBytes()/int64(tt.n)
					t.Logf("%s takes %d bytes, and the estimate is %d", what, used, estimate)
					if estimate < used*3/4 || estimate > 4*used {
						t.Fail()
					}
				}

				sub.edit(pub, numberedSteps("+"+format, tt.n))
				check("a subscription")
				if kind != "shared" {
					sub.edit(pub, "a +a/# "+numberedSteps("-"+format, tt.n))
					check("an ended filter")
				}
			})
		}
	}
}
