package webhook

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
)

// The headers of the Standard Webhooks specification.
const (
	headerID        = "Webhook-Id"
	headerTimestamp = "Webhook-Timestamp"
	headerSignature = "Webhook-Signature"
)

const (
	postTimeout = 30 * time.Second
	// maxRetryAfter keeps one mistaken response from stopping a webhook for days.
	maxRetryAfter = 10 * time.Minute
	// maxResponse limits how much of a response's body is read.
	maxResponse = 64 << 10
)

// poster is the consumer.Sink of a webhook.
type poster struct {
	*Config
	connections connections
	share       func() int // session.Consumer.Share
	// requests lasts until the pump has stopped waiting, because an aborted request is repeated.
	requests context.Context
}

// Serve implements consumer.Spec.
func (w *Config) Serve(ctx context.Context, a *consumer.Attachment) error {
	requests, abort := context.WithCancel(context.WithoutCancel(ctx))
	p := &poster{Config: w, connections: connections{config: w, dial: a.Options.Dial}, share: a.Session.Share, requests: requests}
	defer p.connections.closeIdle()
	defer abort()
	return a.Pump(ctx, p, consumer.PumpOptions{Lanes: lanes, BatchSize: w.BatchSize, DropRejected: w.DropRejected})
}

// Deliver makes one request. It uses the transport directly, so it does not follow redirects, which
// would take the messages and the secret headers to a server that the operator did not name.
func (w *poster) Deliver(_ context.Context, posts []*consumer.Message) error {
	ctx, cancel := context.WithTimeoutCause(w.requests, postTimeout, fmt.Errorf("no response within %v", postTimeout))
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, w.URL, http.NoBody)
	if err != nil {
		return err
	}
	share := w.share()
	content := w.fill(req, posts, max(share/lanes, chunkBytes))
	defer content.close()
	res, err := w.connections.roundTrip(req, min(consumer.MaxCalls(share), lanes))
	if err != nil {
		return err
	}
	defer res.Body.Close() //nolint:errcheck // only the status matters
	code := res.StatusCode
	if code/100 == 2 {
		_, _ = io.CopyN(io.Discard, res.Body, maxResponse) // so that the connection can be reused
		return nil
	}
	return &consumer.Failure{
		Err:        fmt.Errorf("the server responded with %d %s", code, http.StatusText(code)),
		Response:   w.excerpt(res.Body),
		Rejected:   code == http.StatusBadRequest || code == http.StatusRequestEntityTooLarge || code == http.StatusUnprocessableEntity,
		TooLarge:   code == http.StatusRequestEntityTooLarge,
		RetryAfter: parseRetryAfter(res.Header.Get("Retry-After")),
	}
}

// fill sets the headers and the body of a request. See newBody for maxKept and the result.
func (w *Config) fill(req *http.Request, posts []*consumer.Message, maxKept int) *body {
	id, timestamp := w.identifyRequest(posts), strconv.FormatInt(time.Now().Unix(), 10)
	signatures := newSigner(w.Keys, id, timestamp)
	b := newBody(w, posts, maxKept, signatures)
	req.ContentLength, req.GetBody = b.length, b.open
	req.Body, _ = b.open() // never fails
	req.Header = http.Header{
		"User-Agent": {"rocketmqtt"}, headerID: {id}, headerTimestamp: {timestamp},
		// This is not sent. It makes the transport retry if the server has just closed an idle
		// connection, which is no reason to report the webhook as down.
		"Idempotency-Key": nil,
	}
	w.describeBody(req.Header, posts[0])
	maps.Copy(req.Header, w.Header)
	req.Host = w.Header.Get("Host")
	if len(w.Keys) > 0 {
		req.Header.Set(headerSignature, signatures.header())
	}
	return b
}

// parseRetryAfter accepts seconds or a date, and returns 0 for anything else.
func parseRetryAfter(value string) (wait time.Duration) {
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		wait = time.Duration(seconds) * time.Second
	} else if date, err := http.ParseTime(value); err == nil {
		wait = time.Until(date)
	}
	return min(max(wait, 0), maxRetryAfter)
}
