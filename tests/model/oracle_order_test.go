package model

import "cmp"

// mustPrecede reports whether a session must receive d before other, both for the first time. The
// order of one publisher and topic holds across QoS levels, except that a QoS 0 delivery does not
// wait for a subscriber's backlog unless it is queued.
func (o *oracle) mustPrecede(d, other *delivery) bool {
	m, n := d.message, other.message
	isQueued := func(d *delivery) bool { return d.routes != nil && d.routes[0].mustWaitAtQoS0(d.message) }
	hasCrossed := m.from.site != d.session.device.site
	switch {
	case (other.qos == 0 || (hasCrossed && n.qos == 0)) && mayOvertakeQueued(n, m) && (hasCrossed || o.mayBeInBacklog(d, other.sent.to)):
		return false
	case d.qos == other.qos && m.qos == n.qos:
		return m.precedes(n)
	case m.from != n.from || m.from.site != d.session.device.site || !m.precedesAtAnyQoS(n):
		return false
	// A full disk ends an MQTT 3 connection, and even a QoS 2 message is then stored at its resend.
	case m.qos != n.qos && m.copies > 1 && m.arrived.overlaps(n.arrived) && o.mayBeFull(m.arrived):
		return false
	// Catch-up can read a batch from the log while the router is still delivering that batch.
	case d.qos == 0 && other.qos > 0 && !isQueued(d) && d.sent.overlaps(other.sent) && o.mayBeInBacklog(other, other.sent.to):
		return false
	}
	d = d.withQoSOfOtherCopies()
	return d.qos == 0 || other.qos > 0 || isQueued(other) || !o.mayBeInBacklog(d, other.sent.to)
}

// mayBeInBacklog reports whether d may have been waiting in the log for its subscriber at time t.
func (o *oracle) mayBeInBacklog(d *delivery, t instant) bool {
	device := d.session.device
	during := span{d.message.published.from - device.site.lag(), t}
	// go-auth is asked about each topic, and the message waits in the log for the answer.
	if device.absences.overlaps(during) || device.site.disturbed(during) || o.setup.text("acl") == "go-auth" {
		return true
	}
	for _, sub := range d.session.subscriptions { // retained and replayed messages go first
		if sub.requested.overlaps(during) {
			return true
		}
	}
	count, size := int(min(d.qos, 1))+len(where(d.session.unidentified, during.overlaps)), d.message.size
	for _, e := range d.session.deliveries {
		if e != d && e.sent.overlaps(during) {
			count, size = count+int(min(e.qos, 1)), size+e.message.size
		}
	}
	const smallestDefaultWindow, writeBuffer = 20, 256 * kb
	window := cmp.Or(device.window, smallestDefaultWindow)
	return count > min(window, cmp.Or(o.lowestLimit("broker", "maxInflight", during), window)) || size > writeBuffer
}
