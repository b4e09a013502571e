package model

import (
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// checkCommands follows docs/guides/backend.md.
func (o *oracle) checkCommands() {
	for _, r := range o.calls {
		o.checkCall(r)
	}
	for _, q := range o.inquiries {
		o.checkInquiry(q)
	}
}

func (o *oracle) checkCall(r *call) {
	m, site, may := r.command, r.command.from.site, r.response.MayHaveArrived
	deadline := r.from + m.expiry
	for _, d := range o.devices {
		for _, s := range d.sessions {
			for _, got := range s.deliveriesOf(m) {
				if may != nil && !*may && (!r.named || d == r.device) {
					o.report("unsent command delivered", "%s received %v", d.name, m)
				}
				if d.site == site && !m.recurs && got.sent.from > deadline+time.Millisecond {
					o.report("command sent after its timeout", "%s received %v at %v", d.name, m, got.sent.to)
				}
			}
		}
	}
	switch correlated := r.reply != nil && r.device.version == mqtt.V5; {
	case r.response.Payload != "":
		if !correlated || r.reply.rejected || r.response.Payload != string(r.reply.payload()) {
			o.report("wrong reply", "%v got %q", m, r.response.Payload)
		}
	case o.impaired(site, r.span):
	case may == nil || r.to < deadline:
		o.report("request failed without cause", "%v", m)
	case *may && !o.mayHaveSent(r):
		o.report("unsent command in doubt", "%v had no recipient", m)
	case correlated && o.repliedBy(r)+site.lag() < deadline:
		o.report("reply lost", "%v did not get %v", m, r.reply)
	}
}

// repliedBy returns when a reply that counts had reached the caller's broker, or never. A reply
// that crosses the bridge has the bridge as its publisher.
func (o *oracle) repliedBy(r *call) instant {
	site := r.command.from.site
	if r.device.site == site && r.reply.accepted {
		return r.reply.published.to
	}
	if got := o.witnessed(r.reply, site); len(got) > 0 && !r.named && len(r.reply.correlation) > 0 {
		return got[0].sent.to
	}
	return never
}

// mayHaveSent reports whether the broker had a cause to answer mayHaveArrived=true.
func (o *oracle) mayHaveSent(r *call) bool {
	m, site := r.command, r.command.from.site
	wasOnline := func(d *device) bool {
		return slices.ContainsFunc(d.connections, func(c *connection) bool {
			return r.overlaps(span{c.opened.from, o.settled(site, c.ended.to)})
		})
	}
	// Any subscriber may forward to a device that has no session here.
	hasSession := r.named && slices.ContainsFunc(o.subscriptionsAt(site), func(sub *subscription) bool {
		return sub.session.device == r.device && sub.session.expiry > time.Hour && sub.certain.surrounds(r.span)
	})
	switch {
	case site.clustered && (!hasSession || wasOnline(r.device) || len(o.consumers) > 0 || site.outages.overlaps(span{0, r.to})):
		return true // a node cannot know what another one has sent
	case site == o.sites[0] && slices.ContainsFunc(o.consumers, func(c *consumer) bool { return o.mayCollect(c, m) }):
		return true
	case site != o.sites[0] && o.hadRule(m.topic, "in"):
		return true
	}
	return slices.ContainsFunc(o.subscriptionsAt(site), func(sub *subscription) bool {
		d := sub.session.device
		// A subscriber with No Local looks like a bridge.
		return sub.mayGet(m) && wasOnline(d) && (d == r.device || !hasSession || d.noLocal)
	})
}

// mayBePending reports whether the message of an inquiry can still have been waiting in the log.
func (o *oracle) mayBePending(q inquiry) bool {
	m, site := q.message, q.device.site
	if m.expiry > 0 && m.arrived.to+m.expiry+time.Second < q.from {
		return false
	}
	return slices.ContainsFunc(o.subscriptionsAt(site), func(sub *subscription) bool {
		recorded := q.device.deadline(max(m.published.to, sub.requested.to)) + checkpointDelay
		return sub.session.device == q.device && sub.mayGet(m) && q.from <= sub.possible.to+site.lag() &&
			(q.from <= recorded || sub.rewinds().mayRepeat(m, site) || site.outages.overlaps(span{m.sent.from, recorded}))
	})
}

func (o *oracle) checkInquiry(q inquiry) {
	m, site := q.message, o.sites[0]
	has := func(f func(*handover) bool) bool {
		return slices.ContainsFunc(o.handovers, func(h *handover) bool {
			return h.message == m && h.conn.session.device == q.device && f(h)
		})
	}
	subscribed := slices.ContainsFunc(o.subscriptionsAt(site), func(sub *subscription) bool {
		return sub.session.device == q.device && (sub.mayGet(m) || sub.mayGetRetained(m))
	})
	recorded := func(h *handover) bool {
		storing := span{h.to, h.to + site.lag()}
		return h.to < q.from-site.lag() && !h.retained && storing.to < h.conn.ended.from && !o.impaired(site, storing)
	}
	open := func(h *handover) bool {
		return h.from+site.lag() < q.from && q.to < min(h.to, h.conn.ended.from) && !h.retained
	}
	switch {
	// A restore gives positions to other messages, and brings back sessions that had ended.
	case site.relapses.overlaps(span{min(m.sent.from, q.device.lastAccepted(q.from)), q.to}) && q.state != "acknowledged":
	case q.state == "acknowledged":
		if !has(func(h *handover) bool { return h.to <= q.to }) {
			o.report("acknowledgment invented", "%s had not acknowledged %v at %v", q.device.name, m, q.to)
		}
	case (q.state == "pending" || q.state == "inflight") && !subscribed:
		o.report("delivery invented", "%v was %s for %s at %v", m, q.state, q.device.name, q.to)
	// an export has no receipts
	case o.impaired(site, q.span) || site.migrations.overlaps(span{m.sent.from, q.to}):
	case q.state == "":
		o.report("inquiry failed without cause", "%v at %v", m, q.to)
	case q.state == "pending" && !o.mayBePending(q):
		o.report("finished delivery pending", "%v for %s at %v", m, q.device.name, q.to)
	case has(recorded) && !o.mayBeReclaimed(m, q.to) && !m.damaged:
		o.report("acknowledgment forgotten", "%v was %s for %s at %v", m, q.state, q.device.name, q.to)
	case has(open) && (q.state == "pending" || (q.state == "unknown" && !site.clustered)) && !o.impaired(site, span{m.sent.from, q.to}):
		o.report("delivery in flight denied", "%v was %s for %s at %v", m, q.state, q.device.name, q.to)
	}
}

// lastAccepted returns when the broker last accepted a connection of d before t, or 0.
func (d *device) lastAccepted(t instant) (last instant) {
	for _, c := range d.connections {
		if c.session != nil && c.opened.to <= t {
			last = c.opened.to
		}
	}
	return last
}
