package trace

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This is the example of W3C Trace Context.
const exampleParent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

func inScope(name string) func() string { return func() string { return name } }

// Nodes of one cluster agree on a message's trace, and unrelated brokers do not.
func TestTraceIDs(t *testing.T) {
	spanIn := func(scope string, step Step) span {
		one, _ := NewExporter("", "node", inScope(scope), nil).spanOf(&step)
		return one
	}
	stored, delivered := Step{Kind: Stored, Publish: 1, At: store.Position{Offset: 42}}, Step{Kind: Sent, At: store.Position{Offset: 42}}
	publish, delivery := spanIn("a", stored), spanIn("a", delivered)
	if delivery.TraceID != publish.TraceID || delivery.Parent != publish.SpanID || spanIn("b", stored).TraceID == publish.TraceID {
		t.Errorf("publish %+v, delivery %+v, other broker %+v", publish, delivery, spanIn("b", stored))
	}
	unstored := Step{Kind: Sent, At: store.Position{Offset: -1}}
	if a, b := spanIn("a", unstored), spanIn("a", unstored); a.TraceID == b.TraceID || a.Parent != "" {
		t.Errorf("messages without a position: %+v, %+v", a, b)
	}
	parent := ParseTraceParent(exampleParent)
	stored.Parent, delivered.Parent = parent, parent
	publish, delivery = spanIn("a", stored), spanIn("a", delivered)
	if publish.TraceID != "4bf92f3577b34da6a3ce929d0e0e4736" || publish.Parent != "00f067aa0ba902b7" ||
		delivery.TraceID != publish.TraceID || delivery.Parent != publish.SpanID {
		t.Errorf("with a traceparent: publish %+v, delivery %+v", publish, delivery)
	}
}

func FuzzParseTraceParent(f *testing.F) {
	for value, valid := range map[string]bool{
		exampleParent: true, "01" + exampleParent[2:] + "-more": true, exampleParent + "-more": false, "ff" + exampleParent[2:]: false,
		strings.ToUpper(exampleParent): false, exampleParent[:54]: false, "": false, strings.Replace(exampleParent, "b3", "x3", 1): false,
		"00-00000000000000000000000000000000-00f067aa0ba902b7-01": false, "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01": false,
	} {
		if got := ParseTraceParent(value); (got != SpanContext{}) != valid {
			f.Errorf("%q: %+v", value, got)
		}
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		if got := ParseTraceParent(value); got != (SpanContext{}) && value[3:52] != got.TraceID+"-"+got.SpanID {
			t.Errorf("%q: %+v", value, got)
		}
	})
}

// A batch is sent again after a temporary failure, and only then.
func TestRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			status   int
			body     string
			requests int32
			fails    bool
		}{
			{http.StatusServiceUnavailable, "", 2, false},
			{http.StatusBadRequest, "", 1, true},
			{http.StatusOK, `{"partialSuccess":{}}`, 1, false},
			{http.StatusOK, `{"partialSuccess":{"rejectedSpans":"1"}}`, 1, true},
		} {
			var requests atomic.Int32
			collector := startCollector(t, func(w http.ResponseWriter, _ *http.Request) {
				if requests.Add(1) == 1 {
					w.WriteHeader(c.status)
					_, _ = w.Write([]byte(c.body))
				}
			})
			err := newTestExporter(t, collector, nil).sendRetrying(t.Context(), []span{{}})
			if (err != nil) != c.fails || requests.Load() != c.requests {
				t.Errorf("%d %s: %d requests, error %v", c.status, c.body, requests.Load(), err)
			}
		}
	})
}

// Steps that are still queued at shutdown are sent, or reported as lost.
func TestFlushAtShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var outcomes atomic.Int32
		collector := startCollector(t, func(http.ResponseWriter, *http.Request) { outcomes.Add(1) })
		s := newTestExporter(t, collector, func(error) { outcomes.Add(1) })
		s.Add(&Step{Kind: Dropped})
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		s.Run(ctx)
		if outcomes.Load() == 0 {
			t.Error("the span vanished")
		}
	})
}
