package model

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// The rules in this file follow "Disk space" in docs/operate/disks.md.

// room returns how many bytes the local store may hold, or at most 0 if there is no limit.
func (h *history) room() int {
	disk := h.setup.number("disk")
	room := disk - cmp.Or(h.settings.number("diskReserve"), disk/8)
	if limit := h.settings.number("retentionBytes"); limit > 0 && (disk == 0 || limit < room) {
		return limit
	}
	return room
}

// usableRoom leaves space for partly used segments, for the copies that reclaiming them takes, and
// for metadata.
func (h *history) usableRoom() int { return max(h.room()/3, h.room()*3/4-2*mb) }

// footprint returns the space that m may take. Retained and delayed messages are also in a database
// that counts twice.
func (m *message) footprint() int {
	if m.retain || m.delayed() {
		return 3 * m.size * max(m.copies, 1)
	}
	return m.size * max(m.copies, 1)
}

// findCrowding returns when the messages that someone still needed took up so much of the store
// that the broker may refuse publishes or, with retentionBytes, delete pending messages.
func (o *oracle) findCrowding() (crowded spans) {
	if o.room() <= 0 {
		return nil
	}
	changes := map[instant]int{}
	for _, m := range o.messages {
		if canceled := m.delayed() && m.from.site.cancels.overlaps(since(m.sent.from)); !m.rejected || canceled {
			o.needed[m] = o.neededUntil(m)
			changes[m.sent.from] += m.footprint()
			changes[max(o.needed[m], m.sent.from)+1] -= m.footprint()
		}
	}
	total, times := 0, slices.Sorted(maps.Keys(changes))
	for i, t := range times {
		total += changes[t]
		if total <= o.usableRoom() || t >= o.drained {
			continue
		}
		if !crowded.overlaps(at(t)) {
			crowded = append(crowded, at(t))
		}
		crowded[len(crowded)-1].to = min(times[i+1]+2*o.sites[0].grace(), o.drained-1)
	}
	if o.abandonedBytes() > o.usableRoom() {
		crowded = append(crowded, since(o.repaired))
	}
	return crowded
}

// neededUntil returns the last time at which the local broker may have had to keep m.
func (o *oracle) neededUntil(m *message) instant {
	local, until := o.sites[0], m.published.to
	if local.rewinds.mayRepeat(m, local) || local.relapses.overlaps(since(m.sent.from)) {
		return never
	}
	for _, sub := range o.subscriptionsAt(local) {
		// A group keeps its backlog whatever the QoS of its members is.
		if (sub.qos == 0 && !sub.shared() && !sub.mayWaitAtQoS0(m)) || !sub.mayGet(m) ||
			(o.setup.text("acl") == "file" && !o.mayRead(sub, m, since(m.sent.from)).ever && !o.mayBeKeptOut(sub, since(m.sent.from))) {
			continue
		}
		if sub.shared() || m.from.site != local {
			return never
		}
		if !o.exceedsOfflineQueue(sub, m) {
			until = max(until, min(sub.session.device.deadline(m.published.to), sub.possible.to))
		}
	}
	for _, c := range o.consumers {
		if o.mayCollect(c, m) && !o.mustYield(c, m) {
			until = max(until, o.pendingFor(c, m).to)
		}
	}
	return until
}

// exceedsOfflineQueue reports whether m was certainly beyond maxQueuedMessages for a session that
// stayed offline until the script ended. That also applies if its user has been deleted.
func (o *oracle) exceedsOfflineQueue(sub *subscription, m *message) bool {
	d, limit := sub.session.device, o.settings.number("maxQueuedMessages")
	knowsPermissions := o.setup.text("acl") == "" || o.setup.text("acl") == "file"
	if limit == 0 || len(o.valuesOf("broker", "maxQueuedMessages", since(0))) > 1 || !knowsPermissions || sub.certain.to < o.repaired {
		return false
	}
	var left instant
	for _, c := range d.connections {
		if c.opened.from < o.repaired && (c.connack == nil || c.session != nil) {
			left = c.ended.to
		}
	}
	if d.site.migrations.overlaps(since(left)) { // the limit does not apply to imported messages
		return false
	}
	ahead := where(o.messages, func(n *message) bool {
		return span{max(left, sub.certain.from), m.published.from}.surrounds(n.published) && n.qos > 0 && n.expiry == 0 &&
			o.mustGet(sub, n) && o.mayRead(sub, n, since(left)).always && !sub.rewinds().maySkip(n, o.end)
	})
	return len(ahead) >= limit
}

// mustYield reports whether the broker has to delete m from the backlog of c instead of refusing a
// publish.
func (o *oracle) mustYield(c *consumer, m *message) bool {
	if c.kind == bridgeKind && o.bridge.number("maxQueuedMessages") > 0 && len(o.bridgeResets) == 0 {
		return true
	}
	// The backlog counts again once the consumer is back, and so does an imported one.
	return c.kind != handlerKind && !m.mayBeImported(o.sites[0], since(0)) && slices.ContainsFunc(c.removals, func(removal span) bool {
		return removal.from+o.sites[0].grace() < m.published.from && removal.to >= o.repaired
	})
}

// mayBeFull reports whether the disk of some site may have been full.
func (o *oracle) mayBeFull(during span) bool {
	return o.crowded.overlaps(during) ||
		slices.ContainsFunc(o.sites, func(s *site) bool { return s.fills.extend(s.grace()).overlaps(during) })
}

// mayWaitForSpace reports whether a device's own publishes had to wait for disk space while a
// message was due, and still did shortly before it arrived. The device's acknowledgments are behind
// them on the connection, so its window stays full.
func (o *oracle) mayWaitForSpace(d *device, due span, arrived instant) bool {
	const maxWait = 5 * time.Second // "a few seconds at a time"
	var waits spans
	for _, m := range where(o.messages, func(m *message) bool { return m.from == d && m.answered != never }) {
		if waited := (span{m.sent.to, m.answered}); waited.from < waited.to && o.mayBeFull(waited) {
			waits = append(waits, span{waited.from, min(waited.to, waited.from+maxWait)})
		}
	}
	return waits.overlaps(due) && waits.overlaps(span{arrived - d.site.grace(), arrived})
}

// abandonedBytes returns the size of the backlogs that still wait for a former name at the end.
func (o *oracle) abandonedBytes() (n int) {
	for _, m := range o.messages {
		if !m.rejected && slices.ContainsFunc(o.consumers, func(c *consumer) bool {
			return c.isRemoved() && o.mayCollect(c, m) && !o.mustYield(c, m) && o.pendingFor(c, m).to >= never
		}) {
			n += m.footprint()
		}
	}
	return n
}

// mayBeReclaimed reports whether its broker may have deleted m by t, if it was not pending.
func (o *oracle) mayBeReclaimed(m *message, t instant) bool {
	site, stored := m.from.site, span{m.sent.from, t}
	keep, err := time.ParseDuration(o.settings.text("retentionTime"))
	switch {
	case site.fills.extend(timerSlack).overlaps(stored):
		return true
	case site != o.sites[0]:
		return false
	case err == nil && m.sent.from+keep <= t, o.mayBeOld(m, t):
		return true
	case o.room() <= 0 || !o.mayLackSpace(stored):
		return false
	}
	// The oldest messages go first, unless they are still needed or share a segment with m.
	bytes := segmentSize
	for _, n := range o.messages {
		if n.sent.from <= t && (n.retain || n.from.site != site || o.needed[n]+checkpointDelay >= m.sent.from) {
			bytes += n.footprint()
		}
	}
	return bytes > o.usableRoom()
}

// retentionMayDelete reports whether the local broker may have deleted m although it was pending:
// to stay within retentionBytes, or because m was older than retentionTime on a full disk.
func (o *oracle) retentionMayDelete(m *message, pending span) bool {
	keep, err := time.ParseDuration(o.settings.text("retentionTime"))
	overdue := span{m.sent.from + keep, pending.to}
	return (o.settings.number("retentionBytes") > 0 && o.crowded.overlaps(pending)) ||
		(err == nil && overdue.from <= overdue.to && (o.sites[0].fills.overlaps(overdue) || o.crowded.overlaps(overdue)))
}
