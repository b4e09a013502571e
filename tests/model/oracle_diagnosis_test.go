package model

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// These rules follow "Messages that wait" in docs/reference/problems.md. The oracle knows in
// hindsight that a message was waiting: it had been published, and first arrived later.

var (
	waitProblems = []string{"SubscriberStalled", "GrowingLag", "MessagesWaiting", "BridgeLagging", "BridgeStalled"}
	// A problem of the whole node stands for each subscriber, and so does a summary.
	namesEveryone = regexp.MustCompile(`unable to read|for this node to read it|other subscriber`)
	namesCause    = regexp.MustCompile(`has waited about .* for \w|is waiting for \w|unable to read .*: \w`)
	backEndError  = regexp.MustCompile(`503|400|no response within|the back end is down`)
)

func (o *oracle) checkDiagnoses() {
	for _, d := range o.diagnoses {
		for _, p := range d.problems {
			if !o.hasCause(d, p) {
				o.report(p.Name+" without cause", "%v at %v", p, d.from)
			}
		}
		if minute := (span{d.from - time.Minute, d.to}); d.causes != nil {
			o.checkWaitingClients(d, minute)
			o.checkWaitingGroups(d, minute)
			o.checkWaitingConsumers(d, minute)
			o.checkRefusedClients(d, minute)
		}
	}
}

// about returns the texts of the problems that have a remedy, and name one of the subjects.
func (d *diagnosis) about(subjects ...string) (texts string) {
	for _, p := range d.problems {
		names := slices.ContainsFunc(subjects, func(s string) bool { return strings.Contains(p.Text, s) })
		isWait := slices.Contains(waitProblems, p.Name) || p.Name == "BridgeDown" || p.Name == "BridgeMessagesSetAside"
		if isWait && p.Hint != "" && (names || namesEveryone.MatchString(p.Text)) {
			texts += p.Text + "\n"
		}
	}
	return texts
}

func (s *session) isConnected(during span) bool {
	return slices.ContainsFunc(s.connections, func(c *connection) bool { return span{c.opened.to, c.ended.from}.surrounds(during) })
}

// waitingFor returns a message that waited throughout a span for sub, and then reached one of the
// given subscriptions. It returns nil if there is none.
func (o *oracle) waitingFor(sub *subscription, receivers []*subscription, during span) *message {
	if !sub.certain.surrounds(during) || !sub.session.isConnected(during) {
		return nil
	}
	for _, m := range o.messages {
		// A message that may have been dropped or skipped can come back, without having waited.
		if min(m.qos, sub.qos) == 0 || m.published.to >= during.from || !o.mustGet(sub, m) || m.recurs ||
			sub.rewinds().maySkip(m, during.to) || o.reasonsToDrop(sub, m, span{m.published.from, during.to}) != 0 {
			continue
		}
		var got []*delivery
		for _, r := range receivers {
			got = append(got, r.session.deliveriesOf(m)...)
		}
		if len(got) > 0 && !slices.ContainsFunc(got, func(d *delivery) bool { return d.sent.to < during.to || d.qos == 0 || d.retained }) {
			return m
		}
	}
	return nil
}

func (o *oracle) checkWaitingClients(d *diagnosis, minute span) {
	for _, sub := range o.subscriptionsAt(o.sites[0]) {
		s, name := sub.session, sub.session.device.name
		since, withholds := d.withheld[name]
		withholds = withholds && since < minute.from && s.isConnected(minute)
		if !withholds && (sub.shared() || o.waitingFor(sub, []*subscription{sub}, minute) == nil) {
			continue
		}
		if text := d.about(strconv.Quote(name)); !namesCause.MatchString(text) {
			o.report("waiting client not reported", "%s at %v, with %v", name, d.from, d.problems)
		} else if !namesCause.MatchString(d.causes[name]) {
			o.report("explain disagrees", "it says %q about %s at %v, with %v", d.causes[name], name, d.from, d.problems)
		}
	}
}

func (o *oracle) membersOf(group string) []*subscription {
	return where(o.subscriptionsAt(o.sites[0]), func(sub *subscription) bool { return sub.name == group })
}

func (o *oracle) checkWaitingGroups(d *diagnosis, minute span) {
	for _, sub := range where(o.subscriptionsAt(o.sites[0]), (*subscription).shared) {
		members := o.membersOf(sub.name)
		// A QoS 2 delivery that has started waits in its session, and no longer in the group.
		m := o.waitingFor(sub, members, minute)
		if m == nil || slices.ContainsFunc(members, func(s *subscription) bool {
			return min(m.qos, s.qos) != 1 && !s.session.isConnected(span{m.published.from, minute.to})
		}) {
			continue
		}
		if !namesCause.MatchString(d.about(strconv.Quote(sub.name))) {
			o.report("waiting group not reported", "%s has %v at %v, with %v", sub.name, m, d.from, d.problems)
		}
	}
}

// firstArrival returns when a consumer's receiver first got m, or never.
func (o *oracle) firstArrival(c *consumer, m *message) instant {
	first := never
	for _, p := range slices.Concat(o.postings, o.rejections) {
		if p.message == m && p.consumer == c.String() {
			first = min(first, p.at)
		}
	}
	for _, d := range o.devices {
		if c.kind != bridgeKind || d.site == o.sites[0] || d.name != witnessOf(d.site) {
			continue
		}
		for _, s := range d.sessions {
			for _, got := range s.deliveriesOf(m) { // it may have waited for the witness
				first = min(first, slices.Concat(d.absences, d.site.faults).gapBefore(got.sent.from, pause))
			}
		}
	}
	return first
}

func (o *oracle) checkWaitingConsumers(d *diagnosis, minute span) {
	for _, c := range o.consumers {
		// A restarted node counts from its start.
		if c.removals.overlaps(minute) || o.sites[0].starts.overlaps(minute) {
			continue
		}
		i := slices.IndexFunc(o.messages, func(m *message) bool {
			arrival := o.firstArrival(c, m)
			return m.published.to < minute.from && minute.to < arrival && arrival < never && o.mustDeliver(c, m) &&
				!m.recurs && !m.retain
		})
		if i < 0 {
			continue
		}
		text, cause := d.about(c.subject()), d.causes[c.label()]
		switch disturbed := o.sites[0].disturbed(minute); {
		case text == "":
			o.report("waiting consumer not reported", "%v has %v at %v, with %v", c, o.messages[i], d.from, d.problems)
		case !namesCause.MatchString(cause):
			o.report("explain disagrees", "it says %q about %v at %v, with %v", cause, c, d.from, d.problems)
		case c.kind != bridgeKind && !disturbed && (!backEndError.MatchString(text) || !backEndError.MatchString(cause)):
			o.report("last error missing", "%v has %q and %q at %v", c, text, cause, d.from)
		}
	}
}

// subject returns what the problems call the consumer.
func (c *consumer) subject() string {
	if c.kind == handlerKind {
		return "subscription " + strconv.Quote(c.name)
	}
	if c.kind == webhookKind {
		return "webhook " + c.name + " "
	}
	return "bridge " + c.name + " "
}

func (o *oracle) checkRefusedClients(d *diagnosis, minute span) {
	for _, dev := range where(o.devices, func(dev *device) bool { return dev.site == o.sites[0] }) {
		attempts := where(dev.connections, func(c *connection) bool { return c.opened.overlaps(span{minute.from - time.Second, d.from}) })
		keptTrying := len(attempts) > 2 && attempts[0].opened.from <= minute.from &&
			attempts[len(attempts)-1].opened.to >= d.from-time.Second
		mayHaveEntered := func(c *connection) bool {
			return c.session != nil || (c.connack == nil && c.ending != closed)
		}
		if !keptTrying || dev.site.starts.overlaps(minute) || slices.ContainsFunc(attempts, mayHaveEntered) {
			continue
		}

		// A ban or a deletion is no problem, which hasCause checks, but explain must still name it.
		mayBeDeleted := slices.ContainsFunc(o.userChanges, func(c *userChange) bool { return c.deletes && c.user == dev.name })
		mayBeIntended := dev.bans.overlaps(minute) || mayBeDeleted
		if !mayBeIntended && !slices.ContainsFunc(d.problems, func(p problem) bool { return p.Name == "ConnectsRefused" }) {
			o.report("refused client not reported", "%s at %v, with %v", dev.name, d.from, d.problems)
		}
		if cause := d.causes[dev.name]; !strings.Contains(cause, "refused") &&
			(!strings.Contains(cause, "was deleted") || !o.mayBeRevoked(attempts[len(attempts)-1])) {
			o.report("explain disagrees", "it says %q about %s at %v", cause, dev.name, d.from)
		}
	}
}
