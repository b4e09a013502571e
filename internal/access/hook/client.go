package hook

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"mime"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/redact"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/httpclient"
)

const (
	maxResponse = 256 << 10 // bytes
	// maxCachedResponse is the size of the largest authentication response that is cached. It
	// bounds the memory of a cache entry, which keeps the rules from the response.
	maxCachedResponse = 4 << 10
	// retryDelay is the pause before a request is retried after a transient failure. A request is
	// retried only once.
	retryDelay = 100 * time.Millisecond

	defaultMaxConnections = 256
)

// Stats counts the responses of a server. Cache hits are not included.
type Stats struct {
	Allowed, Denied, Ignored atomic.Int64
	Failed                   atomic.Int64 // no response, or one that was not understood
}

// client sends the requests of one hook. It is safe for concurrent use.
type client struct {
	http        *http.Client
	limiter     *fairLimiter
	timeout     time.Duration
	cache       *cache
	cacheDenial bool
	stats       Stats
	advisor     advisor // without urlKey, which depends on the endpoint
}

var errBusy = errors.New("too many requests are pending (httpMaxConnections)")

func newClient(o *Options, h *Hook, timeoutKey string) (*client, error) {
	secure, err := o.TLS.Load()
	if err != nil {
		return nil, err
	}
	n := cmp.Or(o.MaxConnections, defaultMaxConnections)
	return &client{
		http: newHTTP(n, o.Dial, secure), limiter: newFairLimiter(n), timeout: h.Timeout, cache: newCache(h.Cache, o.MaxCached),
		advisor: advisor{files: o.TLS.files(), timeoutKey: timeoutKey},
	}, nil
}

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

func newHTTP(maxConns int, dial dialFunc, secure *tls.Config) *http.Client {
	t := httpclient.NewTransport(maxConns)
	t.TLSClientConfig = secure
	t.MaxConnsPerHost = maxConns // a dial can outlive its request
	if dial != nil {
		t.DialContext = dial
	}
	return &http.Client{Transport: t, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// Close closes the idle connections.
func (c *client) Close() { c.http.CloseIdleConnections() }

// Stats returns the live counters.
func (c *client) Stats() *Stats { return &c.stats }

// ClearCache discards all cached answers.
func (c *client) ClearCache() { c.cache.clear() }

// call is one request to a server.
type call struct {
	endpoint *endpoint
	values   Values
	group    string // see fairLimiter
	fresh    bool   // bypasses the cache
	// connect is the CONNECT that waits for the answer, or nil.
	connect *auth.Request
}

// ask returns the server's answer, from the cache if possible. An error means that no answer is
// available, and comes with the zero Answer, which denies.
func (c *client) ask(ctx context.Context, q call) (Answer, error) {
	req, err := q.endpoint.fill(q.values)
	if err != nil {
		return Answer{Reason: err}, nil
	}
	key := c.cache.key(req)
	if a, ok := c.cache.get(key); ok && !q.fresh {
		return a, nil
	}

	var a Answer
	resp, err := c.send(ctx, q, req)
	advisor := c.advisor
	advisor.urlKey = q.endpoint.key
	if err == nil {
		a, err = q.endpoint.decode(resp)
		a, err = advisor.explain(q.endpoint, resp, a, err)
	} else {
		err = withHint(redact.Error(err), advisor.forError(err))
	}
	if err != nil {
		if ctx.Err() == nil { // a canceled context means that the client disconnected
			c.stats.Failed.Add(1)
		}
		return Answer{}, fmt.Errorf("%s (%s): %w", redact.Origin(q.endpoint.base), q.endpoint.key, err)
	}
	[...]*atomic.Int64{Deny: &c.stats.Denied, Allow: &c.stats.Allowed, Ignore: &c.stats.Ignored}[a.Decision].Add(1)

	// Only a login uses the fields, so the other answers are small enough for the cache.
	if !q.endpoint.isLogin {
		a.Fields = nil
	}
	isCacheable := a.Decision == Allow || c.cacheDenial
	isTooLarge := q.endpoint.isLogin && len(resp.body) > maxCachedResponse
	if isCacheable && !isTooLarge {
		return c.cache.put(key, a), nil
	}

	// Otherwise, a client that a recheck has disconnected could reconnect with the older answer.
	c.cache.remove(key)
	return a, nil
}

// send sends a request, and retries once if the server seems to be restarting.
func (c *client) send(ctx context.Context, q call, req request) (*response, error) {
	if q.connect == nil { // the wait counts toward the timeout
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.timeout)
		defer cancel()
	}
	slot, err := c.awaitTurn(ctx, q)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errBusy, err)
	}
	defer c.limiter.release(slot)

	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	resp, err := c.roundTrip(ctx, q, req)
	mayBeRestarting := err != nil || (resp.status >= http.StatusBadGateway && resp.status <= http.StatusGatewayTimeout)
	if !mayBeRestarting {
		return resp, nil
	}

	if !syncutil.Sleep(ctx, retryDelay) {
		return resp, err
	}
	return c.roundTrip(ctx, q, req)
}

// awaitTurn takes a slot of the limiter. A CONNECT has its own deadline for that, so that the wait
// does not shorten the server's time and make the server appear to be unavailable.
func (c *client) awaitTurn(ctx context.Context, q call) (*group, error) {
	if q.connect == nil {
		return c.limiter.acquire(ctx, q.group)
	}
	ctx, cancel := context.WithDeadline(ctx, q.connect.WaitUntil)
	defer cancel()
	slot, err := c.limiter.acquire(ctx, q.group)
	if err != nil {
		return nil, auth.ErrNoTurn
	}
	if q.connect.IsGone() {
		c.limiter.release(slot)
		return nil, auth.ErrNoTurn
	}
	return slot, nil
}

// waitingConnect returns the value for call.connect.
func waitingConnect(r *auth.Request) *auth.Request {
	if r.WaitUntil.IsZero() {
		return nil
	}
	return r
}

func (c *client) roundTrip(ctx context.Context, q call, req request) (*response, error) {
	r, err := http.NewRequestWithContext(ctx, q.endpoint.method, req.url, strings.NewReader(req.body))
	if err != nil {
		return nil, err
	}

	for i, h := range q.endpoint.headers {
		r.Header.Set(h.name, req.headers[i])
	}
	r.Host = cmp.Or(r.Header.Get("Host"), r.Host) // net/http ignores a Host among the headers
	// A nil Idempotency-Key lets net/http retry a POST whose keep-alive connection was closed. The
	// header is not sent.
	if r.Header.Get("Idempotency-Key") == "" {
		r.Header["Idempotency-Key"] = nil
	}

	resp, err := fetch(c.http, r)
	if err == nil {
		resp.isLogin, resp.asked = q.endpoint.isLogin, q.values
	}
	return resp, err
}

// fetch sends a request and reads a response of bounded size.
func fetch(c *http.Client, r *http.Request) (*response, error) {
	resp, err := c.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close() //nolint:errcheck // read only
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse+1))
	switch {
	case err != nil:
		return nil, err
	case len(b) > maxResponse:
		return nil, fmt.Errorf("the response is larger than %d bytes", maxResponse)
	}
	mediaType, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	return &response{status: resp.StatusCode, mediaType: mediaType, allow: resp.Header.Get("Allow"), body: b}, nil
}
