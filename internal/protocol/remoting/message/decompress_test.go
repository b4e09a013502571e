package message

import (
	"bytes"
	"compress/zlib"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"testing"

	"github.com/klauspost/compress/zstd"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// kinds returns the system flags for each compression type.
func kinds() map[string]SysFlag {
	return map[string]SysFlag{"lz4": 0x101, "zstd": 0x201, "zlib": 0x301}
}

// readings, zeros and noise generate the same inputs as testdata/java/Golden.java.
func readings() []byte {
	var b []byte
	for x := uint32(1); len(b) < 20_000; {
		x = x*1103515245 + 12345
		b = fmt.Appendf(b, "sensor%d=%d;", x>>16%100, x>>8%10000)
	}
	return b
}

func zeros() []byte { return make([]byte, 5_000_000) }

func noise() []byte {
	b := make([]byte, 300)
	x := uint32(1)
	for i := range b {
		x = x*1103515245 + 12345
		b[i] = byte(x >> 16)
	}
	return b
}

func newDecompressor(t testing.TB, limit int) *Decompressor {
	t.Helper()
	d, err := NewDecompressor(limit)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func golden(t testing.TB, name, kind string) *Message {
	t.Helper()
	b, err := os.ReadFile("testdata/java/" + name + "." + kind)
	if err != nil {
		t.Fatal(err)
	}
	return &Message{SysFlag: kinds()[kind], Body: b}
}

func TestBodyNotCompressed(t *testing.T) {
	d := newDecompressor(t, 5)
	m := &Message{Body: []byte("hello"), SysFlag: 0x100}
	got, err := d.Body(m)
	if err != nil || &got[0] != &m.Body[0] {
		t.Errorf("%q, %v: want the body itself", got, err)
	}
	m.Body = []byte("hello!")
	if _, err := d.Body(m); !errors.Is(err, ErrTooLarge) {
		t.Errorf("above the limit: %v, want ErrTooLarge", err)
	}
	// MessageDecoder.decode does not decompress an empty body.
	if got, err := d.Body(&Message{SysFlag: Compressed}); err != nil || len(got) != 0 {
		t.Errorf("no body, compressed: %q, %v", got, err)
	}
}

func TestBodyFromOldProducers(t *testing.T) {
	m := golden(t, "readings", "zlib")
	m.SysFlag = Compressed // 4.9.7 sets no compression type
	if got, err := newDecompressor(t, 1<<20).Body(m); err != nil || !bytes.Equal(got, readings()) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}

func TestNewDecompressorRejects(t *testing.T) {
	for _, limit := range []int{0, -1, 1<<30 + 1} {
		if _, err := NewDecompressor(limit); err == nil {
			t.Errorf("limit %d: no error", limit)
		}
	}
}

// A body is rejected if it is truncated at any byte, or has the flags of another compression type.
func TestBodyRejects(t *testing.T) {
	d := newDecompressor(t, 1<<20)
	for kind := range kinds() {
		intact := golden(t, "noise", kind)
		for n := 1; n < len(intact.Body); n++ {
			m := &Message{SysFlag: intact.SysFlag, Body: intact.Body[:n]}
			if _, err := d.Body(m); !errors.Is(err, ErrCompression) {
				t.Fatalf("%s, %d of %d bytes: %v, want ErrCompression", kind, n, len(intact.Body), err)
			}
		}
		for _, f := range []SysFlag{0x001, 0x101, 0x201, 0x301, 0x401, 0x501, 0x601, 0x701} {
			if f.Compression() == intact.SysFlag.Compression() {
				continue
			}
			if _, err := d.Body(&Message{SysFlag: f, Body: intact.Body}); !errors.Is(err, ErrCompression) {
				t.Errorf("%s as %#x: %v, want ErrCompression", kind, int32(f), err)
			}
		}
	}
}

// Each frame violates one rule of the format.
func TestLZ4Rejects(t *testing.T) {
	const head, end = "04224d18 60 70 73", "00000000"
	cases := map[string]string{
		"no magic":                    "04224d19 60 70 73" + end,
		"legacy frame":                "02214c18 60 70 73" + end,
		"version 2":                   "04224d18 a0 70 73" + end,
		"dependent blocks":            "04224d18 40 70 73" + end,
		"dictionary":                  "04224d18 61 70 73" + end,
		"reserved flag":               "04224d18 62 70 73" + end,
		"no end mark":                 head,
		"block longer than the frame": head + "05000000 40 61626364",
		"no token":                    head + "01000000 f0" + end,
		"ends with a match":           head + "04000000 10 61 0100" + end,
		"match before the start":      head + "06000000 10 61 0200 10 61" + end,
		"match with offset 0":         head + "06000000 10 61 0000 10 61" + end,
		"match in another block":      head + "02000000 10 61" + "05000000 00 0100 10 61" + end,
		"truncated literals":          head + "02000000 20 61" + end,
		"truncated offset":            head + "03000000 10 61 01" + end,
		"unterminated length":         head + "06000000 1f 61 0100 ffff" + end,
	}
	for name, annotated := range cases {
		if got, err := appendLZ4(nil, fromHex(t, annotated), 1<<20); !errors.Is(err, errLZ4) {
			t.Errorf("%s: %q, %v; want an error", name, got, err)
		}
	}
}

func TestLZ4Reads(t *testing.T) {
	cases := map[string]struct{ in, want string }{
		"nothing":                  {"04224d18 60 70 73 00000000", ""},
		"stored":                   {"04224d18 60 70 73 02000080 6162 00000000", "ab"},
		"overlapping match":        {"04224d18 60 70 73 08000000 25 6162 0200 20 7879 00000000", "ab" + "ababababa" + "xy"},
		"two blocks":               {"04224d18 60 70 73 02000000 10 61 02000000 10 62 00000000", "ab"},
		"hashes":                   {"04224d18 74 70 73 02000000 10 61 deadbeef 00000000 deadbeef", "a"},
		"content size":             {"04224d18 68 70 0100000000000000 73 02000000 10 61 00000000", "a"},
		"bytes after the end mark": {"04224d18 60 70 73 02000000 10 61 00000000 ff", "a"},
	}
	for name, c := range cases {
		got, err := appendLZ4(nil, fromHex(t, c.in), 100)
		if err != nil || string(got) != c.want {
			t.Errorf("%s: %q, %v; want %q", name, got, err, c.want)
		}
	}
}

// bombs returns small bodies that expand to 32 MiB, or that declare a huge size.
func bombs(t testing.TB) map[string]*Message {
	t.Helper()
	const size, chunk = 32 << 20, 1 << 20
	var z, zs bytes.Buffer
	zw := zlib.NewWriter(&z)
	zsw, err := zstd.NewWriter(&zs, zstd.WithEncoderConcurrency(1))
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range []io.WriteCloser{zw, zsw} {
		for range size / chunk {
			if _, err := w.Write(make([]byte, chunk)); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
	}
	lz4 := fromHex(t, "04224d18 60 70 73 00000000")[:7]
	block := append([]byte{0x1f, 0, 1, 0}, bytes.Repeat([]byte{255}, size/255)...)
	block = append(block, 0, 0)
	n := len(block)
	lz4 = append(lz4, byte(n), byte(n>>8), byte(n>>16), byte(n>>24))
	lz4 = append(append(lz4, block...), 0, 0, 0, 0)
	return map[string]*Message{
		"zlib":                        {SysFlag: 0x301, Body: z.Bytes()},
		"zstd":                        {SysFlag: 0x201, Body: zs.Bytes()},
		"lz4":                         {SysFlag: 0x101, Body: lz4},
		"zstd, 256 MiB in its header": {SysFlag: 0x201, Body: fromHex(t, "28b52ffd a0 00000010 4b ffff 00")},
		"zstd, 64 GiB in its header":  {SysFlag: 0x201, Body: fromHex(t, "28b52ffd e0 0000000010000000 4b ffff 00")},
		"zstd, a window of 512 MiB":   {SysFlag: 0x201, Body: fromHex(t, "28b52ffd 00 98 0300b0 00")},
		"lz4, 4 GiB in its header":    {SysFlag: 0x101, Body: fromHex(t, "04224d18 68 70 0000000001000000 73 ffffff7f")},
	}
}

// Many goroutines can share one Decompressor, with both valid and invalid bodies.
func TestBodyFromManyGoroutines(t *testing.T) {
	d := newDecompressor(t, 1<<20)
	text := readings()
	var good, bad []*Message
	for kind := range kinds() {
		m := golden(t, "readings", kind)
		good = append(good, m)
		bad = append(bad, &Message{SysFlag: m.SysFlag, Body: m.Body[:len(m.Body)/2]}, golden(t, "zeros", kind))
	}
	var wg sync.WaitGroup
	for w := range 8 {
		wg.Go(func() {
			for i := range 30 {
				if got, err := d.Body(good[(w+i)%len(good)]); err != nil || !bytes.Equal(got, text) {
					t.Errorf("%d bytes, %v", len(got), err)
				}
				if _, err := d.Body(bad[(w+i)%len(bad)]); err == nil {
					t.Error("an invalid body caused no error")
				}
			}
		})
	}
	wg.Wait()
}

// The returned slice belongs to the caller. It is not reused by the pool, and has little spare
// capacity.
func TestBodyIsOwnedByCaller(t *testing.T) {
	d := newDecompressor(t, 1<<20)
	for kind := range kinds() {
		first, err := d.Body(golden(t, "readings", kind))
		if err != nil {
			t.Fatal(err)
		}
		if cap(first) > len(first)+len(first)/8 {
			t.Errorf("%s: a body of %d bytes has capacity %d", kind, len(first), cap(first))
		}
		if _, err := d.Body(golden(t, "noise", kind)); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(first, readings()) {
			t.Errorf("%s: the second body overwrote the first", kind)
		}
	}
}
