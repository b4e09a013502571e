package local_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const frameSize = 300 << 10

// frame returns a large payload that cannot be compressed.
func frame(seed byte) []byte {
	b := make([]byte, frameSize)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b) // never fails
	return b
}

func retainFrame(s *local.Store, name string, seed byte) error {
	_, err := publish(s, &store.Message{Topic: name, QoS: 1, Retain: true, Payload: frame(seed)})
	return err
}

func allRetained(t *testing.T, s *local.Store) (all []store.Record) {
	t.Helper()
	end, err := s.Watch("#")
	testutil.Must(t, err)
	for after := ""; ; {
		page, next, err := s.FindRetained("#", after, end, 1<<20)
		testutil.Must(t, err)
		all, after = append(all, page...), next
		if next == "" {
			return all
		}
	}
}

// expectFragments checks that the view has no large value, and the fragments of n frames.
func expectFragments(t *testing.T, s *local.Store, n int) {
	t.Helper()
	largest, fragments, err := s.MeasureValues()
	if err != nil || largest > frameSize/4 || fragments < n*frameSize || fragments > n*(frameSize+1000) {
		t.Errorf("the largest value has %d bytes, and the fragments of %d frames have %d: %v", largest, n, fragments, err)
	}
}

func TestLargeRetainedMessages(t *testing.T) {
	onDevice(t, 1<<30, local.Options{RetentionTime: time.Minute}, func(d *device) {
		by := store.NewPublisher("c", "u")
		messages := []store.Message{
			{Topic: "a", QoS: 1, Payload: []byte("small")},
			{Topic: "b", QoS: 2, Payload: frame(1), Forward: []byte("f"), Expires: 1 << 60, Origin: 7, Publisher: by},
			{Topic: "c", QoS: 0, Payload: frame(2)},
			{Topic: "d", QoS: 1, Payload: []byte("large properties"), Forward: frame(3)},
			{Topic: "e", QoS: 1, Payload: []byte("small")},
		}
		// Each batch replaces or deletes its own frame, or the frame of an earlier batch.
		testutil.Must(d.T, errors.Join(retainFrame(d.Store, "a", 4), retainFrame(d.Store, "b", 4), retainFrame(d.Store, "gone", 4)))
		d.BeginBatch()
		d.Append(&store.Message{Topic: "gone", QoS: 1, Retain: true}, nil, 0)
		d.Append(&store.Message{Topic: "c", QoS: 1, Retain: true, Payload: frame(5)}, nil, 0)
		for _, m := range messages {
			m.Retain = true
			d.Append(&m, nil, 0)
		}
		d.EndBatch(nil)

		check := func() {
			d.Helper()
			got := allRetained(d.T, d.Store)
			if !slices.EqualFunc(got, messages, func(rec store.Record, m store.Message) bool {
				return rec.Topic == m.Topic && bytes.Equal(rec.Payload, m.Payload) && bytes.Equal(rec.Forward, m.Forward) &&
					rec.Publisher == m.Publisher && rec.Expires == m.Expires && (rec.Offset < 0) == (m.QoS == 0)
			}) {
				d.Fatalf("the %d retained messages differ from those that were published", len(got))
			}
			if rec, err := d.Get(got[1].Position); err != nil || !bytes.Equal(rec.Payload, frame(1)) {
				d.Errorf("Get returns %d bytes: %v", len(rec.Payload), err)
			}
			expectFragments(d.T, d.Store, 3)
		}
		check()
		d.crash()
		check()
		d.pass(5 * time.Minute) // deletes the segment
		d.crash()
		check()
	})
}

func TestLargeRetainedMessagesCountInFull(t *testing.T) {
	r := newRetainedFixture(t, local.Options{MaxRetainedBytes: 2*frameSize + 1000})
	large := string(frame(1))
	r.must("a", large)
	r.must("b", large)
	r.refused("c", large)
	r.must("a", large)
	r.must("a", "small")
	r.must("c", large)
}

// The memtable is so small that it is flushed in the middle of a message. Without syncs, the log
// can lose that message.
func TestCrashAmongFragments(t *testing.T) {
	t.Parallel()
	for _, noSync := range []bool{false, true} {
		for at, crashed := int64(1), true; crashed; at += 9 {
			disk := crashfs.New(uint64(at))
			o := local.Options{Dir: "data", FS: disk, DiskReserve: -1, ViewBytes: frameSize, NoSync: noSync}
			s, err := local.Open(o)
			testutil.Must(t, err)
			disk.Set(crashfs.Fault{At: at})
			var acknowledged byte
			for acknowledged < 2 && retainFrame(s, "t", acknowledged+1) == nil {
				acknowledged++
			}
			_ = s.Close() // the crash may surface here
			crashed, o.FS = disk.Crashed(), disk.Restart()

			s, err = local.Open(o)
			testutil.Must(t, err)
			got, found := allRetained(t, s), byte(0)
			for seed := byte(1); seed <= 2 && len(got) > 0; seed++ {
				if bytes.Equal(got[0].Payload, frame(seed)) {
					found = seed
				}
			}
			if (len(got) > 0 && found == 0) || (found < acknowledged && !noSync) {
				t.Errorf("operation %d: frame %d is retained, and %d were acknowledged", at, found, acknowledged)
			}
			expectFragments(t, s, len(got))
			testutil.Must(t, s.Close())
		}
	}
}

func TestLargeKeptMessages(t *testing.T) {
	onDevice(t, 1<<30, local.Options{RetentionTime: time.Minute}, func(d *device) {
		subscribeOffline(d.T, d.Store, "away", "t")
		var want []string
		var at []store.Position
		for _, payload := range [][]byte{frame(1), frame(2), []byte("small"), frame(3), []byte("last")} {
			p, err := publish(d.Store, &store.Message{Topic: "t", QoS: 1, Payload: payload})
			testutil.Must(d.T, err)
			want, at = append(want, string(payload)), append(at, p)
		}
		check := func(first int) {
			d.Helper()
			d.pass(5 * time.Minute)
			d.crash()
			if got := readAll(d.T, d.Store, at[first], "t"); !slices.Equal(got, want[first:]) {
				d.Errorf("read %d messages, which differ from the last %d", len(got), len(want)-first)
			}
			if rec, err := d.Get(at[3]); err != nil || string(rec.Payload) != want[3] {
				d.Errorf("Get returns %d bytes: %v", len(rec.Payload), err)
			}
			if kept := d.Stats().Kept; kept != int64(len(want)-first) {
				d.Errorf("%d messages are kept", kept)
			}
			expectFragments(d.T, d.Store, 0)
		}
		check(0)
		d.acknowledge("away", at[2].Offset) // the table is rewritten with the others
		check(2)
	})
}

func TestLargeDelayedMessage(t *testing.T) {
	onDevice(t, 1<<30, local.Options{RetentionTime: time.Minute}, func(d *device) {
		m, done := store.Message{Topic: "t", QoS: 1, Payload: frame(1), Forward: []byte("f")}, store.NewWaiter()
		d.Delay(&store.Delayed{Publisher: "camera", Due: 1 << 50, Message: m}, done, 0)
		testutil.Must(d.T, done.Wait())
		d.pass(5 * time.Minute)
		d.crash()
		expectFragments(d.T, d.Store, 1)

		var listed *store.Delayed
		testutil.Must(d.T, d.EachDelayed(store.DelayedQuery{}, func(found *store.Delayed) bool { listed = found; return true }))
		loaded, err := d.LoadDelayed(listed.Key)
		testutil.Must(d.T, err)
		for _, got := range []*store.Delayed{listed, loaded} {
			if got.Spent || !bytes.Equal(got.Message.Payload, m.Payload) || !bytes.Equal(got.Message.Forward, m.Forward) {
				d.Errorf("the message has %d bytes, and is spent: %v", got.Size(), got.Spent)
			}
		}

		testutil.Must(d.T, change(d.Store, &store.Change{Kind: store.Remove, Client: listed.Key}))
		expectFragments(d.T, d.Store, 0)
	})
}

// A repair keeps the large messages that are complete, and no part of the others.
func TestRepairOfLargeRetainedMessages(t *testing.T) {
	onDevice(t, 1<<30, local.Options{RetentionTime: time.Minute}, func(d *device) {
		for seed := range byte(3) {
			testutil.Must(d.T, retainFrame(d.Store, fmt.Sprint("cam/", seed), seed))
		}
		d.pass(5 * time.Minute)
		testutil.Must(d.T, d.Close())

		all := damages{}
		for _, path := range filesIn(d.disk, "data/view") {
			if at := bytes.Index(contentOf(d.disk, path), frame(1)[frameSize/2:][:100]); at >= 0 && strings.HasSuffix(path, ".sst") {
				all[path] = func(b []byte) []byte { b[at]++; return b }
			}
		}
		d.disk, d.opts.Repair = copyWith(d.T, d.disk, 1, all), local.RepairNow
		d.open()
		got := allRetained(d.T, d.Store)
		if len(got) != 2 || !bytes.Equal(got[0].Payload, frame(0)) || !bytes.Equal(got[1].Payload, frame(2)) {
			d.Errorf("%d messages are retained, want the first and the last", len(got))
		}
		expectFragments(d.T, d.Store, 2)
	})
}

// While the disk is slow, large messages wait with their publishers, whose memory has a budget.
func TestOneOversizedRecordAtATime(t *testing.T) {
	withPipeline(t, local.Options{BatchBytes: frameSize / 2}, func(p *pipeline) {
		finish := p.block(logSync)
		first, isAppended := p.submit("t", string(frame(1))), make(chan store.Waiter, 1)
		go func() {
			w := store.NewWaiter()
			p.Append(&store.Message{Topic: "t", QoS: 1, Payload: frame(2)}, w, 0)
			isAppended <- w
		}()
		synctest.Wait()
		if len(isAppended) > 0 {
			p.Fatal("the store has copied the second large message")
		}

		small := p.submit("t", "small")
		finish()
		testutil.Must(p.T, errors.Join(first.Wait(), small.Wait(), (<-isAppended).Wait()))
	})
}

// Readers of different large messages take turns, because each needs memory that no budget counts
// until the read has ended.
func TestLargeReadsTakeTurns(t *testing.T) {
	withPipeline(t, local.Options{}, func(p *pipeline) {
		var all []store.Position
		for range 3 {
			all = append(all, (<-p.submit("t", string(make([]byte, 2<<20)))).At)
		}
		testutil.Must(p.T, p.Close())
		p.reopen()

		finish := p.block(largeLogRead)
		var reading atomic.Int32
		blocked := p.hooks.before[largeLogRead]
		p.hooks.on(largeLogRead, func() error { reading.Add(1); return blocked() })
		errs := make(chan error)
		for _, at := range all {
			go func() { _, err := p.Get(at); errs <- err }()
		}
		synctest.Wait()
		if n := reading.Load(); n != 1 {
			p.Errorf("%d messages are being read", n)
		}
		finish()
		testutil.Must(p.T, errors.Join(<-errs, <-errs, <-errs))
	})
}
