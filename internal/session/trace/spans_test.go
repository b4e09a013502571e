package trace

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The collector receives one trace per message, with a publish span and a child span for each
// subscriber.
func TestSpans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got := make(chan []span, 10)
		collector := startCollector(t, func(_ http.ResponseWriter, r *http.Request) {
			var body struct {
				ResourceSpans []struct{ ScopeSpans []struct{ Spans []span } }
			}
			if err := json.NewDecoder(r.Body).Decode(&body); err != nil || r.URL.Path != "/v1/traces" ||
				r.Header.Get("Content-Type") != "application/json" {
				t.Errorf("%s: %v", r.URL, err)
				return
			}
			got <- body.ResourceSpans[0].ScopeSpans[0].Spans
		})
		s := newTestExporter(t, collector, func(err error) { t.Error(err) })
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); s.Run(ctx) }()
		defer func() { cancel(); <-done }()

		at := store.Position{Queue: 7, Offset: 42}
		began := time.UnixMilli(1_700_000_000_000)
		for i, step := range []Step{
			{Kind: Received, Client: "pub", Topic: "t", QoS: 1, Publish: 1, At: store.Position{Offset: -1}},
			{Kind: Stored, Client: "pub", Topic: "t", QoS: 1, Publish: 1, At: at},
			{Kind: Sent, Client: "sub", Topic: "t", QoS: 1, At: at},
			{Kind: Dropped, Client: "slow", Topic: "t", At: at, Detail: "the message has expired"},
			{Kind: Acknowledged, Client: "sub", QoS: 1, At: at},
		} {
			step.Time = began.Add(time.Duration(i) * time.Millisecond)
			s.Add(&step)
		}
		var all []span
		for len(all) < 3 {
			select {
			case some := <-got:
				all = append(all, some...)
			case <-time.After(time.Minute):
				t.Fatalf("got %+v", all)
			}
		}
		publish, dropped, delivered := all[0], all[1], all[2]
		if publish.Name != "publish t" || publish.Parent != "" || publish.Start != "1700000000000000000" ||
			publish.End != "1700000000001000000" || len(publish.TraceID) != 32 || len(publish.SpanID) != 16 {
			t.Errorf("publish: %+v", publish)
		}
		if delivered.Name != "deliver t" || delivered.Start != "1700000000002000000" || delivered.End != "1700000000004000000" ||
			delivered.Status.Code != 0 {
			t.Errorf("delivery: %+v", delivered)
		}
		if dropped.Status != (status{statusError, "the message has expired"}) {
			t.Errorf("dropped: %+v", dropped)
		}
		for _, one := range all[1:] {
			if one.TraceID != publish.TraceID || one.Parent != publish.SpanID || one.SpanID == publish.SpanID {
				t.Errorf("the span is not a child of the publish span: %+v", one)
			}
		}
	})
}

// The endpoint's query is sent to the collector, but does not appear in errors.
func TestEndpointQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		collector := startCollector(t, func(_ http.ResponseWriter, r *http.Request) {
			if r.RequestURI != "/v1/traces?key=s3cret" {
				t.Errorf("unexpected request for %s", r.RequestURI)
			}
			panic(http.ErrAbortHandler)
		})
		for _, path := range []string{"/", "/v1/traces", "/v1/traces/"} {
			err := newTestExporter(t, collector+path+"?key=s3cret", nil).send(t.Context(), nil)
			if err == nil || strings.Contains(err.Error(), "s3cret") {
				t.Errorf("the error is missing or leaks the query: %v", err)
			}
		}
	})
}
