//go:build mosquitto || long

package differential

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// model tracks the sessions of a script according to the specification, independently of any
// broker. It determines which steps are possible and which subscriptions exist.
type model struct {
	sessions [clients]session
	sentAt   map[int]int // the step that published each message, by message number
	messages map[int]message
	// how many QoS 2 copies rocketmqtt has last sent; see hasOnlyCopies
	qos2Copies map[copyKey]int
}

type copyKey struct{ client, message int }

// session is the state of one client.
type session struct {
	version mqtt.Version
	online  bool
	midQoS2 bool        // the client may have sent a PUBREC but not yet the PUBCOMP
	options connectStep // from the last CONNECT, with the expiry as updated by DISCONNECT
	filters map[string]subscription
	changed int // the step that last changed filters
	// index of the step that dropped the connection; reset to never when a connection ends in
	// another way
	dropped int
}

type subscription struct {
	mqtt.SubscribeFilter

	id uint32
}

func newModel(s *script) *model {
	m := &model{sentAt: map[int]int{}, messages: map[int]message{}, qos2Copies: map[copyKey]int{}}
	for c, v := range s.clients {
		m.sessions[c] = session{version: v, filters: map[string]subscription{}, dropped: never}
	}
	return m
}

const never = 1 << 30 // a step index greater than any real one

// isPersistent reports whether the session outlives its connection.
func (s *session) isPersistent() bool {
	if s.version == mqtt.V5 {
		return s.options.expiry != 0
	}
	return !s.options.clean
}

// matching returns the subscriptions that match a topic.
func (s *session) matching(name string) (subs []subscription) {
	for _, sub := range s.filters {
		_, inner, _, err := topic.ParseShare(string(sub.Filter))
		if err == nil && topic.Match(inner, name) {
			subs = append(subs, sub)
		}
	}
	return subs
}

// apply applies a step to the model, and returns the step adjusted to the current state. It returns
// ok == false if the step is not possible.
func (m *model) apply(i int, st step) (_ step, ok bool) {
	s := &m.sessions[st.client]
	if (st.op == restart && !m.survives()) || (st.op != connect && st.op != restart && !s.online) {
		return st, false
	}
	switch st.op {
	case connect:
		m.connect(s, i, st.connect)
	case disconnect:
		m.disconnect(s, i, &st)
	case drop:
		s.end(i)
		s.dropped = i
	case subscribe:
		s.changed = i
		for _, f := range st.filters {
			s.filters[string(f.Filter)] = subscription{f, st.subID}
		}
	case unsubscribe:
		s.changed = i
		for _, name := range st.names {
			delete(s.filters, name)
		}
	case publish, interrupt:
		m.publish(s, i, &st)
	case restart:
		for c := range m.sessions {
			m.sessions[c].end(i)
		}
	}
	return st, true
}

// survives reports whether mosquitto would restore all sessions correctly after a restart; see
// rules_test.go.
func (m *model) survives() bool {
	for c := range m.sessions {
		s := &m.sessions[c]
		if s.isPersistent() && ((s.version == mqtt.V5 && s.options.clean) || s.midQoS2 || (c == sharer && len(s.filters) > 0)) {
			return false
		}
	}
	return true
}

func (m *model) connect(s *session, i int, o connectStep) {
	if s.online {
		s.end(i)
	}
	if o.clean {
		s.forget(i)
	}
	s.online, s.options = true, o
	s.midQoS2 = o.acks == ackRec || (s.midQoS2 && o.acks == ackNone)
}

func (m *model) disconnect(s *session, i int, st *step) {
	if st.expiry != nil && s.options.expiry == 0 {
		st.expiry = nil // this would be a protocol error [MQTT-3.14.2-2]
	}
	if st.expiry != nil {
		s.options.expiry = *st.expiry
	}
	s.end(i)
}

func (m *model) publish(s *session, i int, st *step) {
	for _, msg := range st.messages {
		m.sentAt[msg.number], m.messages[msg.number] = i, msg
	}
	// In two cases, an interrupted publish is replaced with a normal one. First, without a
	// persistent session the resent PUBLISH would be a new message. Second, a publisher that
	// subscribes to its own topic could receive the message either before or after losing the
	// connection, because [MQTT 5.0, 4.3.3] lets a broker deliver at PUBLISH or at PUBREL.
	if st.op == interrupt && (!s.isPersistent() || len(s.matching(st.messages[0].topic)) > 0) {
		st.op = publish
	}
	if st.op == interrupt {
		s.options.clean = false
		st.connect = s.options
	}
}

// end records that the connection ended in step i.
func (s *session) end(i int) {
	s.online, s.dropped = false, never
	if !s.isPersistent() {
		s.forget(i)
	}
}

func (s *session) forget(i int) {
	s.filters, s.changed, s.midQoS2 = map[string]subscription{}, i, false
}
