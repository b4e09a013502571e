//go:build !race || bulk

package topictree

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Random messages arrive through random combiners. Every topic ends up with the exact count, the
// last value and the retained state of a simple model, and paging finds every child once.
func TestMatchesModel(t *testing.T) {
	r := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	levels := []string{"", "a", "A", "b 1", "9", "10", "010", "x9", "x10", "x", "ü"}
	tree, model := newTree(1<<30), map[string]*Topic{}
	for range testutil.Size(t, 20_000, 500_000) {
		name := levels[1+r.IntN(len(levels)-1)]
		for range r.IntN(4) {
			name += "/" + levels[r.IntN(len(levels))]
		}
		rec := store.Record{Topic: name, QoS: byte(r.IntN(3)), Retain: len(name)%2 == 0}
		rec.Payload = []byte(strings.Repeat(fmt.Sprint(r.IntN(100)), r.IntN(1<<r.IntN(10))))
		observe(tree, r.IntN(2), rec)
		if model[name] == nil {
			model[name] = &Topic{}
		}
		*model[name] = Topic{
			Messages: model[name].Messages + 1, QoS: rec.QoS, Size: len(rec.Payload), Retained: rec.Retain && len(rec.Payload) > 0,
			Value: rec.Payload[:min(len(rec.Payload), longValue)],
		}
	}
	var walk func(prefix string) int64
	walk = func(prefix string) (topics int64) {
		var seen []string
		for from, more := "", true; more; more = from != "" {
			b := tree.Browse(Page{Prefix: prefix, From: from, Limit: 4})[0]
			for _, c := range b.Children {
				want, below := model[prefix+c.Level], c.Topics
				if got := c.Topic; got != nil {
					below--
					if want == nil || got.Messages != want.Messages || string(got.Value) != string(want.Value) ||
						got.QoS != want.QoS || got.Size != want.Size || got.Retained != want.Retained {
						t.Fatalf("got %+v, want %+v", got, want)
					}
					delete(model, got.Name)
				}
				if below > 0 && walk(prefix+c.Level+"/") != below {
					t.Fatalf("wrong total for %q", prefix+c.Level)
				}
				seen, topics = append(seen, c.Level), topics+c.Topics
			}
			from = b.Next
		}
		if !slices.IsSortedFunc(seen, CompareLevels) {
			t.Fatalf("the children of %q are not sorted: %q", prefix, seen)
		}
		return topics
	}
	if total := walk(""); len(model) > 0 || total != tree.Stats().Topics {
		t.Errorf("found %d topics, but not %q", total, slices.Collect(maps.Keys(model)))
	}
}

// A flood of topics stays within the limit, is counted, and does not displace a busy topic.
func TestEviction(t *testing.T) {
	for _, padding := range []int{0, MaxName - 20} {
		tree, n := newTree(MinBytes), 4*MinBytes/(padding+100)
		for i := range n {
			publish(tree, fmt.Sprint("reply/", i, strings.Repeat("x", padding*(i%2))))
			if i%10 == 0 {
				publish(tree, "busy")
			}
		}
		s := tree.Stats()
		if s.Bytes > s.MaxBytes || s.Evicted == 0 || s.Topics+s.Evicted != int64(n+1) || tree.Browse(Page{Limit: 1})[0].Topics != s.Topics {
			t.Errorf("%d topics: %+v", n+1, s)
		}
		if busy := tree.Get("busy"); busy == nil || busy.Messages != int64((n+9)/10) {
			t.Errorf("the busy topic: %+v", busy)
		}
		page, _, _ := tree.Search("", "", 200)
		for _, one := range page {
			if tree.Get(one.Name) == nil {
				t.Fatalf("%.30q is missing from the index", one.Name)
			}
		}
	}
}
