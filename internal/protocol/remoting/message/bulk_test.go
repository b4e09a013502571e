//go:build !race || bulk

package message

import (
	"bytes"
	"errors"
	"runtime"
	"testing"
	"time"
)

// The output of Java's compressors can be decompressed, up to exactly the limit.
func TestBodyFromJava(t *testing.T) {
	for name, text := range map[string][]byte{"readings": readings(), "zeros": zeros(), "noise": noise()} {
		at, below, above := newDecompressor(t, len(text)), newDecompressor(t, len(text)-1), newDecompressor(t, 64<<20)
		for kind := range kinds() {
			m := golden(t, name, kind)
			for _, d := range []*Decompressor{at, above} {
				got, err := d.Body(m)
				if err != nil {
					t.Fatalf("%s.%s, limit %d: %v", name, kind, d.limit, err)
				}
				if !bytes.Equal(got, text) {
					t.Errorf("%s.%s: the %d decompressed bytes differ from the original %d", name, kind, len(got), len(text))
				}
			}
			if _, err := below.Body(m); !errors.Is(err, ErrTooLarge) {
				t.Errorf("%s.%s, one byte above the limit: %v, want ErrTooLarge", name, kind, err)
			}
		}
	}
}

// A decompression bomb causes an error, and allocates at most a few times the limit, plus the
// window for zstd.
func TestBombs(t *testing.T) {
	const limit = 1 << 20
	for name, m := range bombs(t) {
		d := newDecompressor(t, limit)
		// Warm up the decoders, so that their one-time cost is not counted.
		for kind := range kinds() {
			if _, err := d.Body(golden(t, "noise", kind)); err != nil {
				t.Fatal(err)
			}
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got, err := d.Body(m)
		runtime.ReadMemStats(&after)
		if err == nil || got != nil {
			t.Errorf("%s: %d bytes, %v; want an error", name, len(got), err)
		}
		allocated, maxAlloc := after.TotalAlloc-before.TotalAlloc, uint64(4*limit)
		if m.SysFlag.Compression() == Zstd {
			maxAlloc += window + limit
		}
		if allocated > maxAlloc {
			t.Errorf("%s: allocated %d bytes, want at most %d", name, allocated, maxAlloc)
		}
		t.Logf("%s: a body of %d bytes allocated %d: %v", name, len(m.Body), allocated, err)
	}
}

// For any body and flags, Body does not panic and never returns more than the limit.
func FuzzBody(f *testing.F) {
	const limit = 64 << 10
	for kind, flags := range kinds() {
		for _, name := range []string{"readings", "zeros", "noise"} {
			f.Add(int32(flags), golden(f, name, kind).Body)
		}
	}
	for _, m := range bombs(f) {
		if len(m.Body) < 1<<10 {
			f.Add(int32(m.SysFlag), m.Body)
		}
	}
	d := newDecompressor(f, limit)
	f.Fuzz(func(t *testing.T, flags int32, body []byte) {
		m := &Message{SysFlag: SysFlag(flags), Body: body}
		got, err := d.Body(m)
		switch {
		case err != nil:
			if !errors.Is(err, ErrTooLarge) && !errors.Is(err, ErrCompression) {
				t.Fatalf("undocumented error: %v", err)
			}
		case len(got) > limit:
			t.Fatalf("%d bytes, limit %d", len(got), limit)
		case m.SysFlag&Compressed == 0 && !bytes.Equal(got, body):
			t.Fatal("an uncompressed body was changed")
		}
	})
}

// IDs stay unique when 200,000 are requested in one millisecond and the clock jumps back by a
// minute.
func TestIDsAreUniqueWhateverTheClockDoes(t *testing.T) {
	start := time.Date(2026, 3, 5, 1, 2, 3, 0, time.UTC)
	g, c := newTestIDs(t, "10.0.0.7", start)
	seen := map[string]bool{}
	last := ""
	for i := range 200_000 {
		if i == 70_000 {
			c.set(start.Add(-time.Minute))
		}
		id := string(g.AppendNext(nil))
		if seen[id] || id[20:28] < last {
			t.Fatalf("ID %d: %s is a duplicate, or its time is before %s", i, id, last)
		}
		seen[id], last = true, id[20:28]
	}
	if got := nearlyTime(t, string(g.AppendNext(nil)), start.Add(time.Hour)); got.Sub(start) > 4*time.Millisecond {
		t.Errorf("200,000 IDs advanced the time by %v, want 3 ms", got.Sub(start))
	}
}
