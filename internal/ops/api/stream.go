package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
)

const (
	// stallTimeout replaces the server's timeouts on a streaming route. It limits each read and
	// each write of up to streamChunk bytes, so a transfer may take any time while it progresses.
	stallTimeout = time.Minute
	streamChunk  = 256 << 10

	// problemTrailer is the HTTP trailer that carries a Fault as JSON, if a request fails after its
	// response has begun.
	problemTrailer = "Rocketmqtt-Problem"
)

// ErrLoginRevoked ends a request that was still running when its login became invalid.
var ErrLoginRevoked = errors.New("the user's login is no longer valid")

// streamRoute registers f as the handler of an operation whose bodies may have any size. I holds
// the query parameters, and must not have a Body field. f reads the request body from s and writes
// the response to s.
//
// If f fails before its first write, the client gets an ordinary problem response. After that, a
// client that sent "TE: trailers" gets the problem in a trailer. Any other client has its
// connection closed, so that it cannot mistake a partial response for a complete one.
func streamRoute[I any](api *API, o operation, f func(ctx context.Context, in *I, s *stream) error) {
	content := func(mediaType string) map[string]*huma.MediaType {
		return map[string]*huma.MediaType{mediaType: {Schema: &huma.Schema{Type: huma.TypeString, Format: "binary"}}}
	}
	op := api.newOperation(o)
	op.Responses["200"].Content = content(o.produces)
	op.Responses["500"] = &huma.Response{Description: "The transfer failed before it began.", Content: op.Responses["default"].Content}
	huma.Register(api.huma, op, func(ctx context.Context, in *I) (*huma.StreamResponse, error) {
		return &huma.StreamResponse{Body: func(hc huma.Context) {
			r, w := humago.Unwrap(hc)
			s := &stream{r: r, w: w, control: http.NewResponseController(w), produces: o.produces}
			_ = s.control.EnableFullDuplex() // fails only for protocols that are always full duplex
			s.finish(f(ctx, in, s))
		}}, nil
	})
	if o.consumes != "" { // added afterward, because huma would read a declared body into memory
		api.huma.OpenAPI().Paths[o.path].Post.RequestBody = &huma.RequestBody{Required: true, Content: content(o.consumes)}
	}
}

// stream is the request body and the response body of a streaming route. Writes are not buffered.
// One goroutine may read while another writes, but neither may outlive the handler.
type stream struct {
	r        *http.Request
	w        http.ResponseWriter
	control  *http.ResponseController
	produces string
	began    bool // the response header has been sent
}

// AllowUpload gives the body of an authorized request the timeouts of a streaming route.
func AllowUpload(w http.ResponseWriter, r *http.Request) {
	s := &stream{r: new(*r), control: http.NewResponseController(w)}
	r.Body = struct {
		io.Reader
		io.Closer
	}{s, r.Body}
}

// Read implements io.Reader. Errors from setting a deadline are ignored here and in Write, because
// they mean that the connection is closed, which the read or write then reports.
func (s *stream) Read(p []byte) (int, error) {
	if !StillValid(s.r.Context()) {
		return 0, ErrLoginRevoked
	}
	_ = s.control.SetReadDeadline(time.Now().Add(stallTimeout))
	n, err := s.r.Body.Read(p)
	// After the body, net/http keeps reading to detect a disconnect. A deadline would cancel the
	// request.
	_ = s.control.SetReadDeadline(time.Time{})
	return n, err
}

// Write implements io.Writer.
func (s *stream) Write(p []byte) (written int, err error) {
	if !StillValid(s.r.Context()) {
		return 0, ErrLoginRevoked
	}
	if !s.began {
		s.began = true
		s.w.Header().Set("Content-Type", s.produces)
		s.w.Header().Set("Trailer", problemTrailer)
	}
	for written < len(p) {
		_ = s.control.SetWriteDeadline(time.Now().Add(stallTimeout))
		n, err := s.w.Write(p[written:min(written+streamChunk, len(p))])
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, s.control.Flush()
}

// finish ends the response with the handler's result.
func (s *stream) finish(err error) {
	_ = s.control.SetWriteDeadline(time.Now().Add(stallTimeout))
	if s.r.ContentLength != 0 {
		// net/http reads the rest of the request body, and must not wait for it forever.
		_ = s.control.SetReadDeadline(time.Now().Add(headerTimeout))
	}
	if err == nil {
		return
	}
	problem := &Fault{Title: "the request failed", Status: http.StatusInternalServerError, Detail: err.Error()}
	errors.As(problemOf(err), &problem)
	problem.Hint = cmp.Or(problem.Hint, "see the node's log")
	switch {
	case !s.began:
		s.w.Header().Set("Connection", "close")
		problem.write(s.w)
	case strings.Contains(s.r.Header.Get("TE"), "trailers"):
		problem.Detail = fmt.Sprintf("%.512s", problem.Detail) // clients limit the size of trailers
		text, _ := json.Marshal(problem)                       // strings and integers always encode
		s.w.Header().Set(problemTrailer, string(text))
	default:
		panic(http.ErrAbortHandler)
	}
}
