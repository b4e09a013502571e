package model

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

const caughtUpTopic = "$SYS/caught-up"

// A marker is a SUBSCRIBE to caughtUpTopic, and its answer.
type marker struct {
	waited        span            // from SUBSCRIBE to the message
	subscriptions []*subscription // those that the client had requested before
	deliveries    int             // how many of the session's deliveries came before the message
}

// addMarkers inserts requests into a finished script, often right behind a CONNECT or SUBSCRIBE.
func (g *generator) addMarkers() {
	steps := g.script
	g.script = nil
	for _, s := range steps {
		switch verb := s.verb(); {
		case (verb == "connect" || verb == "subscribe") && g.chance(60):
			g.script = append(g.script, append(s, "&"))
			g.add("catch-up", s.client())
		case !s.declares() && g.chance(10):
			g.script = append(g.script, s)
			g.add("catch-up", g.client())
		default:
			g.script = append(g.script, s)
		}
	}
}

// askForMarker does nothing while the client is offline or is still waiting for a marker.
func (c *client) askForMarker() {
	if c.conn == nil || c.conn.pendingMarker() != nil {
		c.w.skip("the client is offline or waiting")
		return
	}
	c.conn.markers = append(c.conn.markers, &marker{waited: since(c.w.now()), subscriptions: slices.Clone(c.conn.session.subscriptions)})
	c.send(&mqtt.Subscribe{PacketID: c.begin(&request{}).id, Filters: []mqtt.SubscribeFilter{{Filter: []byte(caughtUpTopic), QoS: 1}}})
}

func (c *connection) pendingMarker() *marker {
	if n := len(c.markers); n > 0 && c.markers[n-1].waited.to == never {
		return c.markers[n-1]
	}
	return nil
}

func (c *client) onMarker() {
	if m := c.conn.pendingMarker(); m != nil {
		m.waited.to, m.deliveries = c.w.now(), len(c.conn.session.deliveries)
	} else {
		c.w.abort("stray marker", "%s did not ask for it", c.name)
	}
}

// checkMarkers requires that each marker arrives, and that nothing that was due follows it.
func (o *oracle) checkMarkers(s *session) {
	d := s.device
	for _, c := range s.connections {
		for _, k := range c.markers {
			if limit := d.deadline(o.settled(d.site, k.waited.from)); limit < min(k.waited.to, c.ended.from, o.end) {
				o.report("marker stalled", "%s asked at %v, and had no answer at %v", d.name, k.waited.from, limit)
			}
			if k.waited.to == never {
				continue
			}
			for _, got := range s.deliveries[k.deliveries:] {
				// After a crash, a later connection may get a message that this one has dropped.
				if got.sent.to < c.ended.from && k.awaits(got) {
					o.report("marker overtook a message", "%s asked at %v, and received %v afterward", d.name, k.waited.from, got.message)
				}
			}
		}
	}
}

// awaits reports whether a delivery was certainly due when the marker was requested.
func (k *marker) awaits(d *delivery) bool {
	m := d.message
	return m.accepted && !m.recurs && m.from.site == d.session.device.site && m.published.to < k.waited.from &&
		!slices.ContainsFunc(d.routes, func(sub *subscription) bool { return sub.shared() || !slices.Contains(k.subscriptions, sub) })
}
