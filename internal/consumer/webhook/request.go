package webhook

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/httpclient"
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
	// maxResponse limits the headers of a response, and how much of its body is read.
	maxResponse = 64 << 10
)

// poster is the consumer.Sink of a webhook.
type poster struct {
	*Config
	transport *http.Transport
	// requests lasts until the pump has stopped waiting, because an aborted request is repeated.
	requests context.Context
}

// Serve implements consumer.Spec.
func (w *Config) Serve(ctx context.Context, a *consumer.Attachment) error {
	t := httpclient.NewTransport(lanes)
	defer t.CloseIdleConnections()
	t.MaxConnsPerHost, t.MaxResponseHeaderBytes, t.DisableCompression = lanes, maxResponse, true
	if a.Options.Dial != nil {
		t.DialContext = a.Options.Dial
	}
	requests, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	return a.Pump(ctx, &poster{w, t, requests}, consumer.PumpOptions{Lanes: lanes, BatchSize: w.BatchSize, DropRejected: w.DropRejected})
}

// Deliver makes one request. It uses the transport directly, so it does not follow redirects, which
// would take the messages and the secret headers to a server that the operator did not name.
func (w *poster) Deliver(_ context.Context, posts []*consumer.Message) error {
	ctx, cancel := context.WithTimeoutCause(w.requests, postTimeout, fmt.Errorf("no response within %v", postTimeout))
	defer cancel()
	id, body := encodePosts(posts, w.BatchSize > 1)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, w.URL, bytes.NewReader(body))
	if err != nil {
		return err
	}
	timestamp := strconv.FormatInt(time.Now().Unix(), 10)
	req.Header = http.Header{
		"Content-Type": {"application/json"}, "User-Agent": {"rocketmqtt"}, headerID: {id}, headerTimestamp: {timestamp},
		// This is not sent. It makes the transport retry if the server has just closed an idle
		// connection, which is no reason to report the webhook as down.
		"Idempotency-Key": nil,
	}
	maps.Copy(req.Header, w.Header)
	req.Host = w.Header.Get("Host")
	if len(w.Keys) > 0 {
		req.Header.Set(headerSignature, w.sign(id, timestamp, body))
	}
	res, err := w.transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()                             //nolint:errcheck // only the status matters
	_, _ = io.CopyN(io.Discard, res.Body, maxResponse) // so that the connection can be reused
	code := res.StatusCode
	if code/100 == 2 {
		return nil
	}
	return &consumer.Failure{
		Err:        fmt.Errorf("the server responded with %d %s", code, http.StatusText(code)),
		Rejected:   code == http.StatusBadRequest || code == http.StatusRequestEntityTooLarge || code == http.StatusUnprocessableEntity,
		TooLarge:   code == http.StatusRequestEntityTooLarge,
		RetryAfter: parseRetryAfter(res.Header.Get("Retry-After")),
	}
}

func (w *Config) sign(id, timestamp string, body []byte) string {
	signatures := make([]string, len(w.Keys))
	for i, key := range w.Keys {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(id + "." + timestamp + "."))
		mac.Write(body)
		signatures[i] = "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	}
	return strings.Join(signatures, " ")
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
