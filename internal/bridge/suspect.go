package bridge

import "time"

// An MQTT 3 broker can only refuse a message by closing the connection, and the MQTT 5 reason codes
// for "not now" and "not this message" overlap. Retrying forever would let one message block the
// bridge, and giving up after some attempts would lose messages while the remote broker's disk is
// full. A message is therefore dropped only on evidence that the message itself is the cause: it is
// refused when sent alone, a later message is accepted, and it is then refused again.

// step is the progress of the search for a refused message.
type step byte

const (
	stepPipelined step = iota // messages are sent as the window allows
	stepSingle                // messages are sent one at a time
	stepControl               // a later message is sent ahead of the suspect
	stepConfirm               // the later message was accepted, so the suspect is sent again
	// no later message can serve as a control, so the suspect waits while QoS 0 messages pass it
	stepParked
)

// suspicion finds a message that the remote broker refuses permanently.
type suspicion struct {
	step      step
	upTo      uint64 // the newest message that was in flight at the first failure
	controls  int    // counts the control messages, so that each attempt picks another one
	convicted uint64 // the message that has failed one confirmation
	lastTopic string // the topic of the last message that was dropped

	parkTime    time.Duration // how long stepParked lasts
	parkedUntil time.Time
}

// next returns the index of the queued message to send next, or -1 if none may be sent now.
func (s *suspicion) next(o *outbox) int {
	if s.step == stepParked && len(o.queued) > 0 && (s.control(o.queued[1:]) >= 0 || time.Now().After(s.parkedUntil)) {
		s.step = stepSingle
	}
	switch {
	case len(o.queued) == 0 || s.step != stepPipelined && o.firstUnaccepted() != nil:
		return -1
	case s.step == stepParked && len(o.queued) == 1:
		return -1
	case s.step == stepParked:
		return 1
	case s.step == stepControl:
		return s.control(o.queued[1:]) + 1
	case o.queued[0].number > s.upTo:
		s.step = stepPipelined
	}
	return 0
}

// control returns the index of a message that the remote broker has to acknowledge, or -1.
func (s *suspicion) control(later []*message) int {
	for n := range later {
		if i := (n + s.controls) % len(later); later[i].QoS > 0 {
			return i
		}
	}
	return -1
}

// accepted notes that the remote broker has accepted m.
func (s *suspicion) accepted(m *message, o *outbox) {
	if s.step == stepControl && len(o.queued) > 0 && o.queued[0].number < m.number {
		s.step = stepConfirm
		return
	}
	s.interrupted()
}

// interrupted discards the evidence for the current suspect. The steps have to follow each other
// without a pause, because the remote broker may recover at any time.
func (s *suspicion) interrupted() { s.step = min(s.step, stepSingle) }

// refused notes that the remote broker refused m, which is in flight, or closed the connection
// instead of accepting it. It reports whether to drop m, and whether to reconnect immediately.
func (s *suspicion) refused(m *message, o *outbox) (drop, now bool) {
	familiar := m.topic == s.lastTopic
	switch {
	case s.step == stepControl:
		s.step = stepSingle
		s.controls++
		return false, false
	case m.number > s.upTo: // most likely an ordinary connection loss
		s.step, s.upTo = stepPipelined, max(m.number, o.flight[len(o.flight)-1].number)
		return false, familiar
	case s.step == stepPipelined:
		s.step = stepSingle
		return false, true
	case s.step == stepSingle:
		if s.step = stepControl; s.control(o.queued) < 0 {
			s.step, s.parkedUntil = stepParked, time.Now().Add(s.parkTime)
		}
		return false, true
	}
	s.step = stepSingle
	// A rate limit can produce the same evidence by chance, so repeat the test after a pause.
	if s.convicted != m.number && !familiar {
		s.convicted = m.number
		return false, false
	}
	s.lastTopic = m.topic
	return true, true
}
