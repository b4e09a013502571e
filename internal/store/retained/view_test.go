package retained

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// world is a log with one queue, and the clock of the views that read it.
type world struct {
	t    *testing.T
	log  []view.Entry
	now  int64
	late []store.Record
}

func newWorld(t *testing.T) *world { return &world{t: t, now: 1_700_000_000_000} }

func (w *world) elapsed() time.Duration { return time.Duration(w.now) * time.Millisecond }

func (w *world) node(o Options) *View {
	w.t.Helper()
	if o.FS == nil {
		o.FS = vfs.NewMem()
	}
	o.Dir, o.Queues, o.Now, o.Logger = "view", max(o.Queues, 1), func() int64 { return w.now }, slog.New(slog.DiscardHandler)
	o.Late = func(rec *store.Record) { w.late = append(w.late, *rec) }
	o.Elapsed = w.elapsed
	o.Failed = func(err error) { w.t.Error(err) }
	v, err := Open(o)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() {
		if err := v.Close(); err != nil {
			w.t.Error(err)
		}
	})
	return v
}

// rec returns a record for a message of topic that is stored at offset in queue q.
func (w *world) rec(topic, payload string, q store.Queue, offset int64) []byte {
	m := &store.Message{Topic: topic, Payload: []byte(payload), QoS: 1}
	b := AppendRecord(nil, m, w.now)
	SetPosition(b, store.Position{Queue: q, Offset: offset})
	return b
}

func rewritten(rec []byte) []byte {
	rec = slices.Clone(rec)
	rec[atFlags] |= flagRewritten
	return rec
}

// append appends records to the log, one second apart.
func (w *world) append(recs ...[]byte) {
	for _, rec := range recs {
		w.now += 1000
		w.log = append(w.log, view.Entry{Offset: int64(len(w.log)), Time: w.now, Data: rec})
	}
}

// read feeds the view all log records that it has not read yet.
func (w *world) read(v *View) *View {
	w.t.Helper()
	next, _ := v.Next(0)
	check(w.t, v.Read(0, w.log[next:], int64(len(w.log)), nil))
	check(w.t, v.Begin(0))
	return v
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// listRetained returns the retained messages in order, as space-separated topic=payload pairs.
func listRetained(t *testing.T, v *View) string {
	t.Helper()
	var all []string
	for after := ""; ; {
		recs, next, err := v.Find("#", after, 1000)
		check(t, err)
		for _, r := range recs {
			all = append(all, r.Topic+"="+string(r.Payload))
		}
		after = next
		if next == "" {
			return strings.Join(all, " ")
		}
	}
}

func (w *world) want(v *View, want string) {
	w.t.Helper()
	if got := listRetained(w.t, v); got != want {
		w.t.Errorf("retained messages = %q, want %q", got, want)
	}
}

// The newest message is retained, regardless of the order of the records.
func TestNewestMessageWins(t *testing.T) {
	type rec struct {
		payload string
		q       store.Queue
		offset  int64
		again   bool
	}
	for name, c := range map[string]struct {
		log  []rec
		want string
	}{
		"in order":                      {[]rec{{"a", 1, 5, false}, {"b", 1, 6, false}}, "t=b"},
		"older record arrives late":     {[]rec{{"b", 1, 6, false}, {"a", 1, 5, false}}, "t=b"},
		"twice":                         {[]rec{{"b", 1, 6, false}, {"b", 1, 6, false}}, "t=b"},
		"ended":                         {[]rec{{"a", 1, 5, false}, {"", 1, 6, false}}, ""},
		"older record after a deletion": {[]rec{{"", 1, 6, false}, {"a", 1, 5, false}}, ""},
		"newer record after a deletion": {[]rec{{"", 1, 6, false}, {"a", 1, 7, false}}, "t=a"},
		"moved to another queue":        {[]rec{{"a", 1, 5, false}, {"b", 2, 1, false}}, "t=b"},
		"moved, then a late record from the first queue":       {[]rec{{"a", 1, 5, false}, {"b", 2, 1, false}, {"x", 1, 4, false}}, "t=b"},
		"moved back to the first queue":                        {[]rec{{"a", 1, 5, false}, {"b", 2, 1, false}, {"c", 1, 6, false}}, "t=c"},
		"moved back, then a late record from the second queue": {[]rec{{"b", 2, 2, false}, {"c", 1, 6, false}, {"x", 2, 1, false}}, "t=c"},
		"rewritten record after a move":                        {[]rec{{"b", 2, 1, false}, {"a", 1, 5, true}}, "t=b"},
		"both records rewritten":                               {[]rec{{"a", 1, 5, true}, {"b", 2, 1, true}}, "t=b"},
		"after the message log was truncated":                  {[]rec{{"a", 1, 50, false}, {"b", 1, 1<<44 + 3, false}}, "t=b"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			var recs [][]byte // with one publish time, which therefore decides nothing
			for _, r := range c.log {
				b := w.rec("t", r.payload, r.q, r.offset)
				if r.again {
					b = rewritten(b)
				}
				recs = append(recs, b)
			}
			w.append(recs...)
			w.want(w.read(w.node(Options{})), c.want)
		})
	}
}

// After a truncation, the log may have only a copy of a topic's first message in another queue.
func TestCopyOfTruncatedRecordWins(t *testing.T) {
	w := newWorld(t)
	w.append(w.rec("created", "", 1, 5), w.rec("deleted", "old", 1, 6), w.rec("updated", "old", 1, 7))
	w.append(rewritten(w.rec("created", "new", 2, 1)), rewritten(w.rec("deleted", "", 2, 2)), rewritten(w.rec("updated", "new", 2, 3)))
	w.want(w.read(w.node(Options{})), "created=new updated=new")
}

// All nodes reach the same state, whatever the order of the records and however they batch their
// reads. Within one queue, each topic retains its last message.
func TestAllNodesAgree(t *testing.T) {
	for seed := range uint64(30) {
		rng := rand.New(rand.NewPCG(seed, 1))
		w := newWorld(t)
		last := map[string]string{}
		var recs [][]byte
		for offset := range int64(200) {
			topic, payload := fmt.Sprint("t/", rng.IntN(8)), fmt.Sprint(offset)
			if rng.IntN(5) == 0 {
				payload = ""
			}
			last[topic] = payload
			recs = append(recs, w.rec(topic, payload, 1, offset))
		}
		for i := range recs { // delay each record by a few positions
			j := min(i+rng.IntN(6), len(recs)-1)
			recs[i], recs[j] = recs[j], recs[i]
		}
		w.append(recs...)
		inOneRead := w.read(w.node(Options{}))
		fs := vfs.NewMem()
		parts := w.node(Options{FS: fs})
		for at := 0; at < len(w.log); {
			end := min(at+1+rng.IntN(20), len(w.log))
			check(t, parts.Read(0, w.log[at:end], int64(end), nil))
			at = end
			if rng.IntN(5) == 0 {
				check(t, parts.Close())
				parts = w.node(Options{FS: fs})
			}
		}
		var want []string
		for topic, payload := range last {
			if payload != "" {
				want = append(want, topic+"="+payload)
			}
		}
		slices.Sort(want)
		w.want(inOneRead, strings.Join(want, " "))
		w.want(parts, strings.Join(want, " "))
		if n := inOneRead.Stats().Messages.Load(); n != int64(len(want)) || parts.Stats().Messages.Load() != n ||
			parts.Stats().Bytes.Load() != inOneRead.Stats().Bytes.Load() {
			t.Errorf("seed %d: counted %d messages, want %d", seed, n, len(want))
		}
	}
}

// A tombstone is kept while an older record may still arrive, and is purged afterwards. If an older
// record does arrive, the tombstone is rewritten.
func TestTombstones(t *testing.T) {
	w := newWorld(t)
	v := w.node(Options{})
	w.append(w.rec("t", "", 1, 6))
	w.read(v)
	w.now += tombstoneTTL - 5000
	w.append(w.rec("t", "old", 1, 5))
	w.want(w.read(v), "")
	if recs := w.renew(v, true, 0); len(recs) != 1 {
		t.Fatalf("%d records need rewriting, want 1", len(recs))
	} else {
		w.append(recs...)
	}
	w.read(v)
	if recs := w.renew(v, true, 0); len(recs) != 0 {
		t.Errorf("%d records need rewriting, want 0", len(recs))
	}
	w.now += tombstoneTTL
	w.append(w.rec("other", "x", 1, 7))
	w.read(v)
	check(t, kv.Each(v.db, []byte{keyTombstone}, func(key, _ []byte) error { return fmt.Errorf("%q was not purged", key) }))
	check(t, kv.Each(v.db, []byte{keyTombstoneTime}, func(key, _ []byte) error { return fmt.Errorf("%q was not purged", key) }))
}

// renew returns all records that Renew wants to rewrite. The dropped argument is the time before
// which records count as already trimmed.
func (w *world) renew(v *View, chosen bool, dropped int64) [][]byte {
	w.t.Helper()
	d := RenewOptions{
		Queues: []view.RefreshCutoff{{Before: w.now - 36*3600_000, Dropped: dropped}}, Chosen: func(string) bool { return chosen },
	}
	var all [][]byte
	for after := ""; ; {
		recs, next, err := v.Renew(after, &d)
		check(w.t, err)
		for _, rec := range recs {
			all = append(all, rec.Data)
		}
		after = next
		if next == "" {
			return all
		}
	}
}

// Old records are rewritten once, by the responsible node. A node that reads only the rewritten
// records has the same messages.
func TestRenew(t *testing.T) {
	w := newWorld(t)
	one, two := w.node(Options{}), w.node(Options{})
	w.append(w.rec("a", "1", 1, 5), w.rec("b", "2", 1, 6), w.rec("c", "", 1, 7))
	w.read(one)
	w.read(two)
	w.now += 40 * 3600_000
	w.append(w.rec("d", "new", 1, 8))
	w.read(one)
	w.read(two)
	first := len(w.log)
	if recs := w.renew(two, false, 0); len(recs) != 0 {
		t.Fatalf("a node that is not responsible rewrites %d records, want 0", len(recs))
	}
	if recs := w.renew(two, false, w.now); len(recs) != 2 {
		t.Fatalf("a node rewrites %d trimmed records, want 2, because the responsible node may not have them", len(recs))
	}
	w.append(w.renew(one, true, 0)...)
	if n := len(w.log) - first; n != 2 {
		t.Fatalf("%d records were rewritten, want 2", n)
	}
	w.read(one)
	w.read(two)
	if recs := w.renew(two, true, 0); len(recs) != 0 {
		t.Errorf("another node wants to rewrite %d records, want 0", len(recs))
	}
	fresh := w.node(Options{})
	check(t, fresh.Rebuild(0, int64(first), true))
	w.read(fresh)
	w.want(fresh, "a=1 b=2")
	w.append(w.rec("a", "newer", 1, 9))
	w.want(w.read(fresh), "a=newer b=2")
}

// A node rewrites the truncated records that it had read, even if it is not responsible for their
// topics.
func TestLogTruncated(t *testing.T) {
	w := newWorld(t)
	v := w.node(Options{})
	w.append(w.rec("a", "1", 1, 5), w.rec("b", "2", 1, 6), w.rec("c", "3", 1, 7))
	w.read(v)
	w.log = w.log[:1]
	check(t, v.Rebuild(0, 0, false))
	if next, _ := v.Next(0); next != 0 {
		t.Fatalf("Next = %d, want 0", next)
	}
	w.append(w.rec("c", "other", 1, 8))
	w.want(w.read(v), "a=1 b=2 c=other")
	recs := w.renew(v, false, 0)
	if len(recs) != 1 {
		t.Fatalf("%d records are rewritten, want only the one for b", len(recs))
	}
	w.append(recs...)
	w.want(w.read(v), "a=1 b=2 c=other")
	w.want(w.read(w.node(Options{})), "a=1 b=2 c=other")
	if len(w.late) != 0 {
		t.Errorf("%v were reported as late", w.late)
	}
}

// If a node has missed records that were trimmed, it treats the messages that the other nodes did
// not rewrite as deleted. If the log is empty, however, no other node was running, and the node
// keeps the messages.
func TestGap(t *testing.T) {
	for name, c := range map[string]struct {
		there bool
		want  string
	}{"other nodes were running": {true, "b=2"}, "no node was running": {false, "a=1 b=2"}} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			fs := vfs.NewMem()
			v := w.node(Options{FS: fs})
			w.append(w.rec("a", "1", 1, 5), w.rec("b", "2", 1, 6))
			w.read(v)
			b := w.log[1].Data
			w.append(w.rec("a", "", 1, 7), w.rec("x", "", 1, 8))
			check(t, v.Rebuild(0, 4, true))
			check(t, v.Close())
			v = w.node(Options{FS: fs})
			if c.there {
				w.append(rewritten(b))
			}
			w.want(w.read(v), c.want)
			if recs := w.renew(v, false, 0); (len(recs) == 2) == c.there {
				t.Errorf("%d records are rewritten", len(recs))
			}
		})
	}
}

// Both quotas refuse new retained messages, but allow replacements and deletions.
func TestQuota(t *testing.T) {
	w := newWorld(t)
	v := w.node(Options{MaxTopics: 2, MaxBytes: 400})
	w.append(w.rec("a/1", "x", 1, 5), w.rec("a/2", "x", 1, 6))
	w.read(v)
	for topic, c := range map[string]struct {
		payload string
		ok      bool
	}{"a/1": {"y", true}, "a/3": {"y", false}, "a/4": {"", true}, "b/1": {"y", true}, "c": {strings.Repeat("x", 400), false}} {
		err := v.CheckQuota(&store.Message{Topic: topic, Payload: []byte(c.payload)})
		if (err == nil) != c.ok || (err != nil && !errors.Is(err, store.ErrQuota)) {
			t.Errorf("%s: %v", topic, err)
		}
	}
	w.append(w.rec("a/1", "", 1, 7))
	w.read(v)
	check(t, v.CheckQuota(&store.Message{Topic: "a/3", Payload: []byte("y")}))
}

func TestShareIsFreedWithoutARecord(t *testing.T) {
	for name, remove := range map[string]func(*View) error{
		"expired": func(v *View) error { _, err := v.Sweep(""); return err },
		"skipped": func(v *View) error { return errors.Join(v.SkipTo(0, 10), v.Begin(0)) },
	} {
		w, by := newWorld(t), store.NewPublisher("c", "pump")
		v := w.node(Options{MaxTopics: 5, MaxBytes: 1000, KeepFor: time.Hour, Shares: fair.On()})
		for i := range 4 {
			w.append(w.rec(fmt.Sprint("a/", i), "x", 1, int64(i)))
			w.log[i].Annotation = Annotation(by)
		}
		fits := func(i int) bool {
			return v.CheckQuota(&store.Message{Topic: fmt.Sprint("a/new/", i), Payload: []byte("x"), Publisher: by}) == nil
		}
		w.read(v)
		if fits(0) {
			t.Errorf("%s: the user has passed its share", name)
		}

		w.now += 3600_000
		check(t, remove(v))
		for i := range 5 {
			if got := fits(i); got != (i < 4) {
				t.Errorf("%s: message %d fits: %t", name, i, got)
			}
		}
	}
}

// An expired message is not returned and is swept. An older message does not replace it.
func TestExpiry(t *testing.T) {
	w := newWorld(t)
	v := w.node(Options{KeepFor: time.Hour})
	m := &store.Message{Topic: "a", Payload: []byte("short"), Expires: w.now + 60_000}
	b := AppendRecord(nil, m, w.now)
	SetPosition(b, store.Position{Queue: 1, Offset: 9})
	w.append(b, w.rec("b", "long", 1, 10))
	w.want(w.read(v), "a=short b=long")
	w.now += 70_000
	w.want(v, "b=long")
	if _, err := v.Sweep(""); err != nil || v.Stats().Messages.Load() != 1 {
		t.Fatalf("%d messages remain, error %v", v.Stats().Messages.Load(), err)
	}
	w.append(w.rec("a", "older", 1, 8))
	w.want(w.read(v), "b=long")
	w.now += 3600_000
	w.want(v, "")
}

// A message that a fast clock has removed from one view returns whole with its next rewrite.
func TestRewriteOfASweptMessage(t *testing.T) {
	w := newWorld(t)
	v, rec := w.node(Options{KeepFor: time.Minute}), w.rec("a", "x", 1, 9)
	w.append(rec)
	w.read(v)
	w.now += 70_000
	_, err := v.Sweep("")
	check(t, err)

	w.now -= 70_000
	w.want(v, "")
	w.append(rewritten(rec))
	w.want(w.read(v), "a=x")
}

// Options.Late is called only for changes below the position at which a subscription starts.
func TestLate(t *testing.T) {
	w := newWorld(t)
	v := w.node(Options{})
	w.append(w.rec("before", "x", 1, 3))
	w.read(v)
	v.Watch([]store.Position{{Queue: 1, Offset: 10}})
	w.append(w.rec("above", "x", 1, 10), w.rec("late", "x", 1, 9), w.rec("late", "older", 1, 8), w.rec("before", "x", 1, 3),
		w.rec("ended", "", 1, 7), w.rec("elsewhere", "x", 2, 1))
	w.read(v)
	var got []string
	for _, r := range w.late {
		got = append(got, r.Topic+"="+string(r.Payload))
	}
	if want := []string{"late=x", "ended="}; !slices.Equal(got, want) {
		t.Errorf("Late was called for %q, want %q", got, want)
	}
}

// Get finds a message by its position for as long as it is retained.
func TestGet(t *testing.T) {
	w := newWorld(t)
	v := w.node(Options{})
	w.append(w.rec("a", "1", 1, 5), w.rec("b", "2", 1, 6))
	w.read(v)
	rec, found, err := v.Get(store.Position{Queue: 1, Offset: 5})
	if err != nil || !found || string(rec.Payload) != "1" || !rec.Retain {
		t.Errorf("%+v, %v, %v", rec, found, err)
	}
	w.append(w.rec("a", "3", 1, 7))
	w.read(v)
	if _, found, err := v.Get(store.Position{Queue: 1, Offset: 5}); found || err != nil {
		t.Errorf("Get found a message that was replaced, or failed: %v", err)
	}
}

// Arbitrary bytes either decode as a record or fail with store.ErrCorrupt.
func FuzzRecord(f *testing.F) {
	w := newWorld(nil)
	f.Add(w.rec("a/b", "x", 1, 5))
	f.Add([]byte{version})
	f.Fuzz(func(t *testing.T, b []byte) {
		var r record
		if err := r.decode(b); err != nil && !errors.Is(err, store.ErrCorrupt) {
			t.Errorf("unexpected error %v", err)
		}
		var e entry
		_ = e.decode(b) // must not panic
	})
}

// After a failover, a record that a hung broker stores late does not win. A node whose clock is
// behind can still replace the message.
func TestLateRecordOfAnotherQueueLoses(t *testing.T) {
	w := newWorld(t)
	v := w.node(Options{})
	late := w.rec("t", "old", 1, 5)
	w.now += 10_000
	w.append(w.rec("t", "new", 2, 1), late)
	w.want(w.read(v), "t=new")

	w.now -= 30_000
	newest := AppendRecord(nil, &store.Message{Topic: "t", Payload: []byte("newest")}, v.PublishTime())
	SetPosition(newest, store.Position{Queue: 1, Offset: 6})
	w.append(newest)
	w.want(w.read(v), "t=newest")
}
