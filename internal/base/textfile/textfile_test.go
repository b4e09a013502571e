package textfile

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func allocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func TestReadRefusesBySize(t *testing.T) {
	const limit, slack = 8 << 20, 1 << 20
	path := filepath.Join(t.TempDir(), "zeros")
	testutil.Must(t, os.WriteFile(path, nil, 0o600))
	for _, c := range []struct {
		size      int64
		want      error
		allocated uint64
	}{{limit + 1, ErrTooLarge, slack}, {limit, errNoText, limit + slack}} {
		testutil.Must(t, os.Truncate(path, c.size))
		var err error
		allocated := allocatedBy(func() {
			var b []byte
			b, err = Read(path, limit)
			if err == nil {
				_, err = Decode(path, b)
			}
		})
		if !errors.Is(err, c.want) || allocated > c.allocated {
			t.Errorf("%d bytes: %v, after allocating %d bytes", c.size, err, allocated)
		}
	}
}

// A pipe, a device and a file that is growing all have more bytes than expected.
func TestReadUpToLimit(t *testing.T) {
	text := strings.Repeat("0123456789", 2000)
	for _, limit := range []int{1, 5000, len(text), len(text) + 1} {
		b, err := readUpTo(iotest.HalfReader(strings.NewReader(text)), 0, int64(limit))
		if err != nil || string(b) != text[:min(limit, len(text))] || cap(b) > limit {
			t.Errorf("limit %d: read %d bytes into a buffer of %d: %v", limit, len(b), cap(b), err)
		}
	}
}

func TestDecodeSurrogates(t *testing.T) {
	for encoded, want := range map[string]string{
		"\xfe\xff\xd8\x3d\xde\x00\x00a": "\U0001F600a",
		"\xfe\xff\x00a\xd8\x3d":         "",
		"\xfe\xff\xd8\x3d\x00a":         "",
		"\xfe\xff\xde\x00\xd8\x3d":      "",
	} {
		if got, err := Decode("f", []byte(encoded)); string(got) != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v", encoded, got, err)
		}
	}
}
