package model

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// The oracle checks a history against the README, the pages under docs/ and the MQTT
// specification. It calls no code of the broker, and must accept every order of concurrent events.
type oracle struct {
	*history
	found   []finding
	crowded spans                // the messages that were still needed may have filled the store
	stalls  map[string]spans     // by kind of consumer
	needed  map[*message]instant // the results of neededUntil, if the store has a limit
	queued  map[*connection]int  // the results of maxQueuedFor
	missing []miss

	unqueued map[*message]bool // only a lack of space explains why a session has missed them

	excluded exclusions
}

func check(h *history, excluded exclusions) []finding {
	o := &oracle{history: h, needed: map[*message]instant{}, queued: map[*connection]int{}, excluded: excluded}
	o.unqueued = map[*message]bool{}
	for e, times := range excluded {
		if e.from == "groups" { // such a member counts as offline
			e.device.absences = append(e.device.absences, times...)
		}
	}
	o.decideFates()
	o.crowded = o.findCrowding()
	if o.crowded != nil {
		o.decideFates() // a full store postpones wills and delayed messages
	}
	for _, d := range o.devices {
		o.checkConnections(d)
		o.checkActions(d)
		for _, s := range d.sessions {
			o.checkDeliveries(s)
			o.checkExclusions(s)
			o.checkFormerHolders(s)
			o.checkResends(s)
			o.checkMarkers(s)
			o.checkProvenance(s)
			o.checkOrder(s)
			o.checkCompleteness(s)
			for _, sub := range s.subscriptions {
				o.checkSuback(sub)
				o.checkLenientSuback(sub)
				o.checkRetained(sub)
				o.checkRewinds(sub)
			}
		}
	}
	for _, m := range o.messages {
		o.checkAnswer(m)
	}
	for _, site := range o.sites {
		o.checkGroups(site)
		o.checkCounters(site)
		o.checkLostBacklogs(site)
		o.checkPublishers(site)
		o.checkNodes(site)
		o.checkRisks(site)
	}
	for _, p := range o.programs {
		o.checkProgram(p)
	}
	o.checkQueued()
	o.checkCommands()
	o.checkBridge()
	o.checkWebhooks()
	o.checkUsers()
	o.checkDiagnoses()
	o.checkWarnings()
	return o.found
}

// report records the first finding of each kind.
func (o *oracle) report(kind, format string, args ...any) {
	if !slices.ContainsFunc(o.found, func(f finding) bool { return f.kind == kind }) {
		o.found = append(o.found, finding{kind, fmt.Sprintf(format, args...)})
	}
}

// lag returns how long a healthy broker may take to act on something that it does not acknowledge.
func (s *site) lag() time.Duration {
	if s.clustered {
		return time.Second
	}
	return 0
}

// grace returns how long a broker may take to recover from a fault, and to deliver a backlog.
func (s *site) grace() time.Duration {
	if s.clustered {
		return 15 * time.Second
	}
	return 2500 * time.Millisecond
}

// disturbed reports whether the broker may have been suffering or recovering from a fault.
func (s *site) disturbed(during span) bool {
	return s.faults.overlaps(span{during.from - s.grace(), during.to})
}

// impaired is like disturbed, but includes a store that is rightly full.
func (o *oracle) impaired(s *site, during span) bool {
	return s.disturbed(during) || (s == o.sites[0] && o.crowded.overlaps(during))
}

// settled returns when the broker must have finished work that was due at t.
func (o *oracle) settled(s *site, t instant) instant {
	if o.impaired(s, span{t, t + s.lag()}) {
		return slices.Concat(s.faults, o.crowded).afterGap(t, s.grace())
	}
	return t + s.lag()
}

// deadline returns when a device must have received what was pending for it at t.
func (d *device) deadline(t instant) instant {
	return slices.Concat(d.site.faults, d.absences).afterGap(t, d.site.grace())
}

// mayExpire returns the earliest time at which the session ends unless it is resumed.
func (s *session) mayExpire() instant { return s.lastConnection().earliestEnd() + s.expiry }

// earliestEnd allows for a crash, after which the broker knows only when it was last alive. It also
// allows for a slow sync between the end of a connection and the closing of its socket.
func (c *connection) earliestEnd() instant {
	site := c.session.device.site
	if site.clustered && site.disturbed(c.ended) {
		return c.opened.from
	}
	return max(site.slowSyncs.gapBefore(c.ended.from, 0), c.opened.from)
}

// A permission says whether something was allowed throughout a span, and at any time in it.
type permission struct{ always, ever bool }

func (o *oracle) permitted(d *device, during span, allows func(grant) bool) permission {
	p := permission{always: true}
	for _, g := range d.grants {
		if o.setup.text("acl") != "file" { // docs/guides/revoking.md: about twice httpAclCache
			g.to = d.site.faults.afterGap(g.to, 3*aclCache)
		}
		if g.overlaps(during) {
			p = permission{p.always && allows(g), p.ever || allows(g)}
		}
	}
	return p
}

func (o *oracle) mayWrite(m *message, during span) permission {
	if o.isInvalid(m) {
		return permission{}
	}
	return o.permitted(m.from, during, func(g grant) bool { return covers(g.write, m.topic) })
}

func (o *oracle) mayRead(sub *subscription, m *message, during span) permission {
	p := o.permitted(sub.session.device, during, func(g grant) bool { return covers(g.read, m.topic) })
	// Only a stored member keeps its backlog.
	declines := sub.session.expiry == 0 && o.mayBeKeptOut(sub, during)
	p.always = p.always && o.maySubscribe(sub, during).always && !declines
	return p
}

func (o *oracle) maySubscribe(sub *subscription, during span) permission {
	return o.permitted(sub.session.device, during, func(g grant) bool {
		return covers(g.read, sub.filter) || (o.setup.text("acl") != "http" && touches(g.read, sub.filter))
	})
}

// matches implements section 4.7.1 of the specification.
func matches(filter, topic string) bool {
	f, filter, moreFilter := strings.Cut(filter, "/")
	t, topic, moreTopic := strings.Cut(topic, "/")
	switch {
	case f != "+" && f != t:
		return f == "#"
	case moreFilter && moreTopic:
		return matches(filter, topic)
	}
	return moreFilter == moreTopic || filter == "#"
}

// checkConnections requires a cause for every refusal and every disconnect, and checks which
// sessions survive.
func (o *oracle) checkConnections(d *device) {
	for i, c := range d.connections {
		o.checkLenientConnection(d, c)
		switch {
		case c.session != nil:
			o.checkSessionPresent(d, c, d.connections[:i])
			o.checkBans(d, c)
			o.checkStoredUser(c)
			if c.ending == closed && !o.hasOtherCauseToEnd(d, c) && !o.impaired(d.site, c.ended) {
				o.report("disconnected without cause", "%s at %v", d.name, c.ended.to)
			}
		case c.ending != closed || o.mayBeBarred(d, c) || d.site.mayRefuse(c):
		case c.will == nil || o.mayWrite(c.will, c.opened).always:
			o.report("connection refused without cause", "%s at %v", d.name, c.opened.from)
		}
	}
}

func (o *oracle) mayBeBarred(d *device, c *connection) bool {
	return d.bans.overlaps(c.ended.widen(d.site.lag())) || o.mayBeRevoked(c)
}

// hasOtherCauseToEnd reports whether the broker may have closed c for a cause other than a fault.
func (o *oracle) hasOtherCauseToEnd(d *device, c *connection) bool {
	stalled := c.ended.from < c.ended.to
	byOperator := c.drained || d.kicks.overlaps(c.ended.widen(d.site.lag()))
	return stalled || byOperator || o.mayBeBarred(d, c) || c.mayEndForSkip()
}

// mayRefuse reports whether a fault allows a broker to refuse a CONNECT. A full disk does so only
// if the broker would have to store a new session or a will.
func (s *site) mayRefuse(c *connection) bool {
	var harmless spans
	if c.resumes != nil && c.resumes.expiry > time.Hour && c.will == nil {
		harmless = s.fills
	}
	return s.faultsExcept(harmless).overlaps(c.opened)
}

// faultsExcept returns when the broker may have been suffering or recovering from a fault other
// than the given ones.
func (s *site) faultsExcept(harmless spans) spans {
	faults := slices.Clone(s.faults)
	for _, fault := range harmless {
		i := slices.Index(faults, fault)
		faults = slices.Delete(faults, i, i+1)
	}
	return faults.extend(s.grace())
}

func (o *oracle) checkBans(d *device, c *connection) {
	for _, ban := range d.bans {
		served := span{max(ban.from, c.opened.to), min(ban.to, c.ended.from)}
		admitted := !d.site.clustered && ban.surrounds(c.opened)
		if admitted || (served.to-served.from > d.site.grace() && !d.site.disturbed(served)) {
			o.report("banned client served", "%s, connected at %v", d.name, c.opened.to)
		}
	}
}

func (o *oracle) checkSessionPresent(d *device, c *connection, earlier []*connection) {
	if d.version == mqtt.V31 {
		return
	}
	if !c.connack.SessionPresent {
		if c.resumes != nil && c.opened.to+d.site.lag() < c.resumes.mayExpire() && !c.resumes.mayBeWithdrawn(c.opened.to) {
			o.report("session lost", "%s at %v", d.name, c.opened.to)
		}
		return
	}
	mayExist := slices.ContainsFunc(earlier, func(e *connection) bool {
		return (e.session == nil || e.session == c.resumes) && c.opened.from <= o.settled(d.site, e.ended.to)+d.expiry+time.Second
	})
	if c.clean || !mayExist { // [MQTT-3.2.2-2] [MQTT-3.2.2-3]
		o.report("ended session resumed", "%s at %v", d.name, c.opened.to)
	}
}

func (o *oracle) checkSuback(sub *subscription) {
	d := sub.session.device
	if sub.refused && o.mustBeGranted(sub) && !o.impaired(d.site, sub.requested) {
		o.report("subscription refused without cause", "%s to %s at %v", d.name, sub.name, sub.requested.from)
	}
}

// checkPublishers requires that stored messages name the client that sent them.
func (o *oracle) checkPublishers(s *site) {
	for _, l := range s.listed {
		client := l.message.from.name
		if client == "operator" {
			client = ""
		}
		if l.message.from.site == s && !l.message.recurs && (l.client != client || !l.message.mayHaveUser(l.user)) {
			o.report("wrong publisher", "%v is listed with the client %q and the user %q", l.message, l.client, l.user)
		}
	}
}

// checkAnswer requires that a publish is acknowledged, unless there is a cause to refuse it.
func (o *oracle) checkAnswer(m *message) {
	if m.willOf != nil || m.qos == 0 {
		return
	}
	switch during := m.arrived; {
	case m.from.site.disturbed(during):
	case o.impaired(m.from.site, during) && (m.code == mqtt.QuotaExceeded || m.via == nil || m.from.version != mqtt.V5):
	case isFailure(m.code) && o.mayWrite(m, during).always:
		o.report("publish refused without cause", "%v: %v", m, m.code)
	case m.answered == never && (m.via == nil || m.from.deadline(m.sent.to) < min(m.via.ended.from, o.end)):
		o.report("publish not acknowledged", "%v", m)
	}
}
