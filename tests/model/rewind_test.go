package model

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// The rules in this file follow "Rewinding" in docs/guides/rewinding.md.

// A rewind is an operator's request to move a recipient.
type rewind struct {
	span
	target    string // the kind and the name
	time      span   // contains the time that the recipient was moved to
	returned  moment
	confirmed bool
	discards  bool // the operator deleted the session of a consumer instead
}

type rewinds []*rewind

func (g *generator) rewind() {
	target := g.client()
	if filter := g.oneOf(g.filters); strings.Contains(filter, "group=") && g.chance(70) {
		target = filter
	} else if other := g.pick("webhook", "webhook", "bridge", "handler"); g.enabled[other] {
		target = other
	}
	g.add("rewind", target, "by="+g.pick(0, 1, 5, 3600, 3600), g.with("rocketmq", 50, "node=1"))
}

func (w *world) rewind(s step) {
	b, c := w.brokers[0], w.client(s.client())
	group, _ := filterOf(s)
	r := &rewind{span: since(w.now()), target: "group " + group}
	p := w.plans[s.client()]
	switch {
	case c != nil:
		b, r.target = w.brokerOf(c.site), "session "+c.name
		defer w.record(&c.kicks)()
	case p != nil:
		r.target = p.String()
		defer w.beginReset(p)()
	case s.text("group") == "":
		w.skip("there is no such recipient")
		return
	}
	kind, name, _ := strings.Cut(r.target, " ")
	if kind == handlerKind {
		kind, name = "session", "$bridge/"+p.label()
	}
	body := fmt.Sprintf(`{"kind":%q,"name":%q,"to":%q}`, kind, name, b.timeAgo(s, s.seconds("by")))
	if w.room() > 0 { // a full store may refuse it
		_, err := b.node(s).api("POST", "/rewind", []byte(body))
		r.confirmed = err == nil
	} else {
		r.confirmed = b.node(s).manage("POST", "/rewind", body)
	}
	b.finishRewind(r, s.seconds("by"))
}

func (b *broker) finishRewind(r *rewind, by time.Duration) {
	b.finishOverdueAction()
	r.to, r.returned = b.w.now(), b.w.moment()
	r.time = r.shift(-by).widen(2 * time.Millisecond)
	b.rewinds = append(b.rewinds, r)
}

func (s *site) rewindsOf(target string) rewinds {
	return where(s.rewinds, func(r *rewind) bool { return r.target == target })
}

// rewinds returns the rewinds that may have affected a subscription.
func (s *subscription) rewinds() rewinds {
	d := s.session.device
	if s.shared() {
		return d.site.rewindsOf("group " + s.name)
	}
	return where(d.site.rewindsOf("session "+d.name), func(r *rewind) bool { return r.overlaps(s.possible) })
}

// maySkip reports whether a rewind that began by t may have skipped m.
func (all rewinds) maySkip(m *message, t instant) bool {
	return slices.ContainsFunc(all, func(r *rewind) bool {
		return r.from <= t && m.published.from <= r.time.to && (!r.confirmed || !r.returned.precedes(m))
	})
}

// mayRepeat reports whether a rewind at a site may have gone back to m.
func (all rewinds) mayRepeat(m *message, s *site) bool {
	return slices.ContainsFunc(all, func(r *rewind) bool {
		// An import stores messages again.
		covered := span{r.time.from, r.to + s.lag()}
		return !r.discards && (covered.overlaps(m.publishedAt(s)) || m.mayBeImported(s, covered))
	})
}

// mayBeImported reports whether a site moved with an export at some time after m was sent.
func (m *message) mayBeImported(s *site, during span) bool {
	return m.sent.from <= during.to && s.migrations.overlaps(span{max(m.sent.from, during.from), during.to})
}

// exclude reports whether the last rewind before t has certainly skipped m.
func (all rewinds) exclude(m *message, t instant) bool {
	for _, r := range slices.Backward(all) {
		if site := m.from.site; r.from <= t {
			return r.confirmed && r.to+site.lag() < t && m.accepted && m.publishedAt(site).to < r.time.from &&
				!m.mayBeImported(site, span{r.time.from, r.to})
		}
	}
	return false
}

// mustRepeat returns the last rewind if it has certainly gone back to m, and otherwise nil.
func (o *oracle) mustRepeat(all rewinds, m *message) *rewind {
	if site := m.from.site; len(all) > 0 && m.accepted && m.qos > 0 && m.size > 0 {
		if r := all[len(all)-1]; r.confirmed && (span{r.time.to, r.from}).surrounds(m.published) && !o.mayBeReclaimed(m, r.to) &&
			!m.mayBeImported(site, span{0, r.from}) { // an export has only the pending messages
			return r
		}
	}
	return nil
}

// mustRepeatFor is like mustRepeat, for a consumer.
func (o *oracle) mustRepeatFor(c *consumer, m *message) *rewind {
	r := o.mustRepeat(o.sites[0].rewindsOf(c.String()), m)
	if r == nil || c.isRemoved() {
		return nil
	}
	pending := span{r.from, o.caughtUp(c.kind, r.to, c.removals...)}
	if qos, _ := o.ruleQoS(c, m, pending.to); qos <= 0 || o.reasonsToDiscard(c, m, pending) != 0 {
		return nil
	}
	return r
}

// checkRewinds checks that a subscription's rewinds have skipped and repeated the right messages.
func (o *oracle) checkRewinds(sub *subscription) {
	all, d := sub.rewinds(), sub.session.device
	if len(all) == 0 || sub.certain.from >= all[0].from || sub.certain.to < o.end {
		return
	}
	members := where(o.subscriptionsAt(d.site), func(other *subscription) bool {
		return other.name == sub.name && (sub.shared() || other.session == sub.session)
	})
	if !sub.shared() && slices.ContainsFunc(members, func(member *subscription) bool { return member.qos == 0 }) {
		return
	}
	for _, m := range where(o.messages, func(m *message) bool { return m.from.site == d.site && sub.covers(m) }) {
		for _, got := range sub.session.deliveriesOf(m) {
			// A group finishes the deliveries that it had begun.
			begun := sub.shared() && slices.ContainsFunc(members, func(member *subscription) bool {
				return slices.ContainsFunc(member.session.connections, func(c *connection) bool {
					return span{c.opened.from, o.settled(d.site, c.ended.to)}.overlaps(span{m.published.from, all[len(all)-1].to})
				})
			})
			if !begun && !got.retained && slices.Equal(got.routes, []*subscription{sub}) && got.sent.from == got.sent.to &&
				all.exclude(m, got.sent.from) {
				o.report("skipped message delivered", "%s received %v at %v", d.name, m, got.sent.to)
			}
		}
		r := o.mustRepeat(all, m)
		if r != nil && !slices.ContainsFunc(members, func(member *subscription) bool {
			return o.reasonsToDrop(member, m, span{m.published.from, o.end}) != 0 ||
				(member.qos == 0 && o.mayLoseInTransit(member, members, m, r.span)) ||
				slices.ContainsFunc(member.session.deliveriesOf(m), func(got *delivery) bool {
					unfinished := sub.shared() && got.qos == 2 && member.session.device.deadline(got.sent.to) >= r.from
					return got.sent.to >= r.from || unfinished
				})
		}) {
			o.report("rewound message not repeated", "%s of %s did not get %v after %v", sub.name, d.name, m, r.from)
		}
	}
}
