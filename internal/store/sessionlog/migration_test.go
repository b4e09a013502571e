package sessionlog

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

var replayFile = flag.String("replays", "testdata/f08bad05/replays.gob.gz", "the output of testdata/f08bad05/record.sh")

// replaySample is a queue that was written by nodes which guessed, disagreed and corrected each
// other, together with the states that version 0.3 derives from it.
type replaySample struct {
	Name          string
	Queue, Queues int
	Entries       []Entry
	Starts        []int               // indexes of the entries at which the log is trimmed
	Batch         int                 // number of entries per Read
	Digests       [][sha256.Size]byte // for each start, a digest of the states after all batches
}

// A synced node has the same state as a synced node of version 0.3, whatever old nodes write, and a
// migration recovers exactly what that version guesses.
func TestReplayMatchesRelease(t *testing.T) {
	f, err := os.Open(*replayFile)
	check(t, err)
	defer f.Close()
	z, err := gzip.NewReader(f)
	check(t, err)
	var samples []replaySample
	check(t, gob.NewDecoder(z).Decode(&samples))
	if len(samples) == 0 {
		t.Fatal("no samples")
	}
	for _, s := range samples {
		for i, start := range s.Starts {
			t.Run(fmt.Sprint(s.Name, " queue ", s.Queue, " from ", start), func(t *testing.T) {
				if digest, state := s.replay(t, start); digest != s.Digests[i] {
					t.Errorf("the states differ from those of 0.3; the last one is:\n%s", state)
				}
			})
		}
	}
}

func (s *replaySample) replay(t *testing.T, start int) (_ [sha256.Size]byte, state string) {
	c, err := Open(Options{Dir: "view", FS: vfs.NewMem(), Queues: s.Queues, Log: new(node)})
	check(t, err)
	defer c.Close()
	if start > 0 {
		check(t, c.Rebuild(s.Queue, s.Entries[start].Offset, true))
		c.queues[s.Queue].snapshots.phase = upgrading
	}
	digest := sha256.New()
	for batch := range slices.Chunk(s.Entries[start:], s.Batch) {
		check(t, c.Read(s.Queue, batch, batch[len(batch)-1].Offset+1, nil))
		state, err = c.describeState(s.Queue)
		check(t, err)
		digest.Write([]byte(state))
	}
	return [sha256.Size]byte(digest.Sum(nil)), state
}
