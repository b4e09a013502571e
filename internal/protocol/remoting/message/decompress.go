package message

import (
	"bytes"
	"compress/zlib"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
)

const (
	// maxPooledScratch is the capacity, in bytes, of the largest scratch buffer that is reused.
	maxPooledScratch = 1 << 20
	// window is the zstd window size, in bytes, that is always allowed. RFC 8878 asks decoders to
	// support at least this much, which covers compression levels up to 19. RocketMQ producers
	// stream at level 5, so they declare a 2 MiB window for every body, however small.
	window = 8 << 20
)

// ErrCompression means that a body does not match its compression flags, or uses an unknown
// compression type.
var ErrCompression = errors.New("body cannot be decompressed")

// Decompressor decompresses message bodies. It is safe for concurrent use and does not need to be
// closed. Its decoders are pooled, and are freed by the garbage collector.
//
// Each concurrent call uses up to three times the limit in memory: twice the limit while the buffer
// grows, and once more for the result. zstd also needs a window of up to 8 MiB or the limit,
// whichever is larger. The caller is responsible for limiting the number of concurrent calls.
type Decompressor struct {
	limit   int
	zlib    sync.Pool // of *inflater
	zstd    sync.Pool // of *unzstd
	scratch sync.Pool // of *[]byte, each at most maxPooledScratch
}

// inflater is a zlib reader together with its source.
type inflater struct {
	src bytes.Reader
	io.ReadCloser
}

// unzstd is a zstd reader together with its source.
type unzstd struct {
	src bytes.Reader
	*zstd.Decoder
}

// NewDecompressor returns a Decompressor for bodies of up to limit bytes after decompression. The
// limit must be between 1 byte and 1 GiB.
func NewDecompressor(limit int) (*Decompressor, error) {
	if limit < 1 || limit > 1<<30 {
		return nil, fmt.Errorf("limit of %d bytes for a decompressed body: want 1 byte to 1 GiB", limit)
	}
	return &Decompressor{limit: limit}, nil
}

// Body returns the uncompressed body of m. That is m.Body itself if it is not compressed, and
// otherwise a new slice of the exact size. If the body exceeds the limit, decompression stops there
// and the error wraps ErrTooLarge. All other errors wrap ErrCompression.
func (d *Decompressor) Body(m *Message) ([]byte, error) {
	if m.SysFlag&Compressed == 0 || len(m.Body) == 0 {
		if len(m.Body) > d.limit {
			return nil, d.fail(m, "not compressed", ErrTooLarge)
		}
		return m.Body, nil
	}
	scratch := d.takeScratch()
	out, name, err := d.decompress((*scratch)[:0], m)
	if cap(out) <= maxPooledScratch {
		*scratch = out
		defer d.scratch.Put(scratch)
	}
	if err != nil {
		return nil, d.fail(m, name, err)
	}
	return append(make([]byte, 0, len(out)), out...), nil
}

func (d *Decompressor) takeScratch() *[]byte {
	if s, ok := d.scratch.Get().(*[]byte); ok {
		return s
	}
	return new([]byte)
}

// decompress appends the decompressed body to the empty slice dst, and also returns the name of the
// compression type. It returns the buffer even after an error, so that it can be reused.
func (d *Decompressor) decompress(dst []byte, m *Message) (out []byte, name string, err error) {
	switch c := m.SysFlag.Compression(); c {
	case Zlib:
		out, err = d.inflate(dst, m.Body)
		return out, "zlib", err
	case LZ4:
		out, err = appendLZ4(dst, m.Body, d.limit)
		return out, "lz4", err
	case Zstd:
		out, err = d.unzstd(dst, m.Body)
		return out, "zstd", err
	default:
		return dst, fmt.Sprintf("compression %d", c), errors.New("unknown type")
	}
}

// fail wraps err with details about the message.
func (d *Decompressor) fail(m *Message, name string, err error) error {
	if errors.Is(err, ErrTooLarge) {
		return fmt.Errorf("message at physical offset %d: body of %d bytes, %s, is above the limit of %d: %w",
			m.PhysicalOffset, len(m.Body), name, d.limit, ErrTooLarge)
	}
	return fmt.Errorf("message at physical offset %d: body of %d bytes, %s: %w: %w",
		m.PhysicalOffset, len(m.Body), name, ErrCompression, err)
}

// inflate appends the zlib-decompressed content of src to dst. As in Java, any bytes after the end
// of the stream are ignored.
func (d *Decompressor) inflate(dst, src []byte) ([]byte, error) {
	z, ok := d.zlib.Get().(*inflater)
	if !ok {
		z = new(inflater)
	}
	z.src.Reset(src)
	if err := z.readStreamHeader(); err != nil {
		return dst, err
	}
	dst, err := appendAll(dst, z, d.limit)
	if err == nil {
		z.src.Reset(nil) // Do not let the pool retain the body.
		d.zlib.Put(z)
	}
	return dst, err
}

// readStreamHeader reads the header of the stream in src.
func (z *inflater) readStreamHeader() (err error) {
	if r, ok := z.ReadCloser.(zlib.Resetter); ok {
		return r.Reset(&z.src, nil)
	}
	z.ReadCloser, err = zlib.NewReader(&z.src)
	return err
}

// unzstd appends the zstd-decompressed content of src to dst.
//
// It uses the streaming API although all of src is available, because only a stream can be limited
// properly. WithDecoderMaxMemory rejects a small body with a large window, which is what RocketMQ
// produces, and WithDecodeAllCapLimit does not distinguish a large body from a corrupt one.
func (d *Decompressor) unzstd(dst, src []byte) ([]byte, error) {
	z, err := d.takeZstd()
	if err != nil {
		return dst, err
	}
	z.src.Reset(src)
	if err := z.Reset(&z.src); err != nil {
		return dst, err
	}
	dst, err = appendAll(dst, z, d.limit)
	switch {
	case err == nil:
		z.src.Reset(nil) // Do not let the pool retain the body.
		d.zstd.Put(z)
	// This error means that the frame header has no window size, and declares an excessive content
	// size instead.
	case errors.Is(err, zstd.ErrDecoderSizeExceeded):
		err = ErrTooLarge
	}
	return dst, err
}

func (d *Decompressor) takeZstd() (*unzstd, error) {
	if z, ok := d.zstd.Get().(*unzstd); ok {
		return z, nil
	}
	// With a concurrency of 1, the decoder starts no goroutines, so it does not need to be closed.
	r, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
		zstd.WithDecodeBuffersBelow(0), zstd.WithDecoderMaxWindow(uint64(max(window, d.limit))))
	if err != nil {
		return nil, err
	}
	return &unzstd{Decoder: r}, nil
}

// appendAll reads r to its end and appends the data to dst. It reads at most limit+1 bytes, and
// returns ErrTooLarge if there are more than limit.
func appendAll(dst []byte, r io.Reader, limit int) ([]byte, error) {
	for {
		if len(dst) == cap(dst) {
			dst = slices.Grow(dst, min(max(512, len(dst)), limit+1-len(dst)))
		}
		n, err := r.Read(dst[len(dst):min(cap(dst), limit+1)])
		dst = dst[:len(dst)+n]
		switch {
		case len(dst) > limit:
			return dst, ErrTooLarge
		case err == io.EOF:
			return dst, nil
		case err != nil:
			return dst, err
		}
	}
}
