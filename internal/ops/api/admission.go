package api

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"golang.org/x/sync/semaphore"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

// Decoding and validating JSON takes many times as much memory as the text itself. The caller's
// role is therefore checked before a body is read. There are also limits on the size of a body, on
// the number of values in it, and on the total size of all bodies in flight.
const (
	maxBody       = 4 << 20 // bytes
	maxBodyValues = 4096

	// bytes; only the connection limit bounds the total of bodies up to this size
	smallBody = 64 << 10
	bodyWait  = 700 * time.Millisecond

	maxBodyBytes = 16 << 20 // the default of admin.Options.BodyBytes

	// While other requests wait for API.bodies, an upload loses its share unless it has sent
	// bodyProgress bytes within bodyStall. MQTT clients have the same rule; see server/stall.go.
	bodyStall    = 5 * time.Second
	bodyProgress = 256
)

// byteBudget limits the total size of some requests. A request that is larger than the whole budget
// has to be the only one.
type byteBudget struct {
	size int64
	free *semaphore.Weighted
}

func newByteBudget(size int64) byteBudget { return byteBudget{size, semaphore.NewWeighted(size)} }

func (b byteBudget) acquire(ctx context.Context, n int64) error {
	return b.free.Acquire(ctx, min(n, b.size))
}

func (b byteBudget) tryAcquire(n int64) bool { return b.free.TryAcquire(min(n, b.size)) }

func (b byteBudget) release(n int64) { b.free.Release(min(n, b.size)) }

func requireRight(right operator.Right) func(huma.Context, func(huma.Context)) {
	return func(ctx huma.Context, next func(huma.Context)) {
		if r, w := humago.Unwrap(ctx); checkRight(right, w, r) {
			next(ctx)
		}
	}
}

// checkRight reports whether the caller has a right, and otherwise refuses the request.
func checkRight(right operator.Right, w http.ResponseWriter, r *http.Request) bool {
	if role := operator.CallerOf(r.Context()).Role; !role.May(right) {
		(&Fault{
			Title: "your role does not allow this", Status: http.StatusForbidden, Detail: "your role is " + string(role),
			Hint: "to get full access, end your line in the consoleUsers file with :operator",
		}).write(w)
		return false
	}
	return true
}

// bodyLimit is the number of JSON values that a route accepts.
type bodyLimit struct {
	values int
	hint   string // in the response to a larger body
	cause  string // of that response, in the OpenAPI document
}

func defaultBody() bodyLimit {
	return bodyLimit{
		values: maxBodyValues,
		hint:   "a body is limited to 4 MiB and 4,096 JSON values",
		cause:  "The body has more than 4 MiB or 4,096 JSON values.",
	}
}

func (api *API) limitBody(limit bodyLimit) func(huma.Context, func(huma.Context)) {
	return func(ctx huma.Context, next func(huma.Context)) {
		if r, w := humago.Unwrap(ctx); r.Method == http.MethodPost { // no other route reads a body
			body, release, problem := api.readBody(w, r, limit)
			defer release()
			if problem != nil {
				problem.write(w)
				return
			}
			r.Body = io.NopCloser(bytes.NewReader(body))
		}
		next(ctx)
	}
}

// readBody reads a request body within api.bodies. The caller must call release in any case.
func (api *API) readBody(w http.ResponseWriter, r *http.Request, limit bodyLimit) (body []byte, release func(), problem *Fault) {
	release = func() {}
	body, err := io.ReadAll(io.LimitReader(r.Body, smallBody+1))
	if err == nil && len(body) > smallBody && r.ContentLength <= maxBody {
		size := r.ContentLength
		if size < 0 {
			size = maxBody
		}
		wait, cancel := context.WithTimeout(r.Context(), bodyWait)
		defer cancel()
		api.bodyWaiters.Add(1)
		err = api.bodies.acquire(wait, size)
		api.bodyWaiters.Add(-1)
		if err != nil {
			return nil, release, busy(w, "too many large requests at once")
		}
		release = func() { api.bodies.release(size) }
		buf := bytes.NewBuffer(append(make([]byte, 0, size+bytes.MinRead+1), body...))
		err = api.readUnlessStalled(w, buf, io.LimitReader(r.Body, maxBody-smallBody))
		body = buf.Bytes()
	}
	switch {
	case err != nil:
		problem = &Fault{Title: "the body could not be read", Status: http.StatusBadRequest, Detail: err.Error(), Hint: "try again"}
	case r.ContentLength > maxBody || len(body) > maxBody || countValues(body) > limit.values:
		problem = tooLarge(limit.hint)
	}
	return body, release, problem
}

// readUnlessStalled reads the rest of a body that has a share of api.bodies.
func (api *API) readUnlessStalled(w http.ResponseWriter, buf *bytes.Buffer, body io.Reader) error {
	var received byteCounter
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, err = buf.ReadFrom(io.TeeReader(body, &received))
	}()

	// Counting ticks leaves out the time in which the process was paused.
	const interval = bodyWait / 3
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for before, silent := int64(0), time.Duration(0); ; {
		select {
		case <-done:
			return err
		case <-ticker.C:
			silent += interval
		}
		if now := received.Load(); now-before >= bodyProgress {
			before, silent = now, 0
		}
		if silent > bodyStall && api.bodyWaiters.Load() > 0 {
			_ = http.NewResponseController(w).SetReadDeadline(time.Now()) // or readTimeout ends it
			<-done
			return errBodyStalled
		}
	}
}

var errBodyStalled = errors.New("the upload stalled while other requests were waiting")

type byteCounter struct{ atomic.Int64 }

// Write implements io.Writer.
func (c *byteCounter) Write(b []byte) (int, error) {
	c.Add(int64(len(b)))
	return len(b), nil
}

func busy(w http.ResponseWriter, title string) *Fault {
	w.Header().Set("Retry-After", "1")
	return &Fault{Title: title, Status: http.StatusServiceUnavailable, Hint: "try again"}
}

func tooLarge(hint string) *Fault {
	return &Fault{Title: http.StatusText(http.StatusRequestEntityTooLarge), Status: http.StatusRequestEntityTooLarge, Hint: hint}
}

// countValues returns an upper bound for the number of values in a JSON text.
func countValues(text []byte) (n int) {
	inString := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case inString && c == '\\':
			i++
		case !inString && (c == ',' || c == '[' || c == '{'):
			n++
		}
	}
	return n
}
