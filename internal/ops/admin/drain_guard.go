package admin

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

const (
	// A drain checks the other nodes every minCheckInterval. Every node reads every answer, so in a
	// large cluster it takes checkTimePerNode for each node instead, up to peers.Interval.
	minCheckInterval = time.Second
	checkTimePerNode = 100 * time.Millisecond
	// checkLeeway is how long batches continue while the next check is waiting for its answers.
	checkLeeway = 500 * time.Millisecond

	// maxRefusalAge keeps a refusal from counting if an outage or a pause has delayed the news.
	maxRefusalAge = 10 * time.Second
	// maxCheckedRefusals limits the events that a node sends for one check.
	maxCheckedRefusals = 100
)

// drainGuard checks that the other nodes can take the devices of a drain. It asks them, because an
// announcement may be the last one of a node that has since died, and a missing one may just be
// unread. See docs/design/nodes.md.
type drainGuard struct {
	cluster      *Cluster
	surplus      atomic.Pointer[session.Surplus] // nil until the devices have been chosen
	allowedUntil atomic.Pointer[time.Time]       // nil while no batch may start

	// Only run uses these fields.
	marks    map[uint64]refusalMark // by store.RunOf
	failedAt time.Time              // when this node's store last accepted no messages
}

// refusalMark is the newest event of a node at the time of its last answer.
type refusalMark struct {
	id int64
	at time.Time
}

// allowsBatch reports whether another node has just confirmed that it is ready.
func (g *drainGuard) allowsBatch() bool {
	until := g.allowedUntil.Load()
	return until != nil && time.Now().Before(*until)
}

// run checks the other nodes until the drain ends, and ends it if its devices have nowhere to go.
// If the last two nodes are drained at the same moment, that happens before either moves a device.
func (g *drainGuard) run(ctx context.Context) {
	asking := operator.WithCaller(ctx, operator.Caller{Role: operator.Viewer})
	for {
		found := g.check(asking)
		interval := min(max(time.Duration(len(found.others))*checkTimePerNode, minCheckInterval), peers.Interval)

		switch verdict, refuser := found.judge(); verdict {
		case drainContinues:
			g.allowedUntil.Store(new(found.at.Add(interval + checkLeeway)))
		case drainPauses:
			g.allowedUntil.Store(nil)
		case drainEnds:
			g.end(ctx, refuser)
		}
		if !syncutil.Sleep(ctx, interval) {
			return
		}
	}
}

// check asks for the refusals first. A node that has become full in the meantime is then known to
// be unready, so that its refusals do not count.
func (g *drainGuard) check(ctx context.Context) drainEvidence {
	c, began := g.cluster, time.Now()
	reached, refusals := g.askForRefusals(ctx, c.members()[1:])
	answers := map[string]answer[standing]{}
	for _, a := range opStanding.ask(ctx, c, reached, struct{}{}) {
		answers[a.node.ID] = a
	}

	now := time.Now()
	found := drainEvidence{at: now}
	announced := c.announcedStandings()
	for _, m := range c.members()[1:] {
		other := drainPeer{node: m.NodeRef, standing: announced[m.ID], refusal: refusals[m.ID]}
		if a, asked := answers[m.ID]; asked {
			other.standing, other.answered = standingOf(a, announced)
		}
		found.others = append(found.others, other)
	}

	// A restarted broker works before the name servers list it, but no node is ready until then.
	if c.local.opts.Accepting() != nil {
		g.failedAt = now
	}
	deafAt := c.lastDeaf()
	found.interrupted, found.workedFor = !deafAt.Before(began), min(now.Sub(deafAt), now.Sub(g.failedAt))
	return found
}

// askForRefusals returns the nodes that have answered, and by node ID, a refusal since the previous
// check that concerns the drain. The first answer of a node's run only sets its mark.
func (g *drainGuard) askForRefusals(ctx context.Context, others []member) (reached []member, refusals map[string]*Event) {
	r := eventRequest{Query: EventQuery{What: session.ReportRefused, OnlyLimits: true, Limit: maxCheckedRefusals}, Forward: true}
	for run, mark := range g.marks {
		r.Marks = append(r.Marks, eventMark{run, mark.id})
	}
	answers := opEvents.ask(ctx, g.cluster, others, r)

	now, marks := time.Now(), map[uint64]refusalMark{}
	for run, mark := range g.marks {
		if now.Sub(mark.at) < maxRefusalAge {
			marks[run] = mark
		}
	}

	refusals = map[string]*Event{}
	for _, a := range answers {
		if a.err != nil {
			continue
		}
		_, isMarked := marks[a.value.Run]
		if i := slices.IndexFunc(a.value.Events, g.concerns); isMarked && i >= 0 {
			refusals[a.node.ID] = &a.value.Events[i]
		}
		reached, marks[a.value.Run] = append(reached, a.node), refusalMark{a.value.Newest, now}
	}
	g.marks = marks
	return reached, refusals
}

// concerns reports whether the devices of the drain could be refused in the same way. The limit of
// one user or address matters only if it applies to one of them, because a single faulty device
// would otherwise end every drain.
func (g *drainGuard) concerns(e Event) bool {
	surplus := g.surplus.Load()
	switch _, scope := e.reachedLimit(); scope {
	case limitOfNode:
		return true
	case limitOfUser:
		return surplus != nil && surplus.HasUser(e.User)
	case limitOfAddress:
		addr, err := netip.ParseAddrPort(e.Address)
		return surplus != nil && err == nil && surplus.HasAddress(addr)
	}
	return false // version 0.7 does not know OnlyLimits, and sends all refusals
}

// end makes the node ready again. refuser is nil if no other node is ready.
func (g *drainGuard) end(ctx context.Context, refuser *drainPeer) {
	o := &g.cluster.local.opts
	if !g.cluster.advanceDrain(ctx, nil) {
		return
	}

	e := Event{What: "drain ended early", About: o.Node, Reason: noOtherNode, Hint: "drain it again when another node is ready"}
	if refuser == nil {
		o.Log.Warn("ended the drain because no other node is ready", "hint", e.Hint)
	} else {
		e.Reason, e.Hint = refuser.explainRefusal()
		o.Log.Warn("ended the drain because another node refuses clients", "reason", e.Reason, "hint", e.Hint)
	}
	o.History.RecordAction(e)
}

func (p *drainPeer) explainRefusal() (reason, hint string) {
	key, scope := p.refusal.reachedLimit()
	reason = fmt.Sprintf("%s refuses clients at its limit %.100s: %.100s", p.node.Label(), key, p.refusal.Reason)
	hint = fmt.Sprintf("raise %.100s on the other nodes or keep more devices here, and drain the node again", key)

	const ifFaulty = "; if a faulty device %s uses up the limit, fix or ban it instead"
	switch {
	case scope == limitOfAddress:
		hint += fmt.Sprintf(ifFaulty, "at "+truncate(p.refusal.Address))
	case p.refusal.User != "":
		hint += fmt.Sprintf(ifFaulty, fmt.Sprintf("of the user %.100q", p.refusal.User))
	}
	return reason, hint
}
