//go:build !race || bulk

package local_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// history runs a random workload across crashes. It records the steps that were issued and which of
// them the store acknowledged.
type history struct {
	t     *testing.T
	clock *storetest.Clock
	fs    *crashfs.FS
	opts  workloadConfig
	rng   *rand.Rand
	store *local.Store

	model       *storetest.Model // state after all confirmed steps
	kept        []string         // payloads of the messages among the confirmed steps
	unconfirmed []storetest.Step // steps issued after the confirmed ones
	seq         int

	mu    sync.Mutex
	acked int   // number of unconfirmed steps that were acknowledged; guarded by mu
	wrong error // set if a completion was out of order or unexpected; guarded by mu
}

func newHistory(t *testing.T, seed uint64, opts workloadConfig) *history {
	clock := storetest.NewClock()
	opts.Dir, opts.Clock, opts.DiskReserve = "data", clock.Now, -1
	if opts.CheckInterval == 0 {
		opts.CheckInterval = time.Hour
	}
	return &history{
		t: t, clock: clock, fs: crashfs.New(seed), opts: opts, rng: rand.New(rand.NewPCG(seed, 1)),
		model: storetest.NewModel(),
	}
}

// start opens the store. It should fail only if a fault was injected into the file system.
func (h *history) start() error {
	h.opts.FS = h.fs
	s, err := local.Open(h.opts.Options)
	if err != nil {
		return err
	}
	h.store = s
	return nil
}

// completeStep records the result of a step, and checks that it arrives in order.
func (h *history) completeStep(turn int, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err == nil && h.acked != turn {
		h.wrong = fmt.Errorf("step %d was acknowledged out of order, after %d others", turn, h.acked)
	}
	if err == nil {
		h.acked++
	} else if !errors.Is(err, store.ErrFailed) && !errors.Is(err, store.ErrClosed) {
		h.wrong = fmt.Errorf("a step was refused with %w", err)
	}
}

// steps issues n random steps, a few at a time. It stops early if the store fails.
func (h *history) steps(n int) {
	h.t.Helper()
	script := storetest.Script{Rng: h.rng, Now: h.clock.Now, SessionLog: true}
	for n > 0 && h.store.Err() == nil {
		group := min(n, 1+h.rng.IntN(4))
		n -= group
		var wg sync.WaitGroup
		for range group {
			s := script.Next()
			if s.Message != nil {
				h.seq++
				s.Message.Payload = append(fmt.Appendf(nil, "%06d ", h.seq), make([]byte, h.rng.IntN(h.opts.payload))...)
			}
			will := s.Message != nil && s.Message.Will
			// The store decides whether the will exists from acknowledged changes only, so wait
			// until all earlier steps are acknowledged.
			if will {
				wg.Wait()
			}
			h.unconfirmed = append(h.unconfirmed, s)
			wg.Add(1)
			turn := len(h.unconfirmed) - 1
			done := store.ErrorFunc(func(err error) {
				h.completeStep(turn, err)
				wg.Done()
			})
			if s.Change != nil {
				h.store.Change(s.Change, done, 0)
			} else {
				h.store.Append(s.Message, done, 0)
			}
			if will {
				wg.Wait()
			}
		}
		wg.Wait()
		if h.acked == len(h.unconfirmed) {
			h.confirm(len(h.unconfirmed))
			h.clock.Advance(time.Duration(h.rng.IntN(500)) * time.Millisecond)
		}
	}
	if h.wrong != nil {
		h.t.Fatal(h.wrong)
	}
}

// confirm applies the first n unconfirmed steps to the model and discards the rest.
func (h *history) confirm(n int) {
	h.kept = h.applySteps(h.model, n)
	h.unconfirmed, h.acked = nil, 0
}

// applySteps applies the first n unconfirmed steps to m, and returns the payloads that the log
// should then contain.
func (h *history) applySteps(m *storetest.Model, n int) []string {
	kept := slices.Clip(h.kept)
	for _, s := range h.unconfirmed[:n] {
		if m.Do(s, h.clock.Now()) {
			kept = append(kept, string(s.Message.Payload))
		}
	}
	return kept
}

// stop closes the store and ignores any error.
func (h *history) stop() {
	if h.store != nil {
		h.store.Close() //nolint:errcheck // a failed store returns an error
		h.store = nil
	}
}

// check opens the store and verifies its contents. It must hold every acknowledged step, followed
// by a prefix of the unacknowledged steps, and nothing else. The steps that it holds then count as
// confirmed.
func (h *history) check() {
	h.t.Helper()
	if err := h.start(); err != nil {
		h.t.Fatalf("open after the fault: %v", err)
	}
	end := h.probe()
	got := h.read()
	var why []string
	for n := h.acked; n <= len(h.unconfirmed); n++ {
		model := h.model.Clone()
		kept := h.applySteps(model, n)
		model.Open(end, h.clock.Now().UnixMilli())
		err := storetest.Compare(h.store, model, h.clock.Now())
		if err == nil {
			err = checkSuffix(got, kept)
		}
		if err == nil {
			h.model, h.kept, h.unconfirmed, h.acked = model, kept, nil, 0
			return
		}
		why = append(why, fmt.Sprintf("with %d of %d unacknowledged steps: %v", n-h.acked, len(h.unconfirmed)-h.acked, err))
	}
	h.t.Fatalf("the store does not match the acknowledged steps:\n%s", strings.Join(why, "\n"))
}

// checkSuffix checks that got is a suffix of want, because retention may have deleted the oldest
// messages.
func checkSuffix(got, want []string) error {
	if len(got) > len(want) || !slices.Equal(got, want[len(want)-len(got):]) {
		return fmt.Errorf("the %d messages read are not a suffix of the %d written", len(got), len(want))
	}
	return nil
}

// read returns the payloads of all messages in the segments. It ignores the messages kept from
// deleted segments, which TestCrashWhileKeepingPendingMessages covers.
func (h *history) read() []string {
	h.t.Helper()
	for {
		first := h.store.Stats().First
		out := h.readFrom(first)
		if h.store.Stats().First == first {
			return out
		}
	}
}

func (h *history) readFrom(first int64) (out []string) {
	h.t.Helper()
	for from := (store.Position{Offset: first}); ; {
		recs, next, missed, err := h.store.Read(from, &store.Query{Filters: []string{"#"}, Match: func(string) bool { return true }}, 1000)
		if err != nil || (missed > 0 && h.opts.RetentionBytes == 0) {
			h.t.Fatalf("read from %d: missed %d, error %v", from.Offset, missed, err)
		}
		for i := range recs {
			out = append(out, string(recs[i].Payload))
		}
		if next == from.Offset {
			return out
		}
		from.Offset = next
	}
}

// probe checks that the store accepts writes, and returns where the log ended when the store was
// opened.
func (h *history) probe() []store.Position {
	h.t.Helper()
	var writes store.WriteGroup
	h.store.Change(&store.Change{Kind: store.Connect, Client: "probe"}, writes.Add(), 0)
	h.store.Change(&store.Change{Kind: store.Checkpoint}, writes.Add(), 0)
	testutil.Must(h.t, writes.Wait())
	s, err := h.store.Load("probe")
	if err != nil || s == nil {
		h.t.Fatalf("load: %v, %v", s, err)
	}
	testutil.Must(h.t, change(h.store, &store.Change{Kind: store.Remove, Client: "probe"}))
	return s.SentUpTo
}

// workload opens the store, runs some steps and closes it, twice.
func (h *history) workload() error {
	for range 2 {
		if err := h.start(); err != nil {
			return err
		}
		h.model.Open(nil, h.clock.Now().UnixMilli())
		h.steps(30)
		failed := h.store.Err()
		h.stop()
		if failed != nil {
			return failed
		}
	}
	return nil
}

// workloadConfig configures the store and the workload.
type workloadConfig struct {
	local.Options
	payload int   // maximum payload size in bytes
	step    int64 // distance between the operations that get a fault; 0 means 1
}

// small returns a configuration with segments so small that a few dozen steps fill several of them.
func small() workloadConfig {
	return workloadConfig{Options: local.Options{SegmentSize: 4096, RecentBytes: 2048, MaxRecord: 64 << 10}, payload: 500}
}

// large returns a configuration whose batches span many disk blocks. Any subset of those blocks may
// survive a crash.
func large() workloadConfig {
	return workloadConfig{Options: local.Options{SegmentSize: 64 << 10, RecentBytes: 2048, MaxRecord: 64 << 10}, payload: 9000, step: 3}
}

// withRetention returns a configuration in which retention constantly deletes segments.
func withRetention() workloadConfig {
	s := small()
	s.RetentionBytes, s.CheckInterval, s.step = 8192, time.Millisecond, 3
	return s
}

// atEveryOperation calls f with a new history for n = 1, 2, 3 and so on, until f reports that the
// workload ended before operation n. With set.step or -short, the seed determines which
// operations are tried.
func atEveryOperation(t *testing.T, set workloadConfig, f func(h *history, n int64) (happened bool)) {
	for _, seed := range testutil.Seeds(t, 1, 1) {
		step := max(set.step, 1) * testutil.Short[int64](7, 1)
		n := 1 + int64(seed%uint64(step))
		for ; f(newHistory(t, seed, set), n); n += step {
			if t.Failed() {
				t.Fatalf("seed %d, operation %d", seed, n)
			}
		}
		if n < 20 {
			t.Fatalf("seed %d: the workload has only %d operations", seed, n)
		}
		t.Logf("seed %d: %d operations", seed, n)
	}
}

// A crash at any file operation loses nothing that was acknowledged and adds nothing that was not
// written. This covers the log and the view, both during Open and afterwards, as well as a second
// crash during recovery.
func TestCrashAtEveryOperation(t *testing.T) {
	for name, set := range map[string]workloadConfig{"small segments": small(), "large batches": large(), "retention": withRetention()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			atEveryOperation(t, set, func(h *history, n int64) bool {
				h.fs.Set(crashfs.Fault{At: n})
				h.workload() //nolint:errcheck // the crash may surface anywhere
				h.stop()
				happened := h.fs.Crashed()
				h.fs = h.fs.Restart()
				if n%3 == 0 {
					h.fs.Set(crashfs.Fault{At: 1 + h.rng.Int64N(25)})
					h.start() //nolint:errcheck // recovery may hit the injected fault
					h.stop()
					h.fs = h.fs.Restart()
				}
				h.check()
				h.steps(10)
				h.stop()
				h.check()
				h.stop()
				return happened
			})
		})
	}
}

// An error in any file operation either fails the store or is harmless. Everything that was
// acknowledged survives, even a power loss after the restart. A segment is never synced again after
// a failed sync, because the retry would falsely report success.
func TestErrorAtEveryOperation(t *testing.T) {
	for _, c := range []struct {
		name  string
		fault crashfs.Fault
		set   workloadConfig
	}{
		{"EIO", crashfs.Fault{Err: syscall.EIO}, small()},
		{"EIO in batches of many disk blocks", crashfs.Fault{Err: syscall.EIO}, large()},
		{"EIO with retention", crashfs.Fault{Err: syscall.EIO}, withRetention()},
		{"ENOSPC", crashfs.Fault{Err: syscall.ENOSPC, Ops: crashfs.OpWrite | crashfs.OpMeta}, small()},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			atEveryOperation(t, c.set, func(h *history, n int64) bool {
				fault := c.fault
				fault.At = n
				h.fs.Set(fault)
				h.workload() //nolint:errcheck // the error may surface anywhere, or not at all
				h.stop()
				happened := h.fs.Clear()
				h.check() // restart the process
				h.stop()
				for _, name := range h.fs.Retried() {
					if strings.HasPrefix(name, "data/log/") {
						t.Errorf("%s was synced again after a failed sync", name)
					}
				}
				h.fs = h.fs.Restart() // simulate a power loss
				h.check()
				h.stop()
				return happened
			})
		})
	}
}
