package apiclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	// silenceTimeout is how long a streaming request waits for a node that neither sends nor
	// receives anything.
	silenceTimeout = 5 * time.Minute
	// problemTrailer is the HTTP trailer in which the node reports a failure after its response has
	// begun.
	problemTrailer = "Rocketmqtt-Problem"
)

// Stream sends a request whose body and response may have any size and take any time. body may be
// nil. The caller must close the result. Reading it returns io.EOF only if the node has completed
// the request, and otherwise the reason for the failure.
func (c *Client) Stream(ctx context.Context, method, path string, query url.Values, body io.Reader) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	s := &responseStream{cancel: cancel}
	s.silence = time.AfterFunc(silenceTimeout, func() { cancel(fmt.Errorf("the node did not respond for %v", silenceTimeout)) })
	if body != nil {
		body = &requestStream{body, s.silence}
	}
	req, err := c.newRequest(ctx, method, path, query, body)
	send := c.sendWhenStarted
	if err == nil && body != nil {
		send, err = c.send, c.awaitStartup(ctx)
	}
	if err == nil {
		req.Close = true
		req.Header.Set("TE", "trailers")
		s.resp, err = send(req) //nolint:bodyclose // closed by responseStream.Close
	}
	s.silence.Stop()
	if err != nil {
		cancel(nil)
		return nil, err
	}
	return s, nil
}

// requestStream is a request body that restarts a timer whenever the node is ready for more.
type requestStream struct {
	body    io.Reader
	silence *time.Timer
}

// Read implements io.Reader.
func (s *requestStream) Read(p []byte) (int, error) {
	s.silence.Reset(silenceTimeout)
	return s.body.Read(p)
}

// responseStream is the body of a streaming response.
type responseStream struct {
	resp    *http.Response
	silence *time.Timer
	cancel  context.CancelCauseFunc
}

// Read implements io.Reader.
func (s *responseStream) Read(p []byte) (int, error) {
	s.silence.Reset(silenceTimeout)
	defer s.silence.Stop()
	n, err := s.resp.Body.Read(p)
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		err = errors.New("the node closed the connection; it was stopped, or the transfer stalled for a minute")
	case errors.Is(err, io.EOF) && s.resp.Trailer.Get(problemTrailer) != "":
		err = decodeProblem(strings.NewReader(s.resp.Trailer.Get(problemTrailer)), 0, "an incomplete response")
	}
	return n, err
}

// Close implements io.Closer.
func (s *responseStream) Close() error {
	s.silence.Stop()
	defer s.cancel(nil)
	return s.resp.Body.Close()
}
