package model

import (
	"slices"
	"time"
)

// checkWebhooks follows docs/guides/webhooks.md, and "Subscriptions" in docs/guides/go.md.
func (o *oracle) checkWebhooks() {
	local := o.sites[0]
	for _, c := range slices.Concat(o.consumersOf(webhookKind), o.consumersOf(handlerKind)) {
		postings := where(o.postings, func(p *posting) bool { return p.consumer == c.String() && p.message.from.site == local })
		o.checkPostings(c, postings)
		if c.kind == webhookKind {
			o.checkIDs(postings)
			o.checkRejections(c, postings)
		}
	}
	if hooks := o.consumersOf(webhookKind); hooks != nil && o.setup.has("events") {
		// Events are dropped while the store refuses them, and a move loses the waiting ones.
		gaps := slices.Concat(local.unreachable, local.fills, local.migrations, local.rollbacks, hooks[0].removals)
		if len(gaps)+len(local.rewindsOf(hooks[0].String())) == 0 {
			for _, d := range where(o.devices, func(d *device) bool { return d.site == local }) {
				o.checkEvents(d)
			}
		}
	}
}

func (o *oracle) checkPostings(c *consumer, postings []*posting) {
	rewinds, last := o.sites[0].rewindsOf(c.String()), map[*message]instant{}
	isStoredValue := func(m *message) bool { return m.retain && c.kind == handlerKind }
	for i, p := range postings {
		m := p.message
		o.checkPosting(c, p)
		if rewinds.exclude(m, p.at) && m.qos > 0 && !isStoredValue(m) {
			o.report("skipped message delivered", "%v received %v at %v", c, m, p.at)
		}
		passed := func(q *posting) bool {
			n := q.message
			return m.precedes(n) && !isStoredValue(n) && !n.recurs && (n.qos > 0 || !mayOvertakeQueued(n, m))
		}
		// A message that was rightly left out can still come with a rewind or after a crash.
		if last[m] == 0 && slices.ContainsFunc(postings[:i], passed) && (o.mustDeliver(c, m) || (m.qos == 0 && !m.retain && !m.mayQueue)) {
			o.report("webhook out of order", "%v received %v late, at %v", c, m, p.at)
		}
		last[m] = p.at
	}
	o.checkDuties(c, "message not posted", func(m *message) bool { return last[m] > 0 })
	for _, m := range where(o.messages, func(m *message) bool { return m.from.site == o.sites[0] }) {
		if r := o.mustRepeatFor(c, m); r != nil && last[m] < r.from {
			o.report("rewound message not repeated", "%v did not receive %v after %v", c, m, r.from)
		}
	}
}

func (o *oracle) checkIDs(postings []*posting) {
	previous, byID := map[*message]*posting{}, map[string]*message{}
	for _, p := range postings {
		m := p.message
		if other := byID[p.ID]; other != nil && other != m {
			o.report("webhook ID reused", "%v and %v", other, m)
		}
		// A restore publishes wills and delayed messages again, and an import stores copies.
		if q := previous[m]; q != nil && q.ID != p.ID && m.qos == 2 && m.willOf == nil && !m.delayed() && !m.recurs &&
			m.extraCopies() == 0 && !m.from.site.migrations.overlaps(span{m.sent.from, p.at}) {
			o.report("webhook ID changed", "%v at %v", m, p.at)
		}
		previous[m], byID[p.ID] = p, m
	}
}

// checkRejections requires that a server that rejects everything slows the dropping down.
func (o *oracle) checkRejections(c *consumer, postings []*posting) {
	const burst, minRetry = 10 + 16, 125 * time.Millisecond // with those in flight, and jitter
	for _, fault := range o.webhookFaults {
		dropped, last := map[*message]bool{}, fault.from
		for _, p := range o.rejections {
			if p.consumer == c.String() && fault.overlaps(at(p.at)) && p.message.from.site == o.sites[0] &&
				!slices.ContainsFunc(postings, func(q *posting) bool { return q.message == p.message }) {
				dropped[p.message], last = true, p.at
			}
		}
		starts := 1 + len(where(slices.Concat(o.webhookResets, o.sites[0].outages), fault.overlaps))
		if len(dropped) > starts*burst+int((last-fault.from)/minRetry) {
			o.report("rejected messages dropped too fast", "%v dropped %d between %v and %v", c, len(dropped), fault.from, last)
		}
	}
}

func (o *oracle) checkPosting(c *consumer, p *posting) {
	m, publisher := p.message, p.message.from.name
	if publisher == "operator" {
		publisher = ""
	}
	storedBy := min(p.at, m.published.to)
	if m.from.site.migrations.overlaps(span{m.sent.from, p.at}) {
		storedBy = p.at
	}
	switch {
	case m.rejected:
		o.report("rejected message delivered", "%v received %v at %v", c, m, p.at)
	case !o.mayCollect(c, m):
		o.report("posted without a filter", "%v received %v at %v", c, m, p.at)
	case m.recurs: // the copy may come from the bridge
	// On RocketMQ, the retained message for a new filter may lack its publisher.
	case m.retain && c.kind == handlerKind && m.from.site.clustered && p.ClientID == "":
	case p.ClientID != publisher || !m.mayHaveUser(p.Username):
		o.report("wrong publisher", "%v was posted with the client %q and the user %q", m, p.ClientID, p.Username)
	// The start of the store's clock and each timestamp are both truncated to milliseconds.
	case c.kind == webhookKind && (p.stored+2*time.Millisecond < m.sent.from || p.stored > storedBy+time.Millisecond):
		o.report("wrong store time", "%v was posted at %v with the time %v", m, p.at, p.stored)
	case m.willOf == nil && m.hasExpired(p.at):
		o.report("expired message delivered", "%v received %v at %v", c, m, p.at)
	}
}

// checkEvents follows docs/reference/client-events.md: each connect event is followed by its
// disconnect event, soon after the connection has ended and not before.
func (o *oracle) checkEvents(d *device) {
	events := where(o.events, func(e clientEvent) bool { return e.ClientID == d.name })
	if len(events) == 0 && len(d.sessions) > 0 {
		o.report("client events missing", "%s has none", d.name)
	}
	for i, e := range events {
		same := where(d.connections, func(c *connection) bool { return c.opened.widen(time.Millisecond).overlaps(at(e.connected)) })
		if e.Event != "connect" || len(same) != 1 {
			continue
		}
		c := same[0]
		due := d.site.faults.afterGap(c.ended.to, d.site.grace()+willGrace+timerSlack)
		if i == len(events)-1 {
			if due < o.end {
				o.report("disconnect event missing", "%s, connected at %v", d.name, e.connected)
			}
			continue
		}
		if next := events[i+1]; next.Event != "disconnect" || next.connected != e.connected || next.stored > due ||
			(next.stored+time.Millisecond < c.ended.from && !d.site.disturbed(c.ended)) {
			o.report("wrong client event", "%s connected at %v, and its next event is %+v", d.name, e.connected, next)
		}
	}
}
