package bridge

import (
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// A broker that is reading its disk answers pings too, so silence only suggests that it has nothing
// left to send. rocketmqtt says so with a marker on session.CaughtUpTopic. Other brokers are never
// asked for one, because some close the connection over a subscription that they do not allow.

// slowMarker is the wait after which the remote broker may have an outage of its own.
const slowMarker = time.Minute

// marker tracks the requests for a marker on one connection. Only one is pending at a time, because
// a second would replace the first.
type marker struct {
	askedAt    time.Time // when the pending request was sent, or zero
	caughtUpAt time.Time // when the last request that was answered was sent
	reported   bool      // the log has mentioned a slow request
}

// isRocketmqtt reports whether the broker that sent a is known to be rocketmqtt. The answer holds
// for one connection, because another product may take over the address.
func (c *Config) isRocketmqtt(a *mqtt.Connack) bool {
	// The requests of such a rule would replace or cancel those of the relay.
	namesTopic := slices.ContainsFunc(c.Rules, func(rule Rule) bool { return rule.remoteFilter() == session.CaughtUpTopic })
	return !namesTopic && (c.RemoteIsRocketmqtt || slices.ContainsFunc(a.User, session.IsServerProperty))
}

// askForMarker requests QoS 1, so that the SUBACK shows whether a marker will follow.
func (c *remote) askForMarker(id uint16, now time.Time) {
	c.send(&mqtt.Subscribe{PacketID: id, Filters: []mqtt.SubscribeFilter{{Filter: []byte(session.CaughtUpTopic), QoS: 1}}})
	c.marker.askedAt = now
}

// checkMarkerGrant handles that SUBACK. Since version 0.4, rocketmqtt always grants QoS 0. After
// any other answer, the rest of the connection treats the remote broker like any other.
func (c *remote) checkMarkerGrant(a *mqtt.Suback) {
	if len(a.Codes) != 1 || a.Codes[0] != mqtt.Success {
		c.isRocketmqtt, c.marker = false, marker{}
	}
}

func (m *marker) isPending() bool { return !m.askedAt.IsZero() }

func (m *marker) isSlow(now time.Time) bool { return m.isPending() && now.Sub(m.askedAt) >= slowMarker }

// receive reports whether p is the marker of the pending request.
func (m *marker) receive(p *mqtt.Publish) bool {
	if !m.isPending() || p.QoS > 0 || string(p.Topic) != session.CaughtUpTopic {
		return false
	}
	m.caughtUpAt, m.askedAt = m.askedAt, time.Time{}
	return true
}

// calmAt returns the latest time for which link.wasCalm is true, or zero.
func (c *remote) calmAt() time.Time {
	if c.isRocketmqtt {
		return c.marker.caughtUpAt
	}
	return c.quietAt
}

// wasCalm reports whether the remote broker has sent all the messages that it had for the bridge at
// t. If not, it arranges for a test.
func (l *link) wasCalm(t time.Time) bool {
	switch c, m := l.remote, &l.remote.marker; {
	case !c.isRocketmqtt:
		return l.wasQuiet(t)
	case !m.caughtUpAt.Before(t):
		return true
	case l.now.Before(t):
		l.wakeAt(t)
	case !m.isPending():
		c.askForMarker(l.newRequest(requestMarker, session.CaughtUpTopic), l.now)
	case !m.reported && m.isSlow(l.now):
		m.reported = true
		l.log.Info("bridge is still waiting for the end of the remote backlog", "bridge", l.config.Name,
			"hint", "old filters stay and retained messages are not compared until then; if nothing arrives, check the remote broker")
	}
	return false
}
