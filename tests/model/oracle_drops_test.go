package model

import (
	"math/bits"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
)

// reason is a set of the documented reasons for not delivering a message; see
// docs/reference/metrics.md.
type reason uint

const (
	full reason = 1 << iota
	expired
	tooLarge
	queueLimit
	sharedGone
	denied
	noReader
	deleted    // by retention
	refused    // only for consumers
	unmapped   // likewise
	allReasons = 1<<iota - 1
)

var reasonLabels = []string{
	"full", "expired", "too_large", "queue_limit", "shared_gone", "denied", "no_reader", "deleted", "refused", "unmapped",
}

func (r reason) String() string { return strings.Join(r.labels(), " or ") }

func (r reason) labels() []string {
	return where(reasonLabels, func(label string) bool { return r&(1<<slices.Index(reasonLabels, label)) != 0 })
}

// when returns r if it applies, and otherwise the empty set.
func (r reason) when(applies bool) reason {
	if applies {
		return r
	}
	return 0
}

// counted returns the sum of a site's counters for a set of reasons.
func (s *site) counted(set reason) (n int) {
	for _, label := range set.labels() {
		n += s.dropped[`rocketmqtt_messages_dropped_total{reason="`+label+`"}`]
	}
	return n
}

// reasonsToDrop returns the reasons that may have applied while m was pending for sub.
func (o *oracle) reasonsToDrop(sub *subscription, m *message, pending span) (r reason) {
	d, qos := sub.session.device, min(m.qos, sub.qos)
	r |= full.when(qos == 0 && o.mayBeCongested(sub.session, pending))
	r |= expired.when(m.mayHaveExpired(pending.to))
	r |= tooLarge.when(d.maxPacket > 0 && m.size > d.maxPacket/2)
	r |= queueLimit.when((qos > 0 || sub.mayWaitAtQoS0(m)) && !sub.shared() && o.mayExceedQueue(sub.session, m, pending))
	r |= sharedGone.when(qos == 2 && sub.shared() && sub.session != d.sessions[len(d.sessions)-1])
	r |= denied.when(!o.mayRead(sub, m, pending).always)
	r |= noReader.when(sub.shared() && r&denied != 0)
	r |= deleted.when(d.site == o.sites[0] && (o.retentionMayDelete(m, pending) || o.mayLoseToRetention(sub, m, pending)))
	return r
}

// mayBeCongested reports whether the session was sent more than fits into its socket.
func (o *oracle) mayBeCongested(s *session, during span) bool {
	bytes := 0
	for _, d := range s.deliveries {
		if d.sent.overlaps(during) {
			bytes += d.message.size
		}
	}
	return bytes > memnet.SocketBuffer*3/4 || s.device.absences.overlaps(span{during.from + 1, during.to})
}

// mayExceedQueue reports whether the session was resumed with m and a full queue of other messages.
func (o *oracle) mayExceedQueue(s *session, m *message, pending span) bool {
	limit := o.queueLimit("broker", pending)
	return limit > 0 && slices.ContainsFunc(s.device.connections, func(c *connection) bool {
		// A bridge adds duplicates and notifications.
		return c.resumes == s && c.opened.overlaps(pending) && (len(o.sites) > 1 || o.maxQueuedFor(c) > limit)
	})
}

// maxQueuedFor returns how many messages may have been waiting when c resumed its session.
func (o *oracle) maxQueuedFor(c *connection) int {
	queued, isKnown := o.queued[c]
	if isKnown {
		return queued
	}
	for _, n := range o.messages {
		if (n.qos > 0 || n.mayQueue) && !n.rejected && n.published.from <= c.opened.to && !c.resumes.hadFinished(n, c.opened.from) &&
			slices.ContainsFunc(c.resumes.subscriptions, func(sub *subscription) bool { return sub.mayGet(n) }) {
			queued += max(n.copies, 1)
		}
	}
	o.queued[c] = queued
	return queued
}

// hadFinished reports whether the broker knew at t that the session had received m. A crash makes
// it forget the most recent acknowledgments.
func (s *session) hadFinished(m *message, t instant) bool {
	got := s.deliveriesOf(m)
	if site := s.device.site; len(got) == 0 || site.rewindsOf("session "+s.device.name).mayRepeat(m, site) {
		return false
	}
	last := got[len(got)-1].sent.to
	return last < t && !got[len(got)-1].mayForget(t) &&
		!s.device.site.outages.overlaps(span{last, min(t, s.device.deadline(last)+checkpointDelay)})
}

// checkpointDelay is how long one session may delay the recording of all others' progress.
const checkpointDelay = 5 * time.Second

// A miss is a message that a recipient did not get, with the reasons that can explain it.
type miss struct {
	message   *message
	recipient any // a session, a consumer, or the name of a group
	reasons   reason
	until     instant // it had been dropped by then
}

func (o *oracle) noteMiss(m miss) {
	if last := len(o.missing) - 1; last >= 0 && o.missing[last].message == m.message && o.missing[last].recipient == m.recipient {
		o.missing[last].reasons |= m.reasons
	} else {
		o.missing = append(o.missing, m)
	}
}

// explainedBy returns the misses that have no reason outside a set.
func explainedBy(set reason, all []miss) []miss {
	return where(all, func(m miss) bool { return m.reasons&^set == 0 })
}

// countable returns the misses that must be in the counters that were read at a site.
func (o *oracle) countable(s *site, all []miss) []miss {
	return where(all, func(m miss) bool {
		reclaimed := m.reasons&(expired|denied) != 0 && o.mayBeReclaimed(m.message, m.until)
		pending := span{m.message.sent.from, m.until}
		// An export leaves out the messages that nobody will receive, and retention does not even
		// look at the topics that a session may not read.
		leftOut := (m.reasons&(expired|denied|unmapped) != 0 && s.migrations.overlaps(pending)) || (m.reasons&denied != 0 && reclaimed)
		// A shutdown ends sessions, and retention continues, after the counters have been read.
		unseen := (m.reasons&(sharedGone|noReader|deleted) != 0 || reclaimed) && s.outages.overlaps(pending)
		// On RocketMQ, a node can report only a range of deleted offsets.
		unseen = unseen || (m.reasons&deleted != 0 && s.clustered)
		return m.message.from.site == s && !unseen && !leftOut && !s.uncounted.overlaps(pending)
	})
}

// checkCounters compares the broker's counters with the oracle's own count. A miss can have several
// explanations, so each set of counters has to cover the misses that no other counter explains.
func (o *oracle) checkCounters(s *site) {
	if !*compareCounters {
		return
	}
	misses := o.countable(s, o.missing)
	for set := reason(1); set < refused; set++ {
		counted := s.counted(set)
		if only := explainedBy(set, misses); counted < len(only) {
			o.report("drop not counted", "%d counted as %v, but %d dropped, such as %v", counted, set, len(only), only[0].message)
		}
		if bits.OnesCount(uint(set)) == 1 && set != deleted && counted > 0 && len(o.sites) == 1 && counted > o.maxDrops(s, set) {
			o.report("drop counted without cause", "%d counted as %v, but at most %d dropped", counted, set, o.maxDrops(s, set))
		}
	}
}

// maxDrops returns how often a reason may have applied. A node counts a message again if it has
// lost its progress.
func (o *oracle) maxDrops(s *site, why reason) (n int) {
	for _, sub := range o.subscriptionsAt(s) {
		for _, m := range o.messages {
			if !m.rejected && (sub.mayGet(m) || sub.mayGetRetained(m)) && o.reasonsToDrop(sub, m, span{m.published.from, o.end})&why != 0 {
				n += max(m.copies, 1)
			}
		}
	}
	for _, m := range o.messages {
		if (why == expired && m.expiry+m.maxExpiry > 0) || (why == full && m.qos == 0) {
			n += max(m.copies, 1) * len(where(o.consumers, func(c *consumer) bool { return o.mayCollect(c, m) }))
		}
	}
	return n * (1 + len(s.outages) + 2*len(s.rewinds))
}
