package remoting

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// errFrame is wrapped by all errors about a malformed frame.
var errFrame = errors.New("malformed frame")

// readBuffer is the size of a connection's read buffer. It is large enough that frameReader.bytes
// needs only one allocation for a pull response with a 1 MB message.
const readBuffer = 128 << 10

// maxHeader limits the size of a header, which holds only a remark and about a dozen fields.
// Message properties, which can take 32 KiB, are in the body of a response.
const maxHeader = 1 << 20

// frameReader reads frames from a stream.
type frameReader struct {
	r    *bufio.Reader
	max  int    // maximum frame length
	head []byte // header of the last frame; the buffer is reused
}

func newFrameReader(r io.Reader, limit, buffer int) *frameReader {
	return &frameReader{r: bufio.NewReaderSize(r, buffer), max: limit}
}

// next reads a frame. The header's fields are valid until the next call. The body belongs to the
// caller, and is nil if it is empty.
func (f *frameReader) next() (header, []byte, error) {
	b, err := f.r.Peek(frameHead)
	if err != nil {
		return header{}, nil, err
	}
	length, word := binary.BigEndian.Uint32(b), binary.BigEndian.Uint32(b[4:])
	kind, n := byte(word>>24), int(word&(1<<24-1))
	switch {
	case uint64(length) > uint64(f.max):
		return header{}, nil, fmt.Errorf("%w: length %d, the limit is %d", errFrame, length, f.max)
	case int(length) < 4+n || n > maxHeader:
		return header{}, nil, fmt.Errorf("%w: length %d, header length %d", errFrame, length, n)
	}
	if _, err := f.r.Discard(frameHead); err != nil {
		return header{}, nil, err
	}
	f.head, err = f.bytes(f.head, n)
	if err != nil {
		return header{}, nil, unexpected(err)
	}
	h, err := decodeHeader(kind, f.head)
	if err != nil {
		return header{}, nil, err
	}
	body, err := f.bytes(nil, int(length)-4-n)
	if err != nil {
		return header{}, nil, unexpected(err)
	}
	return h, body, nil
}

// bytes reads n bytes into dst, or into a new slice if dst is too small. The length comes from the
// peer and is not trusted, so the slice is never more than ten times as large as the data received
// so far.
func (f *frameReader) bytes(dst []byte, n int) ([]byte, error) {
	if n == 0 {
		return dst[:0], nil
	}
	if n <= cap(dst) {
		dst = dst[:n]
		_, err := io.ReadFull(f.r, dst)
		return dst, err
	}
	if _, err := f.r.Peek(min(n, f.r.Size())); err != nil {
		return dst, err
	}
	dst = make([]byte, min(n, 10*f.r.Size()))
	for got := 0; ; {
		m, err := io.ReadFull(f.r, dst[got:])
		got += m
		if err != nil || got == n {
			return dst, err
		}
		dst = append(make([]byte, 0, min(n, 2*got)), dst...)
		dst = dst[:cap(dst)]
	}
}

// unexpected converts io.EOF to io.ErrUnexpectedEOF, for a stream that ends in the middle of a
// frame.
func unexpected(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
