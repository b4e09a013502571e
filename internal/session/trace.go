package session

import (
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/trace"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The functions in this file record the steps of traced messages. Callers check Tracer.Enabled
// first, so that tracing costs almost nothing while no trace is active.

// storeMessage appends a message to the store, and traces it if requested.
func (l *link) storeMessage(m *store.Message, done store.Completion, token uint64) {
	if l.env.opts.Tracer.Enabled() {
		done = l.tracePublish(m, done)
	}
	if l.env.isDelayed(m.Topic) {
		l.conn.Waits() // the scheduler may wait for earlier writes
	}
	l.env.submit(m, l.id, l.principal, done, token)
}

// tracePublish records the receipt of m if the message is being traced, and wraps the completion so
// that the store's result is recorded as well.
func (l *link) tracePublish(m *store.Message, done store.Completion) store.Completion {
	f := l.env.opts.Tracer
	if !f.Wants(m.Topic, l.id, l.origin) {
		return done
	}
	s := trace.Step{Kind: trace.Received, Client: l.id, Topic: m.Topic, QoS: m.QoS, Publish: f.NextPublishID(), At: noPosition}
	s.Parent = traceParent(m.Forward)
	f.Record(s)
	return &tracedPublish{Completion: done, f: f, step: s}
}

var noPosition = store.Position{Offset: -1}

// tracedPublish records the store's result for a publish, and then calls the wrapped completion.
type tracedPublish struct {
	store.Completion
	f    *trace.Tracer
	step trace.Step
}

// Appended implements store.Completion.
func (p *tracedPublish) Appended(token uint64, at store.Position, err error) {
	s := p.step
	s.Kind, s.At = trace.Stored, at
	if err != nil {
		s.Kind, s.At, s.Detail = trace.Refused, noPosition, err.Error()
	} else if s.QoS == 0 {
		s.Detail = "QoS 0"
	}
	p.f.Record(s)
	p.Completion.Appended(token, at, err)
}

// traceDeliveryLocked records a step in the delivery of rec to this client.
func (l *link) traceDeliveryLocked(rec *store.Record, qos byte, at trace.StepKind, detail string) {
	if f := l.env.opts.Tracer; f.Wants(rec.Topic, l.id, rec.Origin) {
		f.Record(trace.Step{
			Kind: at, Client: l.id, Topic: rec.Topic, QoS: qos, Detail: detail, At: rec.Position, Parent: traceParent(rec.Forward),
		})
	}
}

// traceParent returns the span that a message's publisher named in the user property traceparent,
// or the zero value.
func traceParent(forward []byte) trace.SpanContext {
	var p mqtt.Properties
	if p.Decode(forward) == nil {
		for _, u := range p.User {
			if strings.EqualFold(string(u.Key), "traceparent") {
				return trace.ParseTraceParent(string(u.Value))
			}
		}
	}
	return trace.SpanContext{}
}

// traceAck records that the client has acknowledged the message at the given position.
func (l *link) traceAck(at store.Position, qos byte) {
	if f := l.env.opts.Tracer; f.HasSteps(at) {
		f.Record(trace.Step{Kind: trace.Acknowledged, Client: l.id, QoS: qos, At: at})
	}
}

// traceFault adds a problem to the trace. It is called when link.report logs the problem.
func (l *link) traceFault(msg string, e *mqtt.Error) {
	var name string
	for i := 0; i+1 < len(e.LogFields); i += 2 {
		if e.LogFields[i] == "topic" {
			name, _ = e.LogFields[i+1].(string)
		}
	}
	if f := l.env.opts.Tracer; f.Wants(name, l.id, l.origin) {
		f.Record(trace.Step{Kind: trace.Refused, Client: l.id, Topic: name, Detail: msg + ": " + e.Reason, At: noPosition})
	}
}

// traceDrop is the drop.Ledger.Trace callback.
func (e *env) traceDrop(recipient string, rec store.Record, why drop.Reason) {
	f := e.opts.Tracer
	if !f.Enabled() || (!f.Wants(rec.Topic, recipient, rec.Origin) && (rec.Topic != "" || !f.HasSteps(rec.Position))) {
		return
	}
	kind := trace.Dropped
	if why == drop.Denied || why == drop.DeniedByServer {
		kind = trace.Excluded
	}
	f.Record(trace.Step{
		Kind: kind, Client: recipient, Topic: rec.Topic, QoS: rec.QoS, Detail: why.String(), At: rec.Position,
		Parent: traceParent(rec.Forward),
	})
}
