package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/ops/trace"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Options.Follow notes the stations of messages that somebody follows. Whoever notes one asks Follow.On first, so that nothing is done while nobody does.

// storeMessage hands a message to the store.
func (l *link) storeMessage(m *store.Message, done store.Completion, token uint64) {
	if l.env.opts.Follow.On() {
		done = l.followPublish(m, done)
	}
	l.env.opts.Store.Append(m, done, token)
}

// followPublish has the answer of the store noted, if somebody follows m.
func (l *link) followPublish(m *store.Message, done store.Completion) store.Completion {
	f := l.env.opts.Follow
	if !f.Wants(m.Topic, l.id, l.origin) {
		return done
	}
	s := trace.Step{Station: trace.Received, Client: l.id, Topic: m.Topic, QoS: m.QoS, Publish: f.Publish(), At: nowhere}
	f.Note(s)
	return &followed{Completion: done, f: f, step: s}
}

var nowhere = store.Position{Offset: -1}

// followed notes what the store answers to a publish, and hands it on.
type followed struct {
	store.Completion
	f    *trace.Follower
	step trace.Step
}

// Appended implements store.Completion.
func (p *followed) Appended(token uint64, at store.Position, err error) {
	s := p.step
	s.Station, s.At = trace.Stored, at
	if err != nil {
		s.Station, s.At, s.Detail = trace.Refused, nowhere, err.Error()
	} else if s.QoS == 0 {
		s.Detail = "QoS 0"
	}
	p.f.Note(s)
	p.Completion.Appended(token, at, err)
}

// noteStationLocked notes what became of a message on its way to this client.
func (l *link) noteStationLocked(rec *store.Record, qos byte, at trace.Station, detail string) {
	if f := l.env.opts.Follow; f.Wants(rec.Topic, l.id, rec.Origin) {
		f.Note(trace.Step{Station: at, Client: l.id, Topic: rec.Topic, QoS: qos, Detail: detail, At: rec.Position})
	}
}

// noteAcknowledged notes that the client has acknowledged the message at this place.
func (l *link) noteAcknowledged(at store.Position, qos byte) {
	if f := l.env.opts.Follow; f.Knows(at) {
		f.Note(trace.Step{Station: trace.Acknowledged, Client: l.id, QoS: qos, At: at})
	}
}

// noteFault notes what the log says of this client.
func (l *link) noteFault(what string, e *mqtt.Error) {
	var name string
	for i := 0; i+1 < len(e.Facts); i += 2 {
		if e.Facts[i] == "topic" {
			name, _ = e.Facts[i+1].(string)
		}
	}
	if f := l.env.opts.Follow; f.Wants(name, l.id, l.origin) {
		f.Note(trace.Step{Station: trace.Refused, Client: l.id, Topic: name, Detail: what + ": " + e.Reason, At: nowhere})
	}
}
