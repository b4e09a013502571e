package consume

import (
	"log/slog"
	"math"
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store/blocks"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/testutil"
)

// emptyIndex is an index without entries, of a store whose topic of many first levels is "mixed".
func emptyIndex(t testing.TB, most int64) *index {
	t.Helper()
	c := &Consumer{stats: new(Stats), opts: Options{DefaultTopic: "mixed", MaxIndexBytes: most, Logger: slog.New(slog.DiscardHandler)}}
	x := c.makeIndex(t.TempDir())
	t.Cleanup(func() { testutil.Must(t, x.close()) })
	return x
}

// fill has the index see blocks of a queue of the RocketMQ topic, from number first on; each is of one MQTT topic.
func (x *index) fill(in string, first int64, topics ...string) {
	g := indexing{x: x, q: &cluster.Queue{Key: 7, Name: cluster.QueueName{Topic: in}}}
	for i, name := range topics {
		for offset := range int64(blocks.Size) {
			g.add((first+int64(i))<<blocks.Shift+offset, name)
		}
	}
}

// Nothing that a filter matches is passed over, whoever wrote it, and what is not known is read.
func TestIndexFinds(t *testing.T) {
	const nowhere = math.MaxInt64
	for name, c := range map[string]struct {
		in, filter string
		topics     []string
		from       int64
		first, end int64
	}{
		"the topic":                         {"a", "a/x", []string{"a/n", "a/n", "a/x", "a/n"}, 0, 2, 3},
		"a wildcard below":                  {"a", "a/x/#", []string{"a/n", "a/x/1/2", "a/n"}, 0, 1, 2},
		"a wildcard at the first level":     {"a", "+/x", []string{"a/n", "a/x", "a/n"}, 0, 1, 2},
		"all":                               {"a", "#", []string{"a/n", "a/x"}, 0, 0, nowhere},
		"a p2p topic":                       {"a", "+/p2p/c/#", []string{"a/n", "a/p2p/c", "a/p2p/d", "a/p2p/c/x"}, 2, 3, nowhere},
		"of another first level":            {"a", "+/x", []string{"a/n", "b/x", "a/n"}, 0, 1, 2},
		"without a first level":             {"a", "+/p2p/c/#", []string{"a/n", "/p2p/c", "a/n"}, 0, 1, 2},
		"of many first levels":              {"mixed", "b/x", []string{"a/x", "b/x", "c/x"}, 0, 1, 2},
		"of many, with a wildcard there":    {"mixed", "+/x", []string{"a/y", "b/x"}, 0, 0, nowhere},
		"messages that nobody can get":      {"a", "#", []string{"", "", "a/x"}, 0, 2, nowhere},
		"nothing of it":                     {"a", "a/x", []string{"a/n", "a/n"}, 0, 2, nowhere},
		"beyond what is known":              {"a", "a/x", []string{"a/n"}, 5, 5, nowhere},
		"of a first level that is not here": {"a", "b/x", []string{"a/n", "a/x"}, 0, 2, nowhere},
	} {
		t.Run(name, func(t *testing.T) {
			x := emptyIndex(t, 1<<30)
			x.fill(c.in, 0, c.topics...)
			want := x.wantedIn(c.in, []string{c.filter})
			known := c.end
			if known == nowhere {
				known = max(int64(len(c.topics)), c.from)
			}
			if first, end, indexed := x.findBlocks(7, c.from, &want); first != c.first || end != c.end || indexed != known {
				t.Errorf("blocks %d to %d, known up to %d, want %d to %d and %d", first, end, indexed, c.first, c.end, known)
			}
		})
	}
}

// A block of which a part was not seen is not known, nor is the one behind a gap.
func TestIndexOfPartsOnly(t *testing.T) {
	x := emptyIndex(t, 1<<30)
	g := indexing{x: x, q: &cluster.Queue{Key: 7, Name: cluster.QueueName{Topic: "a"}}}
	for offset := int64(3); offset < 4<<blocks.Shift; offset++ {
		if offset != 2<<blocks.Shift+5 {
			g.add(offset, "a/n")
		}
	}
	want := x.wantedIn("a", []string{"a/x"})
	for block, first := range []int64{0, 2, 2, 4} {
		if got, _, _ := x.findBlocks(7, int64(block), &want); got != first {
			t.Errorf("from block %d on %d may have what is wanted, want %d", block, got, first)
		}
	}
}

// What the broker has dropped is forgotten, and half of the rest when the index is too large.
func TestIndexIsBounded(t *testing.T) {
	x := emptyIndex(t, 1)
	x.fill("a", 0, slices.Repeat([]string{"a/n"}, 100)...)
	x.dropBelowBlock(7, 10)
	want := x.wantedIn("a", []string{"a/x"})
	known := func(from int64) int64 {
		first, _, _ := x.findBlocks(7, from, &want)
		return first - from
	}
	if known(9) != 0 || known(10) != 90 {
		t.Errorf("%d blocks are known from 9 on, and %d from 10 on", known(9), known(10))
	}
	testutil.Must(t, x.db.Flush())
	x.limitSize()
	if known(54) != 0 || known(55) != 45 || x.stats.IndexHalved.Load() != 1 {
		t.Errorf("%d blocks are known from 54 on, and %d from 55 on", known(54), known(55))
	}
}
