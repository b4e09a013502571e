package local_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
)

// sampleLog is a log on a disk that can be cloned and corrupted, together with the messages that it
// should contain.
type sampleLog struct {
	disk  *vfs.MemFS
	opts  local.Options
	recs  map[int64]string // topic and payload by offset
	begin int64            // offset of the last message
}

// write creates a log with several segments, and ends with either a clean shutdown or a crash.
func write(t *testing.T, orderly bool) *sampleLog {
	t.Helper()
	disk := crashfs.New(7)
	w := &sampleLog{recs: map[int64]string{}, opts: local.Options{Dir: "data", SegmentSize: 8 << 10, RecentBytes: -1, DiskReserve: -1}}
	opts := w.opts
	opts.FS = disk
	s, err := local.Open(opts)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 220 {
		m := message(i)
		at, err := publish(s, m)
		if err != nil {
			t.Fatal(err)
		}
		w.recs[at.Offset], w.begin = m.Topic+" "+string(m.Payload), at.Offset
		if i%10 != 0 {
			continue
		}
		for _, c := range []store.Change{
			{Kind: store.Connect, Client: client(i), Principal: "p", Expiry: 100},
			{Kind: store.Subscribe, Client: client(i), Subscription: store.Subscription{Filter: "house/#", QoS: 1}},
		} {
			if err := change(s, &c); err != nil {
				t.Fatal(err)
			}
		}
	}
	if orderly {
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		w.disk = disk.Mem()
		return w
	}
	disk.Crash()
	s.Close() //nolint:errcheck // writes fail after the crash
	w.disk = disk.Restart().Mem()
	return w
}

// client returns the client ID of the session that was started after message i.
func client(i int) string { return fmt.Sprint("client-", i) }

// message returns message i of a fixed sequence. Its size is between 150 and 300 bytes.
func message(i int) *store.Message {
	return &store.Message{
		Topic: fmt.Sprintf("house/%d/room/%d", i/40, i%7), QoS: 1, Origin: uint64(i % 3),
		Payload: fmt.Appendf(nil, "%06d %s", i, strings.Repeat("x", 100+i*37%150)),
	}
}

// publish appends m and waits for the result.
func publish(s *local.Store, m *store.Message) (store.Position, error) {
	return store.Await(func(done store.Completion) { s.Append(m, done, 0) })
}

// change writes c and waits for the result.
func change(s *local.Store, c *store.Change) error {
	w := store.NewWaiter()
	s.Change(c, w, 0)
	return w.Wait()
}

// segments returns the paths of the segment files, in order.
func (w *sampleLog) segments(t *testing.T) []string {
	t.Helper()
	names, err := w.disk.List("data/log")
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(names)
	for i := range names {
		names[i] = "data/log/" + names[i]
	}
	return names
}

// damage clones the disk, corrupts one file of the clone, and opens the store on it.
func (w *sampleLog) damage(t *testing.T, path string, what func(b []byte) []byte) (*local.Store, error) {
	t.Helper()
	disk := w.disk.CrashClone(vfs.CrashCloneCfg{})
	f, err := disk.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(f)
	if err != nil {
		t.Fatal(err)
	}
	f.Close() //nolint:errcheck,gosec // read-only
	b = what(b)
	if b == nil {
		err = disk.Remove(path)
	} else {
		f, err = disk.Create(path, vfs.WriteCategoryUnspecified)
		if err == nil {
			_, err = f.Write(b)
			err = errors.Join(err, f.Close())
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	opts := w.opts
	opts.FS = disk
	return local.Open(opts)
}

// checkCorruptError checks that err is store.ErrCorrupt and names path.
func checkCorruptError(err error, path string) error {
	if !errors.Is(err, store.ErrCorrupt) || !strings.Contains(err.Error(), path) {
		return fmt.Errorf("the error does not say that %s is corrupt: %w", path, err)
	}
	return nil
}

// verify reads all messages that match q. Each must be intact or lie in a range that was reported
// as corrupt. It returns the number of such ranges.
func (w *sampleLog) verify(s *local.Store, path string, q *store.Query) (int, error) {
	wanted := map[int64]string{}
	for offset, rec := range w.recs {
		if topic, _, _ := strings.Cut(rec, " "); q.Match(topic) {
			wanted[offset] = rec
		}
	}
	reported := 0
	for from := (store.Position{}); ; {
		recs, next, missed, err := s.Read(from, q, 2000)
		if err != nil {
			return reported, err
		}
		for _, r := range recs {
			if got := r.Topic + " " + string(r.Payload); got != wanted[r.Offset] {
				return reported, fmt.Errorf("offset %d: read %q, want %q", r.Offset, got, wanted[r.Offset])
			}
			delete(wanted, r.Offset)
		}
		if missed > 0 {
			if _, err := s.Get(from); checkCorruptError(err, path) != nil {
				return reported, checkCorruptError(err, path)
			}
			reported++
			for offset := from.Offset; offset < from.Offset+missed; offset++ {
				delete(wanted, offset)
			}
		}
		if next <= from.Offset {
			break
		}
		from.Offset = next
	}
	if len(wanted) > 0 {
		return reported, fmt.Errorf("%d messages were neither read nor reported as corrupt", len(wanted))
	}
	return reported, nil
}

// get fetches every message by its offset. Each must be intact or be reported as corrupt.
func (w *sampleLog) get(s *local.Store, path string) error {
	for offset, want := range w.recs {
		rec, err := s.Get(store.Position{Offset: offset})
		if err != nil {
			if err := checkCorruptError(err, path); err != nil {
				return err
			}
		} else if got := rec.Topic + " " + string(rec.Payload); got != want {
			return fmt.Errorf("Get of offset %d returned %q, want %q", offset, got, want)
		}
	}
	return nil
}

func everything() *store.Query {
	return &store.Query{Filters: []string{"#"}, Match: func(string) bool { return true }}
}

// checkDetected corrupts a segment and checks that Open or a read detects the corruption, and that
// all other records are intact. If the last segment is destroyed entirely, the error may name the
// previous segment instead, whose path is given in the before argument.
func (w *sampleLog) checkDetected(t *testing.T, path, before string, what func(b []byte) []byte) error {
	t.Helper()
	s, err := w.damage(t, path, what)
	if err != nil && before != "" && checkCorruptError(err, before) == nil {
		return nil
	}
	if err != nil {
		return checkCorruptError(err, path)
	}
	defer s.Close()
	ranges, err := w.verify(s, path, everything())
	if err != nil {
		return err
	}
	if ranges == 0 {
		return errors.New("no corruption was reported")
	}
	if err := w.get(s, path); err != nil {
		return err
	}
	some := &store.Query{Filters: []string{"house/2/#"}, Match: func(topic string) bool { return strings.HasPrefix(topic, "house/2/") }}
	_, err = w.verify(s, path, some)
	return err
}

// flip, zero, cut and remove are the ways in which the tests corrupt a file.
func flip(at int) func([]byte) []byte {
	return func(b []byte) []byte { b[at] ^= 1 << (at % 8); return b }
}

func zero(from, to int) func([]byte) []byte {
	return func(b []byte) []byte { clear(b[from:min(to, len(b))]); return b }
}

func cut(size int) func([]byte) []byte {
	return func(b []byte) []byte { return b[:size] }
}

func remove([]byte) []byte { return nil }

// size returns the length of a file without the zeros that follow the records of a segment.
func (w *sampleLog) size(t *testing.T, path string) int {
	t.Helper()
	f, err := w.disk.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b, err := io.ReadAll(f)
	if err != nil {
		t.Fatal(err)
	}
	return len(bytes.TrimRight(b, "\x00"))
}

// An invalid change is rejected before it reaches the log, where it would make every later startup
// fail.
func TestInvalidChangeIsRejected(t *testing.T) {
	s, err := local.Open(local.Options{Dir: "data", FS: vfs.NewMem(), DiskReserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := change(s, &store.Change{Kind: store.Connect, Client: "c"}); err != nil {
		t.Fatal(err)
	}
	for _, kind := range []store.ChangeKind{
		store.Send2, store.Pubrec, store.Done2, store.Receive, // without a message
		store.Bookmark,              // without a queue
		0, store.Bookmark + 1, 0xFF, // unknown kinds
	} {
		for _, client := range []string{"c", "", "nobody"} {
			if err := change(s, &store.Change{Kind: kind, Client: client}); err == nil {
				t.Errorf("a change of kind %d for client %q was accepted", kind, client)
			}
		}
	}
	if _, err := publish(s, message(1)); err != nil {
		t.Errorf("publish after the invalid changes: %v", err)
	}
}

// Corruption of the view is never mistaken for valid data either. A flipped bit is either
// harmless or makes Open rebuild the view.
func TestViewCorruption(t *testing.T) {
	w := write(t, true)
	names, err := w.disk.List("data/view")
	if err != nil {
		t.Fatal(err)
	}
	for i, name := range names {
		path := "data/view/" + name
		for at := i; at < w.size(t, path); at += 1 + w.size(t, path)/12 {
			s, err := w.damage(t, path, flip(at))
			if err != nil {
				t.Fatalf("%s, bit flipped in byte %d: %v", path, at, err)
			}
			for i := 0; i < 220; i += 10 {
				session, err := s.Load(client(i))
				if err != nil || session == nil || session.Principal != "p" || len(session.Subscriptions) != 1 ||
					session.Subscriptions[0].Filter != "house/#" {
					t.Errorf("%s, bit flipped in byte %d: session %d was loaded as %+v, %v", path, at, i, session, err)
				}
			}
			if _, err := w.verify(s, path, everything()); err != nil {
				t.Errorf("%s, bit flipped in byte %d: %v", path, at, err)
			}
			s.Close() //nolint:errcheck,gosec // the store may have failed
		}
	}
}

// checkPrefix corrupts a log and opens it. The log must contain a prefix of the written records,
// and must accept new messages after them. least is the offset below which no record may be
// missing.
func (w *sampleLog) checkPrefix(t *testing.T, path string, what func([]byte) []byte, least int64) error {
	t.Helper()
	s, err := w.damage(t, path, what)
	if err != nil {
		return err
	}
	defer s.Close()
	fresh := message(1000)
	at, err := publish(s, fresh)
	if err != nil {
		t.Fatal(err)
	}
	left := &sampleLog{recs: map[int64]string{at.Offset: fresh.Topic + " " + string(fresh.Payload)}}
	for offset, rec := range w.recs {
		if offset < at.Offset-1 { // the new run's start record precedes the new message
			left.recs[offset] = rec
		}
	}
	if at.Offset-1 < least {
		t.Fatalf("the log continues at offset %d, but everything below %d was synced", at.Offset-1, least)
	}
	if n, err := left.verify(s, path, everything()); err != nil || n > 0 {
		t.Fatalf("%d corrupt ranges after recovery truncated the log, error %v", n, err)
	}
	return nil
}
