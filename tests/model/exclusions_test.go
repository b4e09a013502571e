package model

import (
	"slices"
	"strings"
)

// With an ACL file, the step "deny CLIENT [groups] [replay]" also takes away the client's grant for
// $share/ or $replay/. These rules follow docs/reference/acl-file.md.

// An exclusion is a grant that a device can lack.
type exclusion struct {
	device *device
	from   string // "groups" or "replay"
}

// exclusions holds the times at which the grants were missing from the file.
type exclusions map[exclusion]spans

func (all exclusions) isInForce(e exclusion) bool { return all[e].overlaps(at(never)) }

func (all exclusions) surround(e exclusion, during span) bool {
	return slices.ContainsFunc(all[e], func(s span) bool { return s.surrounds(during) })
}

// set begins or ends the exclusions of a device, as a deny step says.
func (all exclusions) set(d *device, s step, now instant) {
	for _, from := range []string{"groups", "replay"} {
		e := exclusion{d, from}
		if !s.has(from) {
			all[e].end(now)
		} else if !all.isInForce(e) {
			all[e] = append(all[e], since(now))
		}
	}
}

// grantsOf returns the lines of the ACL file for a device's groups and replays.
func (all exclusions) grantsOf(d *device) string {
	var lines strings.Builder
	if !all.isInForce(exclusion{d, "groups"}) {
		lines.WriteString("topic read $share/#\n")
	}
	if !all.isInForce(exclusion{d, "replay"}) {
		lines.WriteString("topic read $replay/#\n")
	}
	return lines.String()
}

func (g *generator) addExclusions() {
	for i, s := range g.script {
		if s.verb() == "deny" && g.chance(60) {
			g.script[i] = slices.Insert(s, 2, g.pick("groups", "groups", "replay"))
		}
	}
}

// endExclusions admits all devices again, which must then get the backlogs of their groups.
func (a *access) endExclusions() {
	if len(a.excluded) == 0 {
		return
	}
	for _, times := range a.excluded {
		times.end(a.w.now())
	}
	a.reloadACL()
}

// exclusionOf returns the grant that a subscription needs. It is zero if it needs none.
func exclusionOf(sub *subscription) exclusion {
	switch {
	case sub.shared():
		return exclusion{sub.session.device, "groups"}
	case sub.replay > 0:
		return exclusion{sub.session.device, "replay"}
	}
	return exclusion{}
}

// mustBeGranted reports whether the device had every permission for a SUBSCRIBE.
func (o *oracle) mustBeGranted(sub *subscription) bool {
	return o.maySubscribe(sub, sub.requested).always && !o.excluded[exclusionOf(sub)].overlaps(sub.requested)
}

// mayBeKeptOut reports whether a member may have been unable to join its group during a span.
func (o *oracle) mayBeKeptOut(sub *subscription, during span) bool {
	return sub.shared() && o.excluded[exclusionOf(sub)].overlaps(during)
}

// checkExclusions requires that a device without a grant neither subscribes nor takes a message
// from a group. A delivery that has started may be completed.
func (o *oracle) checkExclusions(s *session) {
	for _, sub := range s.subscriptions {
		if sub.certain.from != never && o.excluded.surround(exclusionOf(sub), sub.requested) {
			o.report("subscribed without a grant", "%s to %s at %v", s.device.name, sub.name, sub.requested.to)
		}
	}
	for _, d := range s.deliveries {
		isOnlyShared := len(d.routes) > 0 && !slices.ContainsFunc(d.routes, func(sub *subscription) bool { return !sub.shared() })
		isNew := !d.dup && d.qos < 2 // a QoS 2 message is bound to its member before it is sent
		if isOnlyShared && isNew && o.excluded.surround(exclusion{s.device, "groups"}, d.sent) {
			o.report("delivered to a member without a grant", "%s received %v at %v", s.device.name, d.message, d.sent.to)
		}
	}
}

// deletionsOf returns the requests to delete the stored user of a device.
func (o *oracle) deletionsOf(d *device) []*userChange {
	return where(o.userChanges, func(c *userChange) bool { return d.stored && c.user == d.name && c.deletes })
}

// mayPredateHolder reports whether the user of sub may have been created again after m was
// published.
func (o *oracle) mayPredateHolder(sub *subscription, m *message) bool {
	between := span{m.published.from - timerSlack, sub.certain.from}
	return slices.ContainsFunc(o.deletionsOf(sub.session.device), func(deletion *userChange) bool {
		return slices.ContainsFunc(o.userChanges, func(c *userChange) bool {
			mayCreate := c.result == userCreated || c.result == resultUnknown
			return c.user == deletion.user && mayCreate && c.to >= deletion.from && c.overlaps(between)
		})
	})
}

// checkFormerHolders requires that no replay has a message from before its user was deleted.
func (o *oracle) checkFormerHolders(s *session) {
	site := s.device.site
	for _, deletion := range o.deletionsOf(s.device) {
		if deletion.result != userDeleted || deletion.undone != never || site.migrations.overlaps(since(deletion.from)) {
			continue
		}
		// A subscription from before the deletion keeps its backlog, and so does its renewal.
		isOlder := func(sub *subscription) bool {
			return sub.replay == 0 || sub.renews || sub.requested.from <= o.readBy(deletion.to)
		}
		for _, d := range s.deliveries {
			isFormer := d.message.publishedAt(site).to < deletion.from &&
				!site.rewindsOf("session "+s.device.name).mayRepeat(d.message, site)
			if isFormer && !d.retained && len(d.routes) > 0 && !slices.ContainsFunc(d.routes, isOlder) && !d.isInherited() {
				o.report("former holder's message replayed", "%s received %v at %v", s.device.name, d.message, d.sent.to)
			}
		}
	}
}

// isInherited reports whether d may belong to the backlog of an ended subscription.
func (d *delivery) isInherited() bool {
	return slices.ContainsFunc(d.routes, func(sub *subscription) bool { return len(sub.inherits) > 0 })
}
