package changelog

// This file writes replays.gob.gz; see record.sh. It runs in a checkout of f08bad05.

import (
	"compress/gzip"
	"crypto/sha256"
	"encoding/gob"
	"flag"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

type replaySample struct {
	Name          string
	Queue, Queues int
	Entries       []Entry
	Starts        []int
	Batch         int
	Digests       [][sha256.Size]byte
}

var (
	samples     []replaySample
	sampleFile  = flag.String("out", "", "")
	sampleSeeds = flag.Uint64("seeds", 1, "")
)

func (w *world) record() {
	for q, log := range w.log {
		entries := slices.DeleteFunc(slices.Clone(log), func(e Entry) bool { return e.Data == nil })
		trimmed := slices.IndexFunc(entries, func(e Entry) bool { return e.Offset >= w.first })
		if w.legacy && slices.ContainsFunc(entries, func(e Entry) bool { return kind(e.Data[1]) > kindFence }) {
			recordSample(w.t, replaySample{w.t.Name(), q, worldQueues, entries, []int{0, max(trimmed, 1)}, 1 + len(entries)/200, nil})
		}
	}
}

func recordSample(t *testing.T, s replaySample) {
	for _, start := range s.Starts {
		c, err := Open(Options{Dir: "view", FS: vfs.NewMem(), Queues: s.Queues, Log: new(node)})
		check(t, err)
		if start > 0 {
			check(t, c.Rebuild(s.Queue, s.Entries[start].Offset, true))
			c.queues[s.Queue].snapshots.phase = upgrading
		}
		digest := sha256.New()
		for batch := range slices.Chunk(s.Entries[start:], s.Batch) {
			check(t, c.Read(s.Queue, batch, batch[len(batch)-1].Offset+1, nil))
			state, err := c.describeState(s.Queue)
			check(t, err)
			digest.Write([]byte(state))
		}
		s.Digests = append(s.Digests, [sha256.Size]byte(digest.Sum(nil)))
		check(t, c.Close())
	}
	samples = append(samples, s)
}

func TestRecord(t *testing.T) {
	for seed := range *sampleSeeds {
		s := newSim(seed, simLegacy)
		for range 3 {
			for range simSteps {
				s.step()
			}
			if s.steps == simSteps && seed > 0 {
				s.heal()
			}
		}
		s.close()
		for q := range s.log {
			if n := len(s.log[q].entries); n > 4 {
				starts := []int{0, 1, n / 4, n / 2, n * 3 / 4}
				recordSample(t, replaySample{fmt.Sprint("seed ", seed), q, simQueues, s.log[q].entries, starts, 32, nil})
			}
		}
	}
	f, err := os.Create(*sampleFile)
	check(t, err)
	z := gzip.NewWriter(f)
	check(t, gob.NewEncoder(z).Encode(samples))
	check(t, z.Close())
	check(t, f.Close())
}
