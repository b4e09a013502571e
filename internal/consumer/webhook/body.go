package webhook

import (
	"bytes"
	"io"
	"net/http"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
)

// chunkBytes is the size of the buffer for a body that is not kept in memory.
const chunkBytes = 16 << 10

// body is the content of a request. JSON can be six times as large as the payload, so a large body
// is not kept in memory. It is encoded once for its length and signature, and again as it is sent.
type body struct {
	config *Config
	posts  []*consumer.Message
	length int64
	whole  []byte // nil if the body is large

	streams  []*io.PipeReader
	encoding sync.WaitGroup
}

// newBody writes the body to signer, and keeps it if it has at most about maxKept bytes. The caller
// must call close.
func newBody(w *Config, posts []*consumer.Message, maxKept int, signer io.Writer) *body {
	const envelope = 256
	estimate := 0
	for _, p := range posts {
		estimate += envelope + len(p.Topic) + p.Publisher.Size() + len(p.Payload) + len(p.Payload)/3 + 2*len(p.Forward)
	}
	e := encoder{limit: maxKept, out: signer}
	if estimate > maxKept {
		e.limit, estimate = chunkBytes, chunkBytes+maxOvershoot
	}
	e.buf = make([]byte, 0, estimate)
	b := &body{config: w, posts: posts}
	w.writeBody(&e, posts)
	if e.flushed == 0 {
		b.whole = e.buf
	}
	e.flush()
	b.length = e.flushed
	return b
}

// open implements http.Request.GetBody, which the transport calls only from within RoundTrip.
func (b *body) open() (io.ReadCloser, error) {
	switch {
	case b.length == 0: // with any other reader, 0 would mean that the length is unknown
		return http.NoBody, nil
	case b.whole != nil:
		return io.NopCloser(bytes.NewReader(b.whole)), nil
	}
	r, w := io.Pipe()
	b.streams = append(b.streams, r)
	b.encoding.Go(func() {
		e := encoder{buf: make([]byte, 0, chunkBytes+maxOvershoot), limit: chunkBytes, out: w}
		b.config.writeBody(&e, b.posts)
		e.flush()
		_ = w.Close() // never fails
	})
	return r, nil
}

// close returns once nothing reads the messages anymore. The transport may still be sending after
// an early response or an error, but the pump then unloads or reuses them.
func (b *body) close() {
	for _, r := range b.streams {
		_ = r.Close() // never fails
	}
	b.encoding.Wait()
}
