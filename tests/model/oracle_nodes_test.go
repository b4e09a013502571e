package model

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// These rules follow docs/rocketmq/nodes.md.

const (
	// detectionTime is how long the other nodes may take to declare a silent node dead.
	detectionTime = nodeTimeout + 2*timerSlack
	// deadListingTime is how long they then list it.
	deadListingTime = time.Hour
	// searchPause is how long a node keeps naming the nodes that missed a search for a client.
	searchPause = 5 * time.Second
)

func (o *oracle) checkNodes(s *site) {
	for _, r := range s.rosters {
		o.checkRoster(s, r)
	}
	for _, seen := range s.sightings {
		o.checkCoverage(s, seen)
		o.checkSighting(s, seen)
	}
}

// logFaults returns when a node may have been unable to use the session log. Unlike faults, these
// do not include the restarts of nodes, or anything else that leaves RocketMQ in working order.
func (s *site) logFaults() spans {
	return slices.Concat(s.unreachable, s.brokerFaults).extend(s.grace())
}

// mayMissFrames reports whether the running nodes may have been unable to hear each other.
func (s *site) mayMissFrames(during span) bool {
	return s.logFaults().overlaps(during) || s.channelFaults.overlaps(during)
}

// mayBeFenced reports whether n may have been declared dead because it could not write heartbeats.
// Its clients then count as offline, although it may not have disconnected them yet. If the other
// nodes could not write either, that can happen only when the fault ends.
func (s *site) mayBeFenced(n *incarnation, during span) bool {
	const silence = nodeTimeout - timerSlack
	return slices.ContainsFunc(n.impairments, func(cut span) bool {
		return span{cut.from + silence, cut.to + s.grace()}.overlaps(during)
	}) || slices.ContainsFunc(slices.Concat(s.unreachable, s.brokerFaults), func(fault span) bool {
		return fault.to-fault.from >= silence && span{fault.to, fault.to + s.grace()}.overlaps(during)
	})
}

// goneBy returns when all nodes must know that n has ended.
func (s *site) goneBy(n *incarnation) instant {
	if s.mayHaveDied(n) {
		return s.logFaults().afterGap(n.alive.to, detectionTime)
	}
	return n.alive.to + s.lag()
}

// mayHaveDied reports whether n was killed, or may have been unable to record its shutdown.
func (s *site) mayHaveDied(n *incarnation) bool {
	return n.killed || s.logFaults().overlaps(span{n.ready.to, n.alive.to})
}

// firstObserver returns from when another node ran long enough to declare the killed node n dead.
func (s *site) firstObserver(n *incarnation) instant {
	var starts []instant
	for _, other := range s.incarnations {
		if from := max(other.ready.from, n.alive.to); from+detectionTime <= other.ready.to {
			starts = append(starts, from)
		}
	}
	if len(starts) == 0 {
		return n.alive.to
	}
	return slices.Min(starts)
}

// mayLackAnswers reports whether a node had a cause to wait in vain for another one.
func (s *site) mayLackAnswers(during span) bool {
	return s.mayMissFrames(during) || slices.ContainsFunc(s.incarnations, func(n *incarnation) bool {
		if n.killed {
			return span{n.ready.to, max(s.goneBy(n), s.firstObserver(n)+detectionTime) + searchPause}.overlaps(during)
		}
		return span{n.ready.to, s.goneBy(n)}.overlaps(during)
	})
}

func (o *oracle) checkRoster(s *site, r roster) {
	states := map[*incarnation]string{}
	for _, e := range r.entries {
		i := slices.IndexFunc(s.incarnations, e.ID.is)
		if i < 0 || states[s.incarnations[i]] != "" {
			o.report("unknown or repeated node", "%v lists %v at %v", r.via, r.entries, r.from)
			continue
		}

		n := s.incarnations[i]
		states[n] = e.State
		if e.NodeName != n.name && (e.NodeName != "" || e.State == "running") {
			o.report("wrong name of a node", "%v lists %v as %v at %v", r.via, n, e, r.from)
		}
	}

	for _, n := range s.incarnations {
		if kind := s.judgeState(r, n, states[n]); kind != "" {
			o.report(kind, "%v has the state %q for %v at %v", r.via, states[n], n, r.from)
		}
	}
}

// judgeState returns the kind of finding if a roster is wrong about n. The state of a node that is
// not listed is empty.
func (s *site) judgeState(r roster, n *incarnation, state string) (kind string) {
	met := max(n.ready.from, r.via.ready.from) + s.lag()
	gone := s.goneBy(n)
	if s.mayHaveDied(n) { // a new node cannot tell how long n has been silent
		gone = max(gone, r.via.ready.from+detectionTime)
	}
	seenAlive := s.logFaults().afterGap(met, timerSlack)

	switch isLive := r.to <= n.ready.to; {
	case !isLive && state == "dead" && !s.mayHaveDied(n):
		return "stopped node listed as dead"
	case isLive && (state == "dead" || (state == "" && seenAlive < r.from)) && !s.mayBeFenced(n, r.span):
		return "live node not listed as alive"
	case s.logFaults().overlaps(r.span):
	case isLive && state != "running" && met < r.from && !s.mayMissFrames(r.span):
		return "live node not listed as running"
	case r.from < gone || state == "dead":
	case state != "":
		return "ended node still listed"
	case n.killed && seenAlive < n.ready.to && r.to < n.alive.to+deadListingTime && !n.diedWhileRejoining():
		return "killed node not listed as dead"
	}
	return ""
}

// diedWhileRejoining reports whether n was killed between the end of an impairment and its first
// heartbeat under its new ID. Such a node gets no fence; see docs/design/nodes.md.
func (n *incarnation) diedWhileRejoining() bool {
	return slices.ContainsFunc(n.impairments, func(s span) bool { return span{s.to, s.to + timerSlack}.overlaps(at(n.ready.to)) })
}

// checkCoverage requires a cause for a partial answer, and that it names the missing nodes.
func (o *oracle) checkCoverage(s *site, seen sighting) {
	c := seen.coverage
	if (c.isPartial() || seen.failure != nil) && !s.mayLackAnswers(seen.span) {
		o.report("partial answer without cause", "%v", seen)
	}
	if c.isPartial() && len(c.Missing) == 0 {
		o.report("missing node not named", "%v", seen)
	}
	if c == nil || !c.Complete {
		return
	}

	for _, n := range s.incarnations {
		isCovered := slices.ContainsFunc(c.Nodes, func(ref nodeRef) bool { return ref.NodeID.is(n) })
		if !isCovered && n.ready.surrounds(seen.span) && !s.mayBeFenced(n, seen.span) {
			o.report("complete answer omits a node", "%v is missing: %v", n, seen)
		}
	}
}

// checkSighting requires that an answer is right unless it says that it is partial.
func (o *oracle) checkSighting(s *site, seen sighting) {
	if seen.failure != nil || seen.coverage.isPartial() {
		return
	}

	during := seen.span
	if seen.path == "/clients" {
		during.from -= s.listLag(during)
	}
	if c := seen.device.connectionThroughout(during); c != nil && !seen.node.is(c.node) && !s.mayBeFenced(c.node, seen.span) {
		o.report("complete answer misses a client", "it is on %v, but %v", c.node, seen)
	}
	mayBeThere := slices.ContainsFunc(seen.device.connections, func(c *connection) bool {
		return seen.node.is(c.node) && seen.overlaps(span{c.opened.from, o.settled(s, c.ended.to)})
	})
	if seen.node != "" && !mayBeThere && !strings.HasPrefix(seen.path, explainPath) {
		o.report("absent client shown as connected", "%v", seen)
	}
}

// listLag returns how old the session log's list of clients may be. A fault of the log is noticed
// only when heartbeats are missing.
func (s *site) listLag(during span) time.Duration {
	if s.logFaults().overlaps(during) {
		return detectionTime
	}
	return s.lag()
}

// connectionThroughout returns the connection that the device certainly had, or nil.
func (d *device) connectionThroughout(during span) *connection {
	for _, c := range d.connections {
		if c.session != nil && (span{c.opened.to, c.ended.from}).surrounds(during) {
			return c
		}
	}
	return nil
}

// checkActions requires that the operator is told the truth about a disconnect or a deletion, also
// during faults. checkSessionPresent checks what has become of the session.
func (o *oracle) checkActions(d *device) {
	for _, a := range d.actions {
		survivor := d.connectionThroughout(span{a.from, a.to + d.site.lag()})
		switch {
		case survivor == nil || d.site.mayBeFenced(survivor.node, a.span):
		case a.err == nil:
			o.report("confirmed action not done", "%s is still connected after %s at %v", d.name, a.request, a.from)
		case errors.Is(a.err, errNoTarget):
			o.report("connected client not found", "%s for %s at %v: %v", a.request, d.name, a.from, a.err)
		}
	}

	for _, c := range d.connections {
		isCause := func(kick span) bool {
			return c.opened.from <= kick.to && c.ended.overlaps(span{kick.from, kick.to + d.site.lag()})
		}
		isBarred := d.bans.overlaps(c.ended.widen(d.site.lag())) || o.mayBeRevoked(c)
		if c.reason == mqtt.AdministrativeAction && !isBarred && !slices.ContainsFunc(d.kicks, isCause) {
			o.report("action was refused, late or repeated", "the operator disconnected %s at %v", d.name, c.ended.to)
		}
	}
}
