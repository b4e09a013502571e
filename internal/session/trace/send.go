package trace

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/redact"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

// Retries back off exponentially, as the OTLP specification requires. New steps wait in the queue
// in the meantime.
const (
	firstRetryDelay = 250 * time.Millisecond
	maxRetryDelay   = 10 * time.Second
	maxRetryTime    = time.Minute
)

// temporaryError is a failure after which the same request may succeed.
type temporaryError struct {
	error
	after time.Duration // from the Retry-After header, or 0
}

// sendRetrying sends a batch, which may be empty, and retries temporary failures for maxRetryTime.
func (s *Exporter) sendRetrying(ctx context.Context, batch []span) error {
	if len(batch) == 0 {
		return nil
	}
	giveUp := time.Now().Add(maxRetryTime)
	for delay := firstRetryDelay; ; delay = min(2*delay, maxRetryDelay) {
		err := s.send(ctx, batch)
		temporary, ok := errors.AsType[*temporaryError](err)
		if !ok {
			return err
		}
		wait := max(temporary.after, delay/2+rand.N(delay/2)) //nolint:gosec // jitter needs no secure source
		if time.Until(giveUp) < wait {
			return err
		}
		if !syncutil.Sleep(ctx, wait) {
			return err
		}
	}
}

// send posts a batch of spans to the collector.
func (s *Exporter) send(ctx context.Context, batch []span) error {
	body, err := s.encode(batch)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	req.URL.RawQuery = s.query
	res, err := s.client.Do(req)
	if err != nil {
		return &temporaryError{error: fmt.Errorf("%s: %w", redact.Origin(s.url), redact.Error(err))}
	}
	defer func() { _ = res.Body.Close() }()
	if res.StatusCode/100 == 2 {
		return s.checkPartialSuccess(res.Body)
	}
	err = fmt.Errorf("%s responded with %s", redact.Origin(s.url), res.Status)
	switch res.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return &temporaryError{err, retryAfter(res.Header.Get("Retry-After"))}
	}
	return err
}

// checkPartialSuccess returns an error if a successful response says that spans were rejected. OTLP
// forbids sending them again.
func (s *Exporter) checkPartialSuccess(body io.Reader) error {
	var response struct {
		PartialSuccess struct {
			RejectedSpans json.Number
			ErrorMessage  string
		}
	}
	_ = json.NewDecoder(io.LimitReader(body, 1<<16)).Decode(&response) // the body may be empty
	if p := response.PartialSuccess; p.RejectedSpans != "" && p.RejectedSpans != "0" {
		return fmt.Errorf("%s rejected %.20s of them: %.200q", redact.Origin(s.url), p.RejectedSpans, p.ErrorMessage)
	}
	return nil
}

// retryAfter parses a Retry-After header, which holds either seconds or a date.
func retryAfter(header string) time.Duration {
	if seconds, err := strconv.ParseUint(header, 10, 31); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(header); err == nil {
		return time.Until(at)
	}
	return 0
}

func (s *Exporter) encode(batch []span) ([]byte, error) {
	type scope struct {
		Spans []span `json:"spans"`
	}
	type resource struct {
		Resource struct {
			Attributes []attribute `json:"attributes"`
		} `json:"resource"`
		Scopes []scope `json:"scopeSpans"`
	}
	var r resource
	r.Resource.Attributes = attributes("service.name", "rocketmqtt", "service.instance.id", s.node)
	r.Scopes = []scope{{batch}}
	return json.Marshal(map[string]any{"resourceSpans": []resource{r}})
}
