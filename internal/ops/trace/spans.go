package trace

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Exporter sends steps to an OpenTelemetry collector, using OTLP/HTTP with JSON. Each message is
// one trace. It has one span for the path from the publisher into the log, and one span per
// subscriber that lasts until the acknowledgment. The trace ID is derived from the message's
// position, so spans from different nodes join the same trace.
//
// The protocol needs only five JSON types, so it is implemented here. The OpenTelemetry library
// would make up a third of the broker's dependencies.
type Exporter struct {
	url     string
	query   string // the URL's query, which may contain a secret and is kept out of errors
	node    string
	client  *http.Client
	failed  func(error)
	steps   chan Step
	dropped atomic.Int64

	received map[uint64]Step   // open spans of publishes that are not stored yet
	sent     map[delivery]Step // open spans of unacknowledged deliveries
}

type delivery struct {
	at     store.Position
	client string
}

const (
	maxQueuedSteps = 10_000 // steps beyond this limit are dropped and counted
	maxOpenSpans   = 10_000 // above this, all open spans are discarded
	spanBatch      = 500
	flushInterval  = time.Second
	spanTimeout    = 5 * time.Second
)

// NewExporter returns an Exporter for the collector at endpoint, for example
// "http://localhost:4318". failed is called for each batch that could not be sent.
func NewExporter(endpoint, node string, failed func(error)) *Exporter {
	endpoint, query, _ := strings.Cut(endpoint, "?")
	endpoint = strings.TrimSuffix(endpoint, "/")
	return &Exporter{
		url: endpoint + "/v1/traces", query: query, node: node, client: &http.Client{Timeout: spanTimeout},
		failed: failed, steps: make(chan Step, maxQueuedSteps),
		received: map[uint64]Step{}, sent: map[delivery]Step{},
	}
}

// Add queues a step for export. It does not block.
func (s *Exporter) Add(step *Step) {
	select {
	case s.steps <- *step:
	default:
		s.dropped.Add(1)
	}
}

// Run sends spans until ctx is done.
func (s *Exporter) Run(ctx context.Context) {
	tick := time.NewTicker(flushInterval)
	defer tick.Stop()
	var batch []span
	for {
		full := false
		select {
		case <-ctx.Done():
			return
		case step := <-s.steps:
			if done, ok := s.spanOf(&step); ok {
				batch = append(batch, done)
			}
			full = len(batch) >= spanBatch
		case <-tick.C:
			full = len(batch) > 0
		}
		if full {
			if err := s.send(ctx, batch); err != nil && ctx.Err() == nil {
				s.failed(fmt.Errorf("failed to send %d spans (%d steps dropped so far): %w", len(batch), s.dropped.Load(), err))
			}
			batch = nil
		}
	}
}

// spanOf returns the span that the given step completes. If the step opens a span instead, it
// returns false.
func (s *Exporter) spanOf(step *Step) (span, bool) {
	if len(s.received)+len(s.sent) > maxOpenSpans {
		clear(s.received)
		clear(s.sent)
	}
	switch step.Kind {
	case Received:
		s.received[step.Publish] = *step
		return span{}, false
	case Stored, Refused:
		began, ok := s.received[step.Publish]
		delete(s.received, step.Publish)
		if !ok {
			began = *step
		}
		return s.newSpan("publish", &began, step), true
	case Sent:
		if step.QoS > 0 && step.At.Offset >= 0 {
			s.sent[delivery{step.At, step.Client}] = *step
			return span{}, false
		}
	case Acknowledged:
		began, ok := s.sent[delivery{step.At, step.Client}]
		delete(s.sent, delivery{step.At, step.Client})
		if ok {
			return s.newSpan("deliver", &began, step), true
		}
	}
	return s.newSpan(string(step.Kind), step, step), true
}

// The subset of OTLP that Exporter uses.
type (
	span struct {
		TraceID    string      `json:"traceId"`
		SpanID     string      `json:"spanId"`
		Parent     string      `json:"parentSpanId,omitempty"`
		Name       string      `json:"name"`
		Kind       int         `json:"kind"`
		Start      string      `json:"startTimeUnixNano"`
		End        string      `json:"endTimeUnixNano"`
		Attributes []attribute `json:"attributes"`
		Status     status      `json:"status"`
	}
	attribute struct {
		Key   string `json:"key"`
		Value struct {
			String string `json:"stringValue"`
		} `json:"value"`
	}
	status struct {
		Code    int    `json:"code,omitempty"`
		Message string `json:"message,omitempty"`
	}
)

// OTLP enum values.
const (
	kindProducer = 4
	kindConsumer = 5
	statusError  = 2
)

func (s *Exporter) newSpan(what string, began, ended *Step) span {
	trace, publish := ids(ended)
	one := span{
		TraceID: trace, SpanID: publish, Name: what + " " + began.Topic, Kind: kindProducer,
		Start: strconv.FormatInt(began.Time.UnixNano(), 10), End: strconv.FormatInt(ended.Time.UnixNano(), 10),
		Attributes: attributes("messaging.system", "mqtt", "messaging.destination.name", began.Topic, "messaging.client.id", began.Client,
			"mqtt.qos", strconv.Itoa(int(began.QoS)), "mqtt.station", string(ended.Kind)),
	}
	if ended.Publish == 0 {
		one.Parent, one.Kind = publish, kindConsumer
		one.SpanID = hash(publish, began.Client, what, one.Start)
	}
	if ended.Detail != "" {
		one.Attributes = append(one.Attributes, attributes("mqtt.detail", ended.Detail)...)
	}
	if ended.Kind == Refused || ended.Kind == Dropped {
		one.Status = status{statusError, ended.Detail}
	}
	return one
}

// ids returns the trace ID of a message and the ID of its publish span. They are derived from the
// message's position, or from the time of the step if it has no position.
func ids(s *Step) (trace, publish string) {
	var b [24]byte
	binary.BigEndian.PutUint64(b[:], uint64(s.At.Queue))
	binary.BigEndian.PutUint64(b[8:], uint64(s.At.Offset))
	if s.At.Offset < 0 {
		binary.BigEndian.PutUint64(b[16:], uint64(s.Time.UnixNano()))
	}
	first := xxhash.Sum64(b[:])
	var out [16]byte
	binary.BigEndian.PutUint64(out[:], first)
	binary.BigEndian.PutUint64(out[8:], xxhash.Sum64(out[:8]))
	return hex.EncodeToString(out[:]), hex.EncodeToString(out[8:])
}

func hash(parts ...string) string {
	d := xxhash.New()
	for _, p := range parts {
		_, _ = d.WriteString(p + "\x00") // never fails
	}
	return fmt.Sprintf("%016x", d.Sum64())
}

func attributes(pairs ...string) []attribute {
	var all []attribute
	for i := 0; i < len(pairs); i += 2 {
		a := attribute{Key: pairs[i]}
		a.Value.String = pairs[i+1]
		all = append(all, a)
	}
	return all
}

// send posts a batch of spans to the collector.
func (s *Exporter) send(ctx context.Context, batch []span) error {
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
	body, err := json.Marshal(map[string]any{"resourceSpans": []resource{r}})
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
		// unwrap the error, because its own text would reveal the URL's query
		return fmt.Errorf("%s: %w", s.url, errors.Unwrap(err))
	}
	defer func() { _ = res.Body.Close() }()
	if _, err := io.Copy(io.Discard, io.LimitReader(res.Body, 1<<16)); err != nil {
		return err
	}
	if res.StatusCode/100 != 2 {
		return fmt.Errorf("%s responded with %s", s.url, res.Status)
	}
	return nil
}
