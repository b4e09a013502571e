package topictree

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func newTree(maxBytes int64) *Tree { return Attach(router.New(), maxBytes) }

func observe(tree *Tree, combiner int, rec store.Record) {
	tree.Observe([]store.Record{rec}, &combiner)
}

func publish(tree *Tree, names ...string) {
	for _, name := range names {
		observe(tree, 0, store.Record{Topic: name, Payload: []byte("on")})
	}
}

func namesOf(topics []*Topic) (names []string) {
	for _, t := range topics {
		names = append(names, t.Name)
	}
	return names
}

func TestImportedBacklogsAreNotTopics(t *testing.T) {
	tree := newTree(MinBytes)
	publish(tree, store.ReservedLevel+"/1/2", "$aws/things")
	if n := tree.Stats().Topics; n != 1 {
		t.Errorf("the tree has %d topics, want only $aws/things", n)
	}
}

func TestCompareLevelsIsATotalOrder(t *testing.T) {
	all := []string{""}
	for i := 0; len(all[i]) < 3; i++ {
		for _, c := range "-019a" {
			all = append(all, all[i]+string(c))
		}
	}
	slices.SortFunc(all, CompareLevels)
	for i, a := range all {
		for _, b := range all[i+1:] {
			if CompareLevels(a, b) >= 0 || CompareLevels(b, a) <= 0 {
				t.Fatalf("%q and %q are out of order", a, b)
			}
		}
	}
	if CompareLevels("pump-9", "pump-10") >= 0 {
		t.Error("numbers are not in numeric order")
	}
}

// Rates are exact, whether a topic is busy, large or published once, and they decay to zero.
func TestRates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tree := newTree(MinBytes)
		for second := range 100 {
			publish(tree, slices.Repeat([]string{"busy", "$SYS/uptime"}, 5)...)
			observe(tree, 1, store.Record{Topic: "camera", Payload: make([]byte, 4000)})
			if second == 70 {
				publish(tree, "once")
			}
			time.Sleep(time.Second)
		}
		top := tree.Busiest(false, 10)
		if !slices.Equal(namesOf(top), []string{"busy", "camera", "once"}) || top[0].Rate != 5 || top[0].Messages != 500 ||
			math.Abs(top[2].Rate*tree.Stats().RateSeconds-1) > 1e-9 || time.Since(top[2].Time) != 30*time.Second {
			t.Errorf("by messages: %+v, %+v", top[0], top[len(top)-1])
		}
		top = tree.Busiest(true, 1)
		if len(top) != 1 || top[0].Name != "camera" || top[0].ByteRate != 4000 {
			t.Errorf("by bytes: %+v", top[0])
		}
		time.Sleep(time.Minute)
		top = tree.Busiest(false, 10)
		if len(top) != 0 || tree.Get("busy").Messages != 500 {
			t.Errorf("after a quiet minute: %q", namesOf(top))
		}
	})
}

func TestSmallAndDisabledTrees(t *testing.T) {
	for maxBytes, topics := range map[int64]int64{0: 0, 1: 1, defaultBytes: 1} {
		r := router.New()
		tree := Attach(r, maxBytes)
		r.Deliver([]store.Record{{Topic: "a"}, {Topic: strings.Repeat("a", MaxName+1)}})
		if s := tree.Stats(); s.Topics != topics || s.TooLong != topics || s.Bytes > 2<<10 || (tree.Get("a") != nil) != (topics > 0) {
			t.Errorf("limit %d: %+v", maxBytes, s)
		}
	}
}

func TestKnownTopicsDoNotAllocate(t *testing.T) {
	tree, names := newTree(defaultBytes), fleet(3*combinerItems, 1)
	batch, hint := []store.Record{{Payload: make([]byte, 64)}}, 0
	i := 0
	run := func() {
		batch[0].Topic, i = names[i%len(names)], i+1
		tree.Observe(batch, &hint)
	}
	for range 2 * len(names) {
		run()
	}
	if n := testing.AllocsPerRun(2*len(names), run); n > 0 {
		t.Errorf("%v allocations per message", n)
	}
}

func TestConcurrentUse(t *testing.T) {
	const publishers, each = 4, 5000
	r := router.New()
	tree := Attach(r, defaultBytes)
	var all sync.WaitGroup
	for p := range publishers {
		all.Go(func() {
			for i := range each {
				value := fmt.Append(nil, i)
				r.Deliver([]store.Record{
					{Topic: "shared"}, {Topic: fmt.Sprint("own/", p), Payload: value}, {Topic: fmt.Sprint("many/", i)},
				})
			}
		})
	}
	all.Go(func() {
		for range 10 {
			tree.Browse(Page{Prefix: "many/", Limit: 10})
			merge(t, tree, "stored")
		}
	})
	all.Wait()
	if got := tree.Browse(Page{Limit: 1})[0]; got.Messages != 3*publishers*each || got.Topics != each+publishers+2 {
		t.Errorf("%+v", got.Totals)
	}
	for p := range publishers {
		if got := tree.Get(fmt.Sprint("own/", p)); string(got.Value) != fmt.Sprint(each-1) {
			t.Errorf("the last value is %s", got.Value)
		}
	}
}

func merge(t *testing.T, tree *Tree, names ...string) {
	err := tree.MergeRetained(func(add func(*store.Record, time.Time)) error {
		for _, name := range names {
			add(&store.Record{Topic: name, Payload: []byte("stored")}, time.Unix(1000, 0))
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

func TestMergeRetained(t *testing.T) {
	tree := newTree(MinBytes)
	retain := func(name, value string) {
		observe(tree, 0, store.Record{Topic: name, Payload: []byte(value), Retain: true})
	}
	retain("expired", "1")
	retain("$SYS/version", "1")
	publish(tree, "live")
	merge(t, tree, "old", "gone", "live", "cleared")
	if old := tree.Get("old"); !old.Retained || old.Messages != 0 || old.Time.Sub(time.Unix(1000, 0)).Abs() > time.Second {
		t.Errorf("%+v", old)
	}
	failure := errors.New("unavailable")
	if err := tree.MergeRetained(func(func(*store.Record, time.Time)) error { return failure }); !errors.Is(err, failure) ||
		tree.Get("gone") == nil {
		t.Errorf("a failed merge returned %v, or changed the tree", err)
	}
	testutil.Must(t, tree.MergeRetained(func(add func(*store.Record, time.Time)) error {
		retain("cleared", "")
		retain("new", "1")
		for _, name := range []string{"old", "live", "cleared"} {
			add(&store.Record{Topic: name, Payload: []byte("stored")}, time.Unix(1000, 0))
		}
		return nil
	}))
	for name, want := range map[string]bool{
		"old": true, "live": true, "new": true, "$SYS/version": true, "expired": false, "cleared": false,
	} {
		if got := tree.Get(name); got.Retained != want {
			t.Errorf("%+v", got)
		}
	}
	observe(tree, 0, store.Record{Topic: "old", Retain: true, Origin: ForgetOrigin})
	if tree.Get("gone") != nil || tree.Get("old") != nil || string(tree.Get("live").Value) != "on" {
		t.Error("a deleted topic remains, or a stored message replaced a newer one")
	}

	names := fleet(50_000, 1)
	merge(t, tree, names...)
	found := tree.Browse(Page{Prefix: "fleet/", Limit: 1})[0].Retained
	if s := tree.Stats(); s.Evicted != 0 || s.RetainedOmitted == 0 || found+s.RetainedOmitted != int64(len(names)) {
		t.Errorf("%d retained messages, %+v", found, s)
	}
}

// Retained messages that other nodes replace with longer ones make their entries move.
func TestMergeGrowingValues(t *testing.T) {
	tree, names := newTree(1<<30), fleet(400, 1)
	for size := 1; size <= longValue; size *= 2 {
		testutil.Must(t, tree.MergeRetained(func(add func(*store.Record, time.Time)) error {
			for _, name := range names {
				add(&store.Record{Topic: name, Payload: make([]byte, size)}, time.Now())
			}
			return nil
		}))
		if got := tree.Browse(Page{Limit: 1})[0]; got.Topics != 400 || got.Retained != 400 || len(tree.Get(names[0]).Value) != size {
			t.Fatalf("with %d bytes: %+v", size, got.Totals)
		}
	}
}

func TestSearchAndSimilar(t *testing.T) {
	tree := newTree(MinBytes)
	publish(tree, "home/Küche/temp", "home/hall/Temp", "home/hall/light", "/fleet/7/set ", "fleet/7/sat", "fleet/8/set", "fleet/7/set/x")
	for text, want := range map[string][]string{
		"TEMP": {"home/Küche/temp", "home/hall/Temp"}, "KÜ": {"home/Küche/temp"}, "light e/ha": {"home/hall/light"}, "#": nil,
	} {
		if page, more, total := tree.Search(text, "", 2); !slices.Equal(namesOf(page), want) || more || total != int64(len(want)) {
			t.Errorf("%q: %q, %v, %d", text, namesOf(page), more, total)
		}
	}
	if page, more, total := tree.Search("home", "home/Küche/temp", 1); page[0].Name != "home/hall/Temp" || !more || total != 3 {
		t.Errorf("second page: %q, %v, %d", namesOf(page), more, total)
	}
	for name, want := range map[string][]string{
		"fleet/7/set": {"/fleet/7/set ", "fleet/7/sat"}, "hmoe/hall/temp": {"home/hall/Temp"}, "home/hall/light": nil, "": nil,
		"fleet/7/set/y": nil,
	} {
		if got := namesOf(tree.Similar(name, 5)); !slices.Equal(got, want) {
			t.Errorf("similar to %q: %q", name, got)
		}
	}
}

// A message that bypasses the router is counted like any other, without an allocation of its own.
func TestObserveMessage(t *testing.T) {
	tree, m := newTree(MinBytes), &store.Message{Topic: "fleet/7/flow", Payload: []byte("41.5"), QoS: 1}
	const runs = 1000
	if n := testing.AllocsPerRun(runs, func() { tree.ObserveMessage(m) }); n > 0 {
		t.Errorf("%v allocations per message", n)
	}
	if got := tree.Get(m.Topic); got.Messages != runs+1 || string(got.Value) != "41.5" || got.QoS != 1 {
		t.Errorf("%+v", got)
	}
	newTree(0).ObserveMessage(m) // a tree that is off has no combiners
}
