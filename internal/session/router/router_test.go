package router

import (
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// target records the messages that it receives.
type target struct{ got []string }

func (t *target) Deliver(rec *store.Record, subs []*Subscription) {
	s := rec.Topic
	for _, sub := range subs {
		s += " " + sub.Filter
	}
	t.got = append(t.got, s)
}

func (t *target) want(tt *testing.T, want ...string) {
	tt.Helper()
	for i := range t.got {
		t.got[i] = sortWords(t.got[i])
	}
	for i := range want {
		want[i] = sortWords(want[i])
	}
	if !slices.Equal(t.got, want) {
		tt.Errorf("got %q, want %q", t.got, want)
	}
	t.got = nil
}

// sortWords sorts the words of s, because the order of matching subscriptions is unspecified.
func sortWords(s string) string {
	words := strings.Fields(s)
	slices.Sort(words)
	return strings.Join(words, " ")
}

func at(offset int64, topic string) store.Record {
	return store.Record{Position: store.Position{Offset: offset}, Topic: topic}
}

// A target receives each matching message once, along with all of its subscriptions that match.
func TestDeliver(t *testing.T) {
	r := New()
	one, many := &target{}, &target{}
	add := func(t *target, filter string, isMany bool) *Subscription {
		s := &Subscription{Target: t, Filter: filter}
		s.SetMany(isMany)
		r.Add(s)
		return s
	}
	add(one, "a/+", false)
	hash := add(many, "#", true)
	add(many, "a/b", true)
	add(many, "b", true)
	r.Deliver([]store.Record{at(0, "a/b"), at(1, "b"), at(2, "$SYS/x")})
	one.want(t, "a/b a/+")
	many.want(t, "a/b # a/b", "b # b")
	r.Remove(hash)
	r.Remove(hash) // removing it twice is harmless
	r.Deliver([]store.Record{at(3, "a/b"), at(4, "c")})
	one.want(t, "a/b a/+")
	many.want(t, "a/b a/b")
	if n := r.Filters(); n != 3 {
		t.Errorf("%d filters, want 3", n)
	}
}

// Done tracks the delivered offsets. A QoS 0 message without an offset does not advance it.
func TestDone(t *testing.T) {
	r := New()
	r.Deliver([]store.Record{at(-1, "a")})
	if d := r.Done(0); d != 0 {
		t.Errorf("Done is %d", d)
	}
	r.Deliver([]store.Record{at(6, "a"), at(7, "b")})
	if d := r.Done(0); d != 8 {
		t.Errorf("Done is %d, want 8", d)
	}
	if d := r.Done(1); d != 0 {
		t.Errorf("Done of another queue is %d", d)
	}
}

// counting is a target that counts messages and is safe for concurrent use.
type counting struct{ n atomic.Int64 }

func (c *counting) Deliver(*store.Record, []*Subscription) { c.n.Add(1) }

// While subscriptions to a filter are added and removed, the others receive every message exactly
// once.
func TestDeliverDuringChanges(t *testing.T) {
	const stay, messages, changers = 20, 2000, 4
	r := New()
	var staying [stay]counting
	for i := range staying {
		r.Add(&Subscription{Target: &staying[i], Filter: "t"})
	}
	var changes sync.WaitGroup
	stop := make(chan struct{})
	for seed := range uint64(changers) {
		changes.Go(func() {
			rng := rand.New(rand.NewPCG(seed, 1))
			var mine []*Subscription
			for {
				select {
				case <-stop:
					for _, s := range mine {
						r.Remove(s)
					}
					return
				default:
				}
				if len(mine) < 50 && rng.IntN(2) == 0 {
					mine = append(mine, &Subscription{Target: &counting{}, Filter: "t"})
					r.Add(mine[len(mine)-1])
				} else if len(mine) > 0 {
					i := rng.IntN(len(mine))
					r.Remove(mine[i])
					mine = slices.Delete(mine, i, i+1)
				}
			}
		})
	}
	for i := range int64(messages) {
		r.Deliver([]store.Record{at(i, "t")})
	}
	close(stop)
	changes.Wait()
	for i := range staying {
		if n := staying[i].n.Load(); n != messages {
			t.Errorf("subscription %d received %d messages, want %d", i, n, messages)
		}
	}
	r.Deliver([]store.Record{at(messages, "t")})
	if n := staying[0].n.Load(); n != messages+1 {
		t.Errorf("%d messages", n)
	}
}

// The server's own topics are reserved. RocketMQ's system topic names are not, because MQTT
// messages with those names are stored in other topics.
func TestReserved(t *testing.T) {
	for first, want := range map[string][2]bool{ // publish, subscribe
		"a": {true, true}, "": {true, true}, "日本": {true, true}, "+": {true, true}, "$SYS": {false, true}, "$share": {false, false},
		"$SYSTEM": {true, true}, "$sys": {true, true}, "$oc": {true, true}, "$aws": {true, true}, "$": {true, true},
		"%RETRY%g": {true, true}, "MQTT_SYS_SESSION": {true, true}, "TBW102": {true, true},
	} {
		if got := [2]bool{MayPublish(first), MaySubscribe(first)}; got != want {
			t.Errorf("%q: publish, subscribe %v, want %v", first, got, want)
		}
	}
}

type counter struct{ messages int }

func (c *counter) Deliver(*store.Record, []*Subscription) { c.messages++ }

// addFleet subscribes n targets that also have other subscriptions to the filter "all".
func addFleet(r *Router, n int) (subs []*Subscription) {
	for range n {
		s := &Subscription{Target: new(counter), Filter: "all"}
		s.SetMany(true)
		r.Add(s)
		subs = append(subs, s)
	}
	return subs
}

func TestHasLargeFanOut(t *testing.T) {
	r := New()
	expect := func(want bool) {
		t.Helper()
		if got := r.HasLargeFanOut(); got != want {
			t.Errorf("HasLargeFanOut() = %v, want %v", got, want)
		}
	}
	subs := addFleet(r, largeFanOut-1)
	r.Add(&Subscription{Target: new(counter), Filter: "other"})
	expect(false)
	addFleet(r, 2)
	r.Remove(subs[0])
	expect(true)
	r.Remove(subs[1])
	r.Remove(subs[1])
	expect(false)
	r.Add(subs[1])
	expect(true)
}

func TestBroadcastDoesNotAllocatePerSubscriber(t *testing.T) {
	r := New()
	subs := addFleet(r, 10_000)
	batch := []store.Record{at(0, "all")}
	// The race detector makes the pool drop a scratch now and then.
	if n := testing.AllocsPerRun(4, func() { r.Deliver(batch) }); n > 10 {
		t.Errorf("%v allocations", n)
	}
	for _, s := range subs {
		if n := s.Target.(*counter).messages; n != 5 {
			t.Fatalf("a subscriber got %d messages, want 5", n)
		}
	}
}
