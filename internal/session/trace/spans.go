package trace

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/httpclient"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Exporter sends steps to an OpenTelemetry collector, using OTLP/HTTP with JSON. Each message is
// one trace. It has one span for the path from the publisher into the log, and one span per
// subscriber that lasts until the acknowledgment. Exporter.identify describes the IDs.
//
// The protocol needs only five JSON types, so it is implemented here. The OpenTelemetry library
// would make up a third of the broker's dependencies.
type Exporter struct {
	url     string
	query   string // the URL's query, which may contain a secret and is kept out of errors
	node    string
	scope   func() string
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
	finalTimeout   = time.Second // for the last batch, at shutdown
)

// NewExporter returns an Exporter for the collector at endpoint, for example
// "http://localhost:4318". scope must return the same value on all nodes that share a store, and
// one that differs from that of any other broker. failed is called whenever spans are lost.
func NewExporter(endpoint, node string, scope func() string, failed func(error)) *Exporter {
	endpoint, query, _ := strings.Cut(endpoint, "?")
	// Many vendors document the full URL.
	endpoint = strings.TrimSuffix(strings.TrimSuffix(endpoint, "/"), "/v1/traces")
	return &Exporter{
		url: endpoint + "/v1/traces", query: query, node: node, scope: scope,
		client: &http.Client{Transport: httpclient.NewTransport(1), Timeout: spanTimeout},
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

// Run sends spans until ctx is done, and then makes one short attempt to send the remaining ones.
func (s *Exporter) Run(ctx context.Context) {
	tick := syncutil.NewTicker(flushInterval)
	defer tick.Stop()
	defer s.client.CloseIdleConnections()
	var batch []span
	add := func(step Step) {
		if done, ok := s.spanOf(&step); ok {
			batch = append(batch, done)
		}
	}
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
			continue
		case step := <-s.steps:
			add(step)
			if len(batch) < spanBatch {
				continue
			}
		case <-tick.C:
		}
		if err := s.sendRetrying(ctx, batch); err == nil || ctx.Err() == nil {
			s.report(len(batch), err)
			batch = nil
		}
	}
	for range len(s.steps) {
		add(<-s.steps)
	}
	if len(batch) > 0 {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalTimeout)
		defer cancel()
		s.report(len(batch), s.send(last, batch))
	}
}

// report calls the failed callback if a batch or any steps were lost. err is the batch's result.
func (s *Exporter) report(spans int, err error) {
	if err != nil {
		s.failed(fmt.Errorf("failed to send %d spans: %w", spans, err))
	}
	if n := s.dropped.Swap(0); n > 0 {
		s.failed(fmt.Errorf("dropped %d steps, because they were recorded faster than they could be exported", n))
	}
}

// spanOf returns the span that the given step completes. If the step opens a span instead, it
// returns false.
func (s *Exporter) spanOf(step *Step) (span, bool) {
	if len(s.received)+len(s.sent) > maxOpenSpans {
		s.dropped.Add(int64(len(s.received) + len(s.sent)))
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
	one := span{
		Name: what + " " + began.Topic, Kind: kindProducer,
		Start: strconv.FormatInt(began.Time.UnixNano(), 10), End: strconv.FormatInt(ended.Time.UnixNano(), 10),
		Attributes: attributes("messaging.system", "mqtt", "messaging.destination.name", began.Topic, "messaging.client.id", began.Client,
			"mqtt.qos", strconv.Itoa(int(began.QoS)), "mqtt.station", string(ended.Kind)),
	}
	if ended.Publish == 0 {
		one.Kind = kindConsumer
	}
	s.identify(&one, began.Parent, ended)
	if ended.Detail != "" {
		one.Attributes = append(one.Attributes, attributes("mqtt.detail", ended.Detail)...)
	}
	if ended.Kind == Refused || ended.Kind == Dropped {
		one.Status = status{statusError, ended.Detail}
	}
	return one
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
