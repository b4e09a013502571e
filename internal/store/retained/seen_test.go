package retained

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// The smallest view still avoids most lookups for a million topics, and never misses an entry.
func TestSeenTopics(t *testing.T) {
	const queues = 8
	seen := newSeenTopics(&Options{ViewBytes: 3 << 20, Queues: queues})
	var topics []string
	for i := range 1_000_000 {
		if name := fmt.Sprint("status/device-", i); QueueOf(name, queues) == 0 {
			topics = append(topics, name)
		}
	}
	countNew := func() (n int) {
		for _, name := range topics {
			if seen.add(name) {
				n++
			}
		}
		return n
	}

	if n := countNew(); n < len(topics)*85/100 {
		t.Errorf("only %d of %d topics are new", n, len(topics))
	}
	if n := countNew(); n != 0 {
		t.Errorf("%d topics are new for a second time", n)
	}
}

// A view that has only tombstones counts no messages, but is not empty.
func TestInterruptedStartKeepsTombstones(t *testing.T) {
	w, fs := newWorld(t), vfs.NewMem()
	late := w.rec("a", "old", 1, 1)
	w.append(w.rec("a", "", 1, 2))
	v := w.node(Options{FS: fs})
	check(t, v.Read(0, w.log, 1, nil))
	check(t, v.Close())

	w.append(late)
	w.want(w.read(w.node(Options{FS: fs})), "")
}
