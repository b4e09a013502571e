package retained

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func recordsOf(t *testing.T, c *Compaction) (all [][]byte) {
	for after := ""; ; {
		recs, next, err := c.Records(after)
		check(t, err)
		for _, rec := range recs {
			all = append(all, rec.Data)
		}
		if next == "" {
			return all
		}
		after = next
	}
}

func (w *world) plan(v *View) *Compaction {
	c, err := w.read(v).PlanCompaction([]int{0}, w.elapsed())
	check(w.t, err)
	return c
}

// finish returns the new starting point, or 0.
func (w *world) finish(c *Compaction) int64 {
	starts, err := c.Finish()
	check(w.t, err)
	if len(starts) == 0 {
		return 0
	}
	c.v.ForgetHistory(0, starts[0].Offset)
	return starts[0].Offset
}

// compact does what a node does periodically, and returns the new starting point, or 0.
func (w *world) compact(v *View) int64 {
	if !w.read(v).MayCompact([]int{0}, w.elapsed()) {
		return 0
	}
	c := w.plan(v)
	w.append(recordsOf(w.t, c)...)
	w.read(v)
	return w.finish(c)
}

func (w *world) set(topic, payload string) { w.append(w.rec(topic, payload, 1, int64(len(w.log)))) }

// churn appends history that is worth skipping, and lets it settle in the view.
func (w *world) churn(v *View) {
	for range 2 * minObsolete {
		w.set("hot", "h")
	}
	w.read(v)
	w.now += tombstoneTTL
}

func (w *world) skip(v *View, start int64) *View {
	check(w.t, v.SkipAhead(0, start, 0))
	return w.read(v)
}

func TestCostOfCompaction(t *testing.T) {
	const topics = 200
	rng := rand.New(rand.NewPCG(1, 1))
	for _, c := range []struct {
		name              string
		topic             func(i int) int
		rewrites, records float64 // at most, per update and per value
	}{
		{"in turn", func(i int) int { return i % topics }, 0.02, 1.4},
		{"at random", func(int) int { return rng.IntN(topics) }, 0.15, 1.9},
		{"one topic", func(int) int { return 0 }, 0.4, 4},
	} {
		for _, rounds := range []int{3, 10, 40} {
			w := newWorld(t)
			v, start := w.node(Options{}), int64(0)
			for i := range topics {
				w.set(fmt.Sprint(i), "v")
			}
			updates := rounds * topics
			for i := range updates {
				w.set(fmt.Sprint(c.topic(i)), "v")
				if i%20 == 0 {
					start = max(start, w.compact(v))
				}
			}
			w.read(v)
			w.now += tombstoneTTL
			start = max(start, w.compact(v))

			joined := w.skip(w.node(Options{}), start)
			w.want(joined, listRetained(t, v))
			rewrites, read := len(w.log)-updates-topics, joined.Stats().Read.Load()
			t.Logf("%s, %d rounds: %d rewritten, %d read", c.name, rounds, rewrites, read)
			if float64(rewrites) > c.rewrites*float64(updates) || float64(read) > c.records*topics {
				t.Error("that is too many")
			}
		}
	}
}

func TestCompactionLeavesValuesAlone(t *testing.T) {
	t.Run("renewed", func(t *testing.T) {
		w := newWorld(t)
		v := w.node(Options{})
		for i := range 100 {
			w.set(fmt.Sprint(i), "v")
		}
		for _, en := range w.log[1:] {
			w.append(rewritten(en.Data))
		}
		w.read(v)
		w.now += tombstoneTTL
		if recs := recordsOf(t, w.plan(v)); len(recs) > 0 {
			t.Errorf("%d records are rewritten although no value has changed", len(recs))
		}
	})
	t.Run("large", func(t *testing.T) {
		w := newWorld(t)
		v := w.node(Options{})
		w.set("firmware", strings.Repeat("x", 100_000))
		w.churn(v)
		if recs := recordsOf(t, w.plan(v)); len(recs) > 0 {
			t.Errorf("%d records are rewritten to skip fewer bytes", len(recs))
		}
	})
}

func TestStartNeedsItsRecords(t *testing.T) {
	w := newWorld(t)
	v := w.node(Options{})
	w.set("cold", "c")
	w.churn(v)
	w.now--
	if start := w.compact(v); start != 0 {
		t.Errorf("the log starts at %d while late records can still arrive", start)
	}

	w.now++
	unread, truncated := w.plan(v), w.plan(v)
	w.append(recordsOf(t, unread)...)
	if start := w.finish(unread); start != 0 {
		t.Errorf("the log starts at %d before the records have been read back", start)
	}

	check(t, v.Rebuild(0, 0, false))
	w.read(v)
	if start := w.finish(truncated); start != 0 {
		t.Errorf("the log starts at %d, which was chosen before a truncation", start)
	}
}

func TestStartDoesNotReviveLateRecord(t *testing.T) {
	for _, c := range []struct {
		name     string
		winner   store.Message
		queue    store.Queue
		mayStart bool // between the two records
	}{
		{"deletion", store.Message{}, 2, false},
		{"expiring value", store.Message{Payload: []byte("new"), Expires: 1}, 2, false},
		{"value after a failover", store.Message{Payload: []byte("new")}, 3, false},
		{"lasting value", store.Message{Payload: []byte("new")}, 2, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t)
			v, late := w.node(Options{}), w.rec("t", "old", 2, 1)
			c.winner.Topic = "t"
			winner := AppendRecord(nil, &c.winner, w.now+1)
			SetPosition(winner, store.Position{Queue: c.queue, Offset: 2})
			w.append(winner)
			w.churn(v)
			w.now -= tombstoneTTL / 2
			w.append(late)
			w.read(v)
			w.now += tombstoneTTL / 2

			start := w.compact(v)
			if (start > 0) != c.mayStart {
				t.Errorf("the log starts at %d", start)
			}
			w.want(w.skip(w.node(Options{}), start), listRetained(t, v))
		})
	}
}

func TestHistorySurvivesRestart(t *testing.T) {
	for _, isFromOldVersion := range []bool{false, true} {
		w, fs := newWorld(t), vfs.NewMem()
		v := w.node(Options{FS: fs})
		w.churn(v)
		if isFromOldVersion {
			check(t, v.write(0, func(t *txn) error {
				t.qu.history = loadHistory(nil, &t.qu, 0)
				return nil
			}))
		}
		check(t, v.Flush())
		check(t, v.Close())

		v = w.node(Options{FS: fs})
		w.now += tombstoneTTL
		if start := w.compact(v); start != 2*minObsolete {
			t.Errorf("the log starts at %d, want %d", start, 2*minObsolete)
		}
	}
}

func TestViewWithOnlyCopyDoesNotSkip(t *testing.T) {
	for name, origin := range map[string]int64{"trimmed before the lineage began": 1, "truncated": 0} {
		w := newWorld(t)
		w.set("only", "copy")
		v := w.read(w.node(Options{}))
		if name == "truncated" {
			check(t, v.Rebuild(0, 0, false))
		}
		check(t, v.SkipAhead(0, 50, origin))
		check(t, v.Begin(0))
		w.want(v, "only=copy")
	}
}

// A node of 0.5 renews its values before it has read what has replaced them.
func TestStaleCopyLosesAgainstCopy(t *testing.T) {
	w := newWorld(t)
	v := w.node(Options{})
	w.append(w.rec("t", "old", 2, 1))
	w.now += 2 * tombstoneTTL
	w.append(w.rec("t", "new", 3, 1))
	w.churn(v)
	joined := w.skip(w.node(Options{}), w.compact(v))

	w.append(rewritten(w.log[0].Data))
	w.want(w.read(joined), "hot=h t=new")
}

// A deletion that has overtaken a copy neither prevents a skip nor is forgotten in it.
func TestSkipKeepsContestedTombstone(t *testing.T) {
	w := newWorld(t)
	w.set("t", "v")
	w.set("t", "")
	w.append(rewritten(w.log[0].Data))
	v := w.read(w.node(Options{}))
	w.set("skipped", "v")
	w.skip(v, int64(len(w.log)))

	w.append(rewritten(w.log[0].Data))
	w.want(w.read(v), "")
}

// Another queue, or the timer, may trigger a renewal at any time.
func TestViewRenewsNothingBeforeItHasCaughtUp(t *testing.T) {
	w := newWorld(t)
	w.set("deleted", "since")
	v := w.read(w.node(Options{}))
	check(t, v.Rebuild(0, 0, false))
	if recs, _, err := v.Renew("", &RenewOptions{Queues: make([]view.RefreshCutoff, 1)}); err != nil || len(recs) > 0 {
		t.Errorf("Renew = %d records, %v", len(recs), err)
	}
}

// Views that join, return or reread the log agree with one that has read every record.
func TestStartingPointsAreExact(t *testing.T) {
	for _, seed := range testutil.Seeds(t, 4, 20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w, rng := newWorld(t), rand.New(rand.NewPCG(seed, 4))
			small := Options{ViewBytes: 1 << 20}
			full, returning, starts := w.node(small), w.node(small), 0
			late := map[int][][]byte{} // by the step at which they are stored
			for step := range 1500 {
				delay := 0
				if rng.IntN(8) == 0 {
					delay = rng.IntN(12)
				}
				// The topics in use drift, so that later updates do not hide a wrong value.
				late[step+delay] = append(late[step+delay], randomRecord(w, rng, step))
				w.append(late[step]...)
				w.now += 20_000

				start := w.compact(full)
				if start == 0 {
					continue
				}
				starts++
				want, joined := listRetained(t, full), w.skip(w.node(small), start)
				w.want(joined, want)
				if next, _ := returning.Next(0); next < start {
					w.want(w.skip(returning, start), want)
				}
				if starts%4 == 0 {
					check(t, joined.Rebuild(0, 0, false))
					w.want(w.read(joined), want)
				}
				check(t, joined.Close())
			}
			if starts < 4 {
				t.Errorf("only %d starting points were set", starts)
			}
		})
	}
}

func randomRecord(w *world, rng *rand.Rand, step int) []byte {
	m := &store.Message{Topic: fmt.Sprint((step/15 + rng.IntN(2)) % 12), Payload: fmt.Append(nil, step)}
	switch rng.IntN(4) {
	case 0:
		m.Payload = nil
	case 1:
		m.Expires = w.now + 60_000
	}
	rec := AppendRecord(nil, m, w.now)
	const failoverInterval = 170
	SetPosition(rec, store.Position{Queue: store.Queue(step / failoverInterval % 2), Offset: int64(step)})
	return rec
}

func TestHistoryIsBounded(t *testing.T) {
	const records = 100_000
	var h history
	for offset := range int64(records) {
		h.add(&entry{head: head{offset: offset, stored: 1}}, 0)
	}
	isCoarse := func(s span) bool { return s.records > max(2*minSpanRecords, (records-s.end)/2) }
	if len(h.spans) > maxSpans || sum(h.spans).records != records || slices.ContainsFunc(h.spans, isCoarse) {
		t.Errorf("spans = %v", h.spans)
	}
}
