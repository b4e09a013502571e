package model

import (
	"math/rand/v2"
	"slices"
	"strings"
)

// orderGroups is the feature "ordered". It edits a finished script, with its own random numbers, so
// that the same steps exercise both kinds of groups.
func orderGroups(s script, seed uint64, with, without []string) script {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0x6f72646572))}
	if (!g.chance(50) && !slices.Contains(with, "ordered")) || slices.Contains(without, "ordered") ||
		!slices.ContainsFunc(s, func(st step) bool { return st.text("group") != "" }) {
		return s
	}
	toggles := g.chance(30)
	for i, st := range s {
		if st.verb() == "broker" {
			s[i] = append(st, "orderedGroups="+g.pick("g", "g,h", "g,h"))
		} else if (st.verb() == "restart" || st.verb() == "crash") && toggles && g.chance(70) {
			s[i] = append(st, "toggleOrder")
		}
	}
	return s
}

// toggleOrder removes orderedGroups from a stopped node's configuration, or puts it back.
func (p *process) toggleOrder() {
	if p.restoreOrder == nil {
		p.restoreOrder = p.w.record(&p.unordered)
	} else {
		p.restoreOrder()
		p.restoreOrder = nil
	}
}

// orderedGroup checks the promises in docs/guides/shared-subscriptions.md.
type orderedGroup struct {
	*oracle
	site    *site
	name    string
	members []*subscription
	got     map[*message][]*delivery // the deliveries that may have come through the group
}

func (o *oracle) checkOrderedGroup(site *site, name string, members []*subscription) {
	if site != o.sites[0] || !slices.Contains(strings.Split(o.settings.text("orderedGroups"), ","), strings.Split(name, "/")[1]) {
		return
	}
	g := orderedGroup{o, site, name, members, map[*message][]*delivery{}}
	var certain []*delivery
	for _, sub := range members {
		for _, d := range sub.session.deliveries {
			if !slices.Contains(d.routes, sub) || slices.Contains(g.got[d.message], d) {
				continue
			}
			g.got[d.message] = append(g.got[d.message], d)
			if !slices.ContainsFunc(d.routes, func(r *subscription) bool { return r.name != name }) && g.isOrdered(d) {
				certain = append(certain, d)
			}
		}
	}
	for _, d := range certain {
		withheld := g.withheld(d)
		for _, other := range certain {
			if other.message.topic != d.message.topic {
				continue
			}
			if g.overtook(other, d) {
				o.report("ordered group out of order", "%s received %v after %v", name, d.message, other.message)
			}
			if other.session != d.session && withheld.surrounds(other.sent) && !site.disturbed(span{d.sent.from, other.sent.to}) {
				o.report("topic at two members", "%s received %v before %s acknowledged %v",
					other.session.device.name, other.message, d.session.device.name, d.message)
			}
		}
	}
}

// isOrdered reports whether none of the documented exceptions applies to a delivery.
func (g *orderedGroup) isOrdered(d *delivery) bool {
	pending := span{d.message.published.from, d.sent.to}
	failed := g.site.outages.overlaps(pending)
	var exists spans
	for _, sub := range g.members {
		if !sub.possible.overlaps(pending) {
			continue
		}
		if sub.certain.from < sub.certain.to {
			exists = append(exists, sub.certain.widen(-1))
		}
		// A crash can undo the loss of a message that was sent at most once.
		reasons := g.reasonsToDrop(sub, d.message, pending)
		if reasons&(denied|tooLarge) != 0 || (failed && (min(sub.qos, d.message.qos) == 0 || reasons&sharedGone != 0)) {
			return false
		}
	}
	// An export lists a QoS 2 delivery that has started under its session, without the group.
	if d.qos == 2 && d.dup && g.site.migrations.overlaps(pending) {
		return false
	}
	// After a purge, the group no longer waits for a QoS 2 delivery that has started.
	if d.qos == 2 && d.dup && d.session.device.mayPurge(pending) {
		return false
	}
	return (d.qos > 0 || d.message.mustQueue) && !d.message.recurs && !g.site.relapses.overlaps(pending) &&
		exists.afterGap(pending.from, 0) > pending.to &&
		!g.members[0].rewinds().mayRepeat(d.message, g.site) &&
		!g.site.unordered.overlaps(span{pending.from - g.site.grace(), pending.to}) &&
		(d.qos < 2 || !failed || slices.ContainsFunc(d.routes, func(sub *subscription) bool { return sub.certain.to > d.sent.to }))
}

// overtook reports whether a newer message arrived before any delivery of an older one.
func (g *orderedGroup) overtook(newer, older *delivery) bool {
	m, n := older.message, newer.message
	if n.beforeImport ||
		(!m.precedes(n) && (!m.accepted || m.from.site != g.site || n.from.site != g.site || m.published.to >= n.published.from)) {
		return false
	}
	return !slices.ContainsFunc(g.got[m], func(d *delivery) bool {
		if all := d.session.deliveries; d.session == newer.session && d.sent.to == newer.sent.to {
			return slices.Index(all, d) < slices.Index(all, newer)
		}
		return d.sent.from <= newer.sent.to
	})
}

// withheld returns when the recipient of d was certainly a connected member that had not
// acknowledged it.
func (g *orderedGroup) withheld(d *delivery) span {
	for _, c := range d.session.connections {
		for _, stall := range d.session.device.absences {
			if c.opened.to < stall.from && stall.surrounds(d.sent) && d.sent.to < c.ended.from {
				return span{d.sent.to, min(stall.to, c.ended.from, d.routes[0].certain.to)}
			}
		}
	}
	return span{}
}
