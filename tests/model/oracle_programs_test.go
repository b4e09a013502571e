package model

import "slices"

// These rules follow "Presence", "Wills when a broker stops" and "Reconnect storms" in
// docs/guides/devices.md.

// checkProgram requires that a program is back at the end of a run, and is shown as back.
func (o *oracle) checkProgram(p *program) {
	for _, v := range where(p.visits, (*visit).refused) {
		o.report("program refused without cause", "%s at %v: %v %s", v.id, v.opened.to, v.connack.Code, v.connack.Reason)
	}
	if p.hasGivenUp() {
		return
	}

	local, last := o.sites[0], p.last()
	switch {
	case !last.accepted() || last.ended < o.end:
		o.report("program not back", "%s last tried at %v", p.name, last.opened.from)
	case last.puback == nil || isFailure(last.puback.Code):
		// A full disk is no cause, because the broker has accepted the will.
		if !local.faultsExcept(local.fills).overlaps(span{last.opened.from, min(last.answered, o.end)}) {
			o.report("status refused without cause", "%s at %v", last.id, last.opened.to)
		}
	case p.status != online && !o.mayTimeOutLater(p):
		o.report("connected program not shown as online", "%s connected at %v, but its status is %q", last.id, last.opened.to, p.status)
	}
}

// mayTimeOutLater reports whether the broker may rightly have published the will of an earlier
// connection after the program's last one had begun. The wills of one client ID are ordered. Under
// new IDs, each connection withdraws one held will, so that takes a connection that had no chance.
func (o *oracle) mayTimeOutLater(p *program) bool {
	if !p.newIDs {
		return false
	}
	local, last := o.sites[0], p.last()
	for i, v := range p.visits[:len(p.visits)-1] {
		timedOut := o.settled(local, v.ended) + willGrace + timerSlack
		if last.opened.from > timedOut {
			continue
		}
		// A refused CONNECT leaves no will, unless its record was stored late.
		if v.refused() && !local.logFaults().overlaps(v.opened) {
			continue
		}
		if !o.isHeld(v) || !o.hasWithdrawn(p.visits[i+1:], v) {
			return true
		}
	}
	return false
}

// isHeld reports whether the will of v certainly waited for its program's return.
func (o *oracle) isHeld(v *visit) bool {
	return v.accepted() && (v.ended >= v.node.ready.to || o.sites[0].drains.overlaps(at(v.ended)))
}

// hasWithdrawn reports whether the first of the later connections that the broker accepted was
// still open when its node had certainly learned of the will of v.
func (o *oracle) hasWithdrawn(later []*visit, v *visit) bool {
	local := o.sites[0]
	next := later[slices.IndexFunc(later, (*visit).accepted)]
	if !local.clustered {
		return next.answered < next.ended
	}
	known := max(local.goneBy(v.node), next.node.ready.from+detectionTime, next.opened.to) + timerSlack
	return known < next.ended && !local.logFaults().overlaps(span{v.ended, known})
}
