//go:build !race || bulk

package index

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// After any sequence of appends, crashes and file corruption, a reader finds the same messages as a
// scan.
func TestIndexEqualsScan(t *testing.T) {
	for _, seed := range testutil.Seeds(t, 12, 300) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			fs := vfs.NewCrashableMem()
			o := Options{FS: fs, MemtableRecords: 1 << (4 + rng.IntN(8))}
			if rng.IntN(4) == 0 {
				o.MaxBytes = 40 << 10
			}
			h := &history{fixture: newFixture(t, o), rng: rng, fs: fs, oldest: map[store.Queue]int64{}}
			for range 150 {
				h.step()
			}
		})
	}
}

const queues = 3

type history struct {
	*fixture
	rng    *rand.Rand
	fs     *vfs.MemFS
	oldest map[store.Queue]int64
}

func (h *history) step() {
	q := store.Queue(h.rng.IntN(queues))
	switch n := h.rng.IntN(100); {
	case n < 45:
		h.publish(q, h.topics()...)
	case n < 52: // messages arrive while the node is not consuming the queue
		h.write(q, h.end(q), h.topics()...)
	case n < 54: // logical offsets jump after a truncation
		from := h.end(q)
		records := h.write(q, from+1<<44, h.topics()...)
		if h.rng.IntN(2) == 0 {
			h.x.Add(q, Range{from, h.end(q)}, records)
		}
	case n < 57:
		h.oldest[q] = max(h.oldest[q], h.offset(q))
		h.x.Trim(h.oldest)
	case n < 61:
		h.crash()
	case n < 64:
		h.x.Close()
		h.damage()
		h.restart()
	default:
		filters := make([]string, 1+h.rng.IntN(3)*h.rng.IntN(8))
		for i := range filters {
			filters[i] = h.filter()
		}
		h.check(q, max(h.oldest[q], h.offset(q)*int64(h.rng.IntN(2))), filters...)
	}
}

// offset returns the offset of a random record.
func (h *history) offset(q store.Queue) int64 {
	if log := h.log(q); len(log) > 0 {
		return log[h.rng.IntN(len(log))].Offset
	}
	return 0
}

func (h *history) levels() []string {
	depth := 1 + h.rng.IntN(4)
	if h.rng.IntN(30) == 0 {
		depth += maxLevels - 2
	}
	levels := make([]string, depth)
	for i := range levels {
		levels[i] = []string{"a", "a", "a", "b", "", "$s", fmt.Sprint(h.rng.IntN(30))}[h.rng.IntN(7)]
	}
	return levels
}

// topics returns random topics, including repeated ones and empty ones, which no reader should
// find.
func (h *history) topics() []string {
	topics := make([]string, 1+h.rng.IntN(1<<h.rng.IntN(11)))
	for i := range topics {
		switch n := h.rng.IntN(10); {
		case n == 0:
		case n < 4 && i > 0:
			topics[i] = topics[i-1]
		default:
			topics[i] = strings.Join(h.levels(), "/")
		}
	}
	return topics
}

func (h *history) filter() string {
	levels := h.levels()
	for i := range levels {
		if h.rng.IntN(4) == 0 {
			levels[i] = "+"
		}
	}
	if h.rng.IntN(4) == 0 {
		levels = append(levels[:h.rng.IntN(len(levels)+1)], "#")
	}
	return strings.Join(levels, "/")
}

// crash discards unsynced data, possibly in the middle of a merge. It also truncates the logs, and
// new messages may reuse those offsets before the index is reopened.
func (h *history) crash() {
	image := h.fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: h.rng.IntN(101), RNG: h.rng})
	h.x.Close()
	h.fs, h.opts.FS = image, image
	for q := range store.Queue(queues) {
		log := h.log(q)
		h.logs[q] = slices.Clone(log[:max(countBelow(log, h.oldest[q]+1), len(log)-h.rng.IntN(2)*h.rng.IntN(500))])
		if h.rng.IntN(2) == 0 {
			h.write(q, h.end(q), h.topics()...)
		}
	}
	h.restart()
}

func (h *history) damage() {
	for _, path := range h.runFiles() {
		if b, err := h.fs.UnsafeGetFileDataBuffer(path); err == nil && h.rng.IntN(3) == 0 {
			at := h.rng.IntN(len(b))
			b[at] ^= 1 << h.rng.IntN(8)
			clear(b[at+1:][:min(len(b)-at-1, h.rng.IntN(2)*4096)])
		}
	}
}

func (h *history) restart() {
	h.open()
	for q := range store.Queue(queues) {
		log := h.log(q)
		testutil.Must(h.tb, h.x.Verify(q, func(offset int64, sum uint64) (bool, error) {
			i := countBelow(log, offset)
			return i < len(log) && log[i].Offset == offset && log[i].Sum == sum, nil
		}))
	}
}
