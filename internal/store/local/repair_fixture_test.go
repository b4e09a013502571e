package local_test

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// gateway is a data directory, and everything that its store has acknowledged.
type gateway struct {
	disk     *vfs.MemFS
	opts     local.Options
	crashed  bool
	messages map[int64]*store.Message // all are pending, and each has its own topic
	sessions map[string]int64         // the offset of each one's Subscribe change
	first    int64                    // older messages are kept in the view
	next     int64
}

// newGateway stores kept messages whose segments are then deleted, and then some more.
func newGateway(t *testing.T, kept, logged int, crashed bool) *gateway {
	t.Helper()
	disk, clock, random := crashfs.New(1), storetest.NewClock(), rand.NewChaCha8([32]byte{})
	g := &gateway{crashed: crashed, messages: map[int64]*store.Message{}, sessions: map[string]int64{}, opts: local.Options{
		Dir: "data", SegmentSize: 32 << 10, RecentBytes: -1, DiskReserve: -1, ViewBytes: 1 << 20, IndexRunRecords: 64,
		Clock: clock.Now, RetentionTime: time.Hour, CheckInterval: time.Millisecond,
	}}
	s := g.mustOpen(t, disk, local.RepairNever)
	fill := func(n int) {
		for i := range n {
			id := client(len(g.messages))
			if i%10 == 0 {
				g.sessions[id] = subscribeOffline(t, s, id, []string{"#", "$share/g/#"}[i/10%2]).Offset + 1
			}
			m := &store.Message{Topic: fmt.Sprint("t/", len(g.messages)), QoS: 1, Retain: i%3 == 0, Payload: make([]byte, 600)}
			_, _ = random.Read(m.Payload)
			at, err := publish(s, m)
			testutil.Must(t, err)
			g.messages[at.Offset] = m
		}
	}
	fill(kept)
	if kept > 0 {
		testutil.Eventually(t, "all messages are in the view", func() bool {
			if s.Stats().Segments == 1 && s.Stats().Kept == int64(kept) {
				return true
			}
			clock.Advance(10 * time.Minute)
			return false
		})
	}
	fill(logged / 2)
	testutil.Must(t, s.Close())
	g.opts.RetentionTime, g.opts.CheckInterval = -1, time.Hour
	s = g.mustOpen(t, disk, local.RepairNever)
	fill(logged / 2)
	g.first, g.next = s.Stats().First, s.Stats().Next
	if crashed {
		disk.Crash()
	}
	_ = s.Close() // fails after a crash
	g.disk = disk.Restart().Mem()
	return g
}

func (g *gateway) open(disk vfs.FS, mode local.RepairMode) (*local.Store, error) {
	opts := g.opts
	opts.FS, opts.Repair = disk, mode
	return local.Open(opts)
}

func (g *gateway) mustOpen(t *testing.T, disk vfs.FS, mode local.RepairMode) *local.Store {
	t.Helper()
	s, err := g.open(disk, mode)
	testutil.Must(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// filesIn returns the sorted paths of all files below dir.
func filesIn(disk vfs.FS, dir string) (paths []string) {
	if info, err := disk.Stat(dir); err == nil && !info.IsDir() {
		return []string{dir}
	}
	names, _ := disk.List(dir)
	for _, name := range slices.Sorted(slices.Values(names)) {
		paths = append(paths, filesIn(disk, dir+"/"+name)...)
	}
	return paths
}

// contentOf returns nil for a missing file.
func contentOf(disk vfs.FS, path string) []byte {
	f, err := disk.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	b, _ := io.ReadAll(f)
	return b
}

// damages maps paths to the damage of those files.
type damages map[string]func([]byte) []byte

// copyWith returns a damaged copy of the data directory on a disk.
func copyWith(t *testing.T, disk vfs.FS, seed uint64, all damages) *crashfs.FS {
	t.Helper()
	mem := vfs.NewMem()
	for _, path := range filesIn(disk, "data") {
		b := contentOf(disk, path)
		if what := all[path]; what != nil {
			b = what(b)
		}
		if b != nil {
			writeFile(t, mem, path, b)
		}
	}
	out := crashfs.New(seed)
	testutil.Must(t, kv.MakeDir(out, "data"))
	_, err := vfs.Clone(mem, out, "data", "data", vfs.CloneSync)
	testutil.Must(t, err)
	return out
}

// eachRawRecord calls f with the offset and the extent of each record of an intact segment.
func eachRawRecord(segment []byte, f func(offset int64, from, to int)) {
	for pos := 64; pos+36 <= len(segment) && segment[pos+32] != 0; {
		end := pos + 36 + int(binary.LittleEndian.Uint32(segment[pos+8:]))
		f(int64(binary.LittleEndian.Uint64(segment[pos+16:])), pos, end)
		pos = end
	}
}

// zeroRecord destroys the header of one record.
func zeroRecord(offset int64) func([]byte) []byte {
	return func(b []byte) []byte {
		eachRawRecord(b, func(at int64, from, _ int) {
			if at == offset {
				clear(b[from : from+36])
			}
		})
		return b
	}
}

// harm is what a damaged directory has lost, according to a comparison with the original.
type harm struct {
	records  map[int64]bool
	view     bool
	tornFrom int64 // nothing shows that the records from this offset on were synced
}

func (g *gateway) harmTo(disk vfs.FS) harm {
	h := harm{records: map[int64]bool{}, tornFrom: g.next}
	for _, path := range filesIn(g.disk, "data/log") {
		before, after := contentOf(g.disk, path), contentOf(disk, path)
		eachRawRecord(before, func(offset int64, from, to int) {
			h.records[offset] = to > len(after) || !bytes.Equal(before[from:to], after[from:to])
		})
	}
	for _, path := range filesIn(g.disk, "data/view") {
		h.view = h.view || (strings.HasSuffix(path, ".sst") && !bytes.Equal(contentOf(g.disk, path), contentOf(disk, path)))
	}
	for (g.crashed || h.view) && h.records[h.tornFrom-1] {
		h.tornFrom--
	}
	return h
}

type damageReport struct {
	Sessions []string
	Findings []struct{ LostOffsets [][2]int64 }
}

func reportOn(disk vfs.FS) (r damageReport) {
	_ = json.Unmarshal(contentOf(disk, "data/damaged/report.json"), &r) // it may not exist
	return r
}

func (r damageReport) covers(offset int64) (found bool) {
	for _, f := range r.Findings {
		found = found || slices.ContainsFunc(f.LostOffsets, func(r [2]int64) bool { return r[0] <= offset && offset <= r[1] })
	}
	return found
}

// readThrough returns the payloads from an offset on, and the number of missed offsets.
func readThrough(t *testing.T, s *local.Store, from int64) (payloads map[int64]string, missed int64) {
	t.Helper()
	for payloads = map[int64]string{}; from < s.Next(0); {
		recs, next, n, err := s.Read(store.Position{Offset: from}, everything(), 0)
		if err != nil || next <= from {
			t.Fatalf("the reader is stuck at offset %d: %v", from, err)
		}
		for i := range recs {
			payloads[recs[i].Offset] = string(recs[i].Payload)
		}
		from, missed = next, missed+n
	}
	return payloads, missed
}

// check verifies that s has lost only what h allows, and has reported it. It returns the number of
// pending and retained messages that are gone.
func (g *gateway) check(t *testing.T, s *local.Store, disk vfs.FS, h harm) (lost int) {
	t.Helper()
	read, _ := readThrough(t, s, 0)
	report, problems := reportOn(disk), fmt.Sprint(s.Damage().Problems())
	isExcused := func(offset int64, kind string) bool {
		if offset < g.first {
			return h.view && strings.Contains(problems, kind)
		}
		return offset >= h.tornFrom || (h.records[offset] && report.covers(offset) && problems != "[]")
	}
	var retained int64
	reader, _ := s.Load(client(0))
	hasReader := reader != nil // otherwise retention may delete the kept messages at any time
	for offset, m := range g.messages {
		got, ok := read[offset]
		switch rec, err := s.Get(store.Position{Offset: offset}); {
		case offset >= h.tornFrom, offset < g.first && !hasReader:
		case ok && (got != string(m.Payload) || err != nil), err == nil && !bytes.Equal(rec.Payload, m.Payload):
			t.Fatalf("message %d is altered, or Get failed with %v", offset, err)
		case ok:
		case !isExcused(offset, "pending"), !report.covers(offset), err != nil && !errors.Is(err, store.ErrExpired):
			t.Fatalf("message %d is lost (%v); problems: %s", offset, err, problems)
		case !slices.Contains(report.Sessions, client(0)) && !strings.Contains(problems, "sessions, ") && !h.records[g.sessions[client(0)]]:
			t.Fatalf("message %d is lost, but the affected sessions are %q", offset, report.Sessions)
		default:
			lost++
		}
		recs, _, err := s.FindRetained(m.Topic, "", nil, 1<<20)
		retained += int64(len(recs))
		switch {
		case err != nil, len(recs) > 0 && !bytes.Equal(recs[0].Payload, m.Payload):
			t.Fatalf("retained message %d is altered: %v", offset, err)
		case len(recs) == 0 && m.Retain:
			lost++
			if !isExcused(offset, "retained") {
				t.Fatalf("retained message %d is lost; problems: %s", offset, problems)
			}
		}
	}
	if n := s.Stats().Retained; n != retained {
		t.Errorf("the store counts %d of %d retained messages", n, retained)
	}
	for id, at := range g.sessions {
		sess, err := s.Load(id)
		if err != nil || (sess == nil && !isExcused(at, "sessions, ") && !isExcused(at-1, "sessions, ")) ||
			(sess != nil && len(sess.Subscriptions) != 1 && at < h.tornFrom) {
			t.Fatalf("session %s from offset %d is %+v, %v; problems: %s", id, at, sess, err, problems)
		}
	}
	groups, err := s.Groups()
	if err != nil || (!h.view && g.first > 0 && (len(groups) != 1 || groups[0].Cursor[0].Offset != g.sessions[client(10)]-1)) {
		t.Fatalf("the groups are %+v, %v", groups, err)
	}
	at, err := publish(s, message(0))
	read, _ = readThrough(t, s, min(at.Offset, g.next))
	if err != nil || at.Offset < h.tornFrom || read[at.Offset] == "" {
		t.Fatalf("a new message got the offset %d after %d, or cannot be read: %v", at.Offset, g.next, err)
	}
	return lost
}

// survive opens a damaged directory, follows the advice of a refusal, and checks the result before
// and after a restart.
func (g *gateway) survive(t *testing.T, disk vfs.FS, h harm, mode local.RepairMode) (lost int) {
	t.Helper()
	s, err := g.open(disk, mode)
	if err != nil && mode == local.RepairNever && strings.Contains(err.Error(), "serve --repair") {
		s, err = g.open(disk, local.RepairNow)
	}
	testutil.Must(t, err)
	defer s.Close()
	lost = g.check(t, s, disk, h)
	if lost > 0 && s.Damage().Problems() == nil && h.tornFrom == g.next {
		t.Errorf("%d messages were lost without a problem", lost)
	}
	testutil.Must(t, s.Close())
	again := g.mustOpen(t, disk, local.RepairNever)
	if n := g.check(t, again, disk, h); n != lost || again.Stats().Damaged != 0 {
		t.Errorf("a restart changed the loss from %d to %d, and counted %d records", lost, n, again.Stats().Damaged)
	}
	testutil.Must(t, again.Close())
	return lost
}
