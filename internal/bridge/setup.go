package bridge

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

const (
	// setupTimeout is how long the remote broker may stay silent while requests are unanswered.
	setupTimeout = 30 * time.Second
	// A remote broker at its rate limit may ignore the notification. Messages wait for it for
	// notificationWait, and it is repeated up to maxNotifications times.
	notificationWait = 500 * time.Millisecond
	maxNotifications = 3
)

// step is the progress of a new remote connection.
type step byte

const (
	// stepSettling lasts until the session has answered the packets of the previous connection.
	// Their acknowledgments must not be applied to new messages with the same IDs.
	stepSettling step = iota
	// stepRequesting lasts until the remote broker has answered the bridge's own requests, so that
	// no message is blamed if it closes the connection instead.
	stepRequesting
	stepReady
)

// requestKind is the purpose of a packet that does not come from the session.
type requestKind byte

const (
	requestNotify requestKind = iota
	requestSubscribe
	requestUnsubscribe
	requestProbe
	requestMarker
	requestRelease // a PUBREL for an abandoned exchange
	requestMessage // a copy of a retained message
	requestKinds
)

type request struct {
	kind    requestKind
	subject string // the filter or topic
	sent    time.Time
}

// setup is the state of the relay's own requests on a connection.
type setup struct {
	step          step
	began         time.Time
	subscribedAt  time.Time          // when the last SUBACK for the filter of a rule arrived
	requests      map[uint16]request // the unanswered ones, by packet ID
	pending       [requestKinds]int  // their number, except for requestMessage
	lastID        uint16
	notifications int
	renotifyAt    time.Time // set while the remote broker has no room for the notification
	sweep         sweep
	mustRelease   bool // the current session has exchanges that were abandoned
	// an earlier connection to this address has removed what other addresses or rules left behind
	isTidy   bool
	echoable []string // the filters through which the remote broker may return our own messages
	obsolete []string // the filters of earlier rules, until their backlog has come in
	refused  []string // the filters that the remote broker refused
}

func (s *setup) awaits(kind requestKind) bool { return s.pending[kind] > 0 }

// finish removes a request, if the packet ID belongs to one of the given kinds.
func (s *setup) finish(id uint16, kinds ...requestKind) (q request, found bool) {
	q, found = s.requests[id]
	if !found || !slices.Contains(kinds, q.kind) {
		return q, false
	}
	delete(s.requests, id)
	s.pending[q.kind]--
	return q, true
}

func (r *relay) continueSetup() {
	s := &r.link.setup
	if s.step == stepSettling {
		if len(r.inbox.order) > 0 || !r.leaveSession() {
			return
		}
		s.step = stepRequesting
		r.resumeSession()
	}
	if limit := s.began.Add(notificationWait); s.awaits(requestNotify) && r.now.Before(limit) {
		r.wakeAt(limit)
		return
	}
	if len(s.requests) > s.pending[requestNotify] {
		return
	}
	if r.link.remote.isRocketmqtt && r.link.remote.hasNoLocal() {
		r.setEchoBehavior(echoNever)
	}
	s.step, s.isTidy = stepReady, true
	r.enter(consumer.Connected, nil)
}

// sessionAddress identifies the session at one of the configured addresses.
func (r *relay) sessionAddress(i int) string {
	return r.config.sessionAt(r.config.Addresses[i])
}

func (c *Config) sessionAt(a Address) string { return a.HostPort + " " + c.ClientID }

// leaveSession takes the incoming packet IDs of the last remote session out of the local session,
// unless the new connection resumes that session. It reports whether that has succeeded.
func (r *relay) leaveSession() bool {
	last := r.sessions.current
	if last == nil {
		return true
	}
	moves := last.address != r.sessionAddress(r.address)
	if !moves && r.link.remote.present {
		return true
	}
	var ids []uint16
	for id, held := range last.incoming {
		if held.local {
			ids = append(ids, id)
		}
		last.incoming[id] = unreleased{sum: held.sum, stored: held.stored || moves}
	}
	if moves {
		r.save(false)
	}
	return r.releaseLocally(ids...)
}

// resumeSession adopts the session of a new connection, and sends the first requests.
func (r *relay) resumeSession() {
	c, s, last := r.link.remote, &r.link.setup, r.sessions.current
	otherBroker := r.sessions.use(r.sessionAddress(r.address), c.present, len(r.config.Addresses))
	current := r.sessions.current
	if !c.present || otherBroker {
		r.echoes = echoes{limit: r.echoes.limit}
		for _, m := range slices.Concat(r.outbox.queued, r.outbox.aside.messages) {
			m.echo = nil
		}
	}
	r.retained.connected(connection{
		began: s.began, present: c.present, resumed: c.hasResumed(), noLocal: c.hasNoLocal(),
		provoked: r.provoked, otherBroker: otherBroker, oneBroker: r.sessions.hasOneBroker(),
	})
	r.beginSweep(last == nil)
	r.saveNow = r.saveNow || current != last || !c.present || r.savedOffline
	r.link.notifyRemote()
	s.mustRelease = true
	r.link.releaseAbandoned(!s.isTidy)
	r.resumeFilters()
	if c.isRocketmqtt && r.config.RemoteIsRocketmqtt { // the SUBACK shows whether that still holds
		c.askForMarker(r.link.newRequest(requestMarker, session.CaughtUpTopic), r.now)
	}
}

func (l *link) notifyRemote() {
	if c, name := l.remote, l.config.NotificationTopic; l.config.Notifications == NotifyBoth {
		p := &mqtt.Publish{Topic: []byte(name), Payload: []byte("1"), QoS: min(1, c.maxQoS), Retain: c.retain}
		if p.QoS > 0 {
			p.PacketID = l.newRequest(requestNotify, name)
		}
		c.send(p)
		l.setup.notifications++
	}
}

func (l *link) repeatNotification() {
	s := &l.setup
	if !s.renotifyAt.IsZero() && !l.now.Before(s.renotifyAt) && !s.awaits(requestNotify) {
		l.notifyRemote()
	}
	if !s.awaits(requestNotify) || s.notifications >= maxNotifications {
		return
	}
	for id, q := range s.requests {
		if q.kind == requestNotify && l.hasAnswered(q.sent.Add(l.remote.extendTimeout(ackTimeout))) {
			s.finish(id, requestNotify)
			l.notifyRemote()
			return
		}
	}
}

// releaseAbandoned sends PUBREL for the exchanges whose messages are gone.
func (l *link) releaseAbandoned(everywhere bool) {
	s := &l.setup
	if !s.mustRelease {
		return
	}
	s.mustRelease = false
	for _, id := range l.state.sessions.abandoned(everywhere) {
		if _, busy := s.requests[id]; !busy {
			l.addRequest(id, requestRelease, "")
			l.send(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: id})
		}
	}
}

// newRequest returns a packet ID for a request. It counts down, and the session counts up, so a
// message rarely has to wait for its ID.
func (l *link) newRequest(kind requestKind, subject string) uint16 {
	s := &l.setup
	for s.lastID--; ; s.lastID-- {
		_, busy := s.requests[s.lastID]
		isOpen := func(other *remoteSession) bool { return other.outgoing[s.lastID] != 0 }
		if s.lastID != 0 && !busy && l.outbox.find(s.lastID) < 0 && !slices.ContainsFunc(l.state.sessions.all, isOpen) {
			l.addRequest(s.lastID, kind, subject)
			return s.lastID
		}
	}
}

func (l *link) addRequest(id uint16, kind requestKind, subject string) {
	l.setup.requests[id] = (request{kind, subject, l.now})
	if kind != requestMessage {
		l.setup.pending[kind]++
	}
}

// isIDBusy reports whether the packet ID of a message is in use for something else.
func (l *link) isIDBusy(id uint16) bool {
	q, busy := l.setup.requests[id]
	if busy && q.kind != requestMessage && l.hasAnswered(q.sent.Add(setupTimeout)) { // ignored
		l.setup.finish(id, q.kind)
		delete(l.state.sessions.current.outgoing, id)
		return false
	}
	if !busy && l.state.sessions.current.outgoing[id] == exchangeAbandoned {
		l.setup.mustRelease, busy = true, true
		l.wakeAt(l.now)
	}
	return busy
}

// handleSuback handles a SUBACK or an UNSUBACK.
func (r *relay) handleSuback(a *mqtt.Suback) {
	s, current := &r.link.setup, r.sessions.current
	q, requested := s.finish(a.PacketID, requestSubscribe, requestUnsubscribe, requestProbe, requestMarker)
	refused := len(a.Codes) > 0 && a.Codes[0] >= mqtt.UnspecifiedError
	switch {
	case !requested:
		return
	case q.kind == requestMarker:
		r.link.remote.checkMarkerGrant(a)
		if !r.link.remote.isRocketmqtt {
			r.Log.Info("the remote broker does not mark the end of a backlog", "bridge", r.config.Name,
				"hint", "set remoteIsRocketmqtt only for rocketmqtt 0.4 or later")
			if !refused && r.config.AttemptUnsubscribe {
				r.link.unsubscribe(q.subject)
			}
		}
		return
	case q.kind == requestUnsubscribe:
		delete(current.filters, q.subject)
	case q.kind == requestProbe:
		r.retained.probeAcknowledged(q.subject, refused)
	default:
		current.filters[q.subject], s.subscribedAt = r.in.subscriptions()[q.subject], r.now
		r.retained.subscribed(refused)
		if refused {
			s.refused = append(s.refused, q.subject)
			r.Log.Warn("the remote broker refused a subscription of a bridge", "bridge", r.config.Name, "filter", q.subject,
				"code", a.Codes[0].String())
		}
		r.Update(func(c *consumer.Condition) { c.Refused = s.refused })
	}
	r.sessions.changed = true
}

// handleRequestAck handles an acknowledgment if it does not belong to a message.
func (l *link) handleRequestAck(a *mqtt.Ack) bool {
	kind := requestNotify
	if a.Type == mqtt.PUBCOMP {
		kind = requestRelease
	}
	_, requested := l.setup.finish(a.PacketID, kind)
	switch current, w := l.state.sessions.current, &l.setup.sweep; {
	case !requested && kind == requestRelease && w.active && !l.isSwept(a.PacketID):
		w.awaited, w.lastSign = w.awaited-1, l.now
	case !requested:
	case kind == requestRelease && current.outgoing[a.PacketID] == exchangeAbandoned:
		delete(current.outgoing, a.PacketID)
		l.state.saveNow = true // before the ID is used again
	case kind == requestNotify:
		l.handleNotificationAck(a.Code)
	}
	return requested
}

// handleNotificationAck schedules another attempt if the remote broker has no room. It would
// otherwise show the bridge's will for as long as the connection lasts.
func (l *link) handleNotificationAck(code mqtt.ReasonCode) {
	s := &l.setup
	if code >= mqtt.UnspecifiedError && s.renotifyAt.IsZero() {
		l.log.Warn("failed to publish the state of a bridge", "bridge", l.config.Name, "topic", l.config.NotificationTopic,
			"err", code.String())
	}
	s.renotifyAt = time.Time{}
	if code == mqtt.QuotaExceeded {
		s.renotifyAt, s.notifications = l.now.Add(republishInterval), 0
	}
}

// isEchoable reports whether the bridge's messages on a remote topic match its own subscriptions.
func (s *setup) isEchoable(name string) bool {
	return slices.ContainsFunc(s.echoable, func(filter string) bool { return topic.Match(filter, name) })
}

// describeLoss adds the likely causes to the error that ended the connection. An MQTT 3 broker
// cannot say why it refuses a request.
func (l *link) describeLoss(err error) error {
	var topics []string
	for _, q := range l.setup.requests {
		if q.kind != requestRelease && q.kind != requestMessage {
			topics = append(topics, q.subject)
		}
	}
	slices.Sort(topics)
	if errors.Is(err, errClosed) && topics != nil {
		return fmt.Errorf("%w, so it may be out of space, or may not permit the topics %q", err, topics)
	}
	return err
}
