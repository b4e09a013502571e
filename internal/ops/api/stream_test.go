package api

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// pipeListener accepts in-memory connections, whose deadlines follow the clock of synctest.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}
func (l pipeListener) Close() error   { close(l); return nil }
func (l pipeListener) Addr() net.Addr { return &net.UnixAddr{} }

// postStream serves f as a streaming route with the real server's timeouts, and sends it a request.
func postStream(t *testing.T, body io.Reader, te string, f func(s *stream) error) *http.Response {
	t.Helper()
	api := New(nil, slog.New(slog.DiscardHandler))
	op := operation{
		scope: shared,
		right: operator.Manage, method: http.MethodPost, path: "/echo", consumes: "text/plain", produces: "text/plain",
	}
	streamRoute(api, op, func(_ context.Context, _ *nothing, s *stream) error { return f(s) })
	server, l := NewServer(NewAccessControl(nil), api, slog.DiscardHandler), make(pipeListener)
	server.serve(server.socket, server.socketLimit.Listener(l))
	transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		l <- far
		return near, nil
	}}
	t.Cleanup(func() {
		transport.CloseIdleConnections()
		if err := server.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
	})
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://localhost"+Prefix+"/echo", body)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("TE", te)
	resp, err := transport.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

// slowReader returns one byte every 20 seconds.
type slowReader struct{ r io.Reader }

func (s slowReader) Read(p []byte) (int, error) {
	time.Sleep(20 * time.Second)
	return s.r.Read(p[:1])
}

func TestStreamOutlastsTheServerTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const text = "takes several minutes"
		resp := postStream(t, slowReader{strings.NewReader(text)}, "", func(s *stream) error {
			_, err := io.Copy(s, s)
			time.Sleep(time.Hour)
			return errors.Join(err, s.r.Context().Err())
		})
		defer resp.Body.Close()
		if got, err := io.ReadAll(resp.Body); err != nil || string(got) != text {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestStreamDropsAStalledReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		result := make(chan error, 1)
		resp := postStream(t, nil, "", func(s *stream) error {
			_, err := s.Write(make([]byte, 1<<20))
			result <- err
			return err
		})
		defer resp.Body.Close()
		if err := <-result; !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the write returned %v", err)
		}
	})
}

func TestStreamReportsFailures(t *testing.T) {
	failure := &admin.Error{Kind: admin.Conflict, Title: "busy"}
	late := func(s *stream) error {
		_, err := io.WriteString(s, "partial")
		return errors.Join(err, failure)
	}
	synctest.Test(t, func(t *testing.T) {
		early := postStream(t, nil, "", func(*stream) error { return failure })
		defer early.Body.Close()
		if early.StatusCode != http.StatusConflict {
			t.Errorf("a failure before the first write has status %d", early.StatusCode)
		}
		trailed := postStream(t, nil, "trailers", late)
		defer trailed.Body.Close()
		if _, err := io.ReadAll(trailed.Body); err != nil || !strings.Contains(trailed.Trailer.Get(problemTrailer), `"busy"`) {
			t.Errorf("got the trailers %v, %v", trailed.Trailer, err)
		}
		plain := postStream(t, nil, "", late)
		defer plain.Body.Close()
		if _, err := io.ReadAll(plain.Body); err == nil {
			t.Error("a partial response looks complete to a client that ignores trailers")
		}
	})
}
