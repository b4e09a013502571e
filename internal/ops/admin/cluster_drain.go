package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers"
)

const (
	// DefaultDrainTime is the period over which a drain spreads its disconnects by default.
	DefaultDrainTime = 30 * time.Second
	// MaxDrainTime is the longest such period.
	MaxDrainTime = 24 * time.Hour

	// The names of the actions in the audit records.
	actionDrain       = "drain node"
	actionCancelDrain = "cancel drain"

	noOtherNode = "no other node is ready"
)

// DrainResult describes a node after a request to start or cancel its drain.
type DrainResult struct {
	NodeRef
	Devices  int    `json:"devices" doc:"The devices that are connected to the node now."`
	Drain    *Drain `json:"drain,omitempty" doc:"The drain that has started. Absent after a cancellation, or if the node has no surplus."`
	Canceled bool   `json:"canceled,omitempty" doc:"An earlier drain has ended, and no new one has started."`
}

type drainRequest struct {
	Keep int           `json:"keep"`
	Over time.Duration `json:"over"`
}

func (r drainRequest) describe(node string) string {
	return fmt.Sprintf("%s to %s over %v", node, plural(r.Keep, "device"), r.Over)
}

var opDrain = remote[drainRequest, DrainResult]{
	name: "drain", right: operator.Manage,
	run: func(a *Admin, ctx context.Context, r drainRequest) (_ DrainResult, err error) {
		c := &a.cluster
		result := DrainResult{NodeRef: c.self().NodeRef, Devices: a.opts.Sessions.CountDevices()}
		if r.Keep > 0 && result.Devices <= r.Keep {
			result.Canceled = c.endDrain()
		} else {
			result.Drain = c.startDrain(max(r.Keep, 0), r.Over)
		}
		if c.stopping.Load() {
			err = errStopping()
		}
		a.audit(ctx, actionDrain, about(r.describe(a.opts.Node)), err)
		return result, err
	},
}

var opCancelDrain = remote[struct{}, DrainResult]{
	name: "drain.cancel", right: operator.Manage,
	run: func(a *Admin, ctx context.Context, _ struct{}) (DrainResult, error) {
		c := &a.cluster
		a.audit(ctx, actionCancelDrain, about(a.opts.Node), nil)
		return DrainResult{NodeRef: c.self().NodeRef, Devices: a.opts.Sessions.CountDevices(), Canceled: c.endDrain()}, nil
	},
}

// standing is what a drain has to know about each node.
type standing struct {
	Devices  int    `json:"devices"`
	Working  bool   `json:"working"` // it has no critical problem
	Stopping bool   `json:"stopping,omitempty"`
	Drain    *Drain `json:"drain,omitempty"`
}

func (s standing) isReady() bool { return s.Working && !s.Stopping && s.Drain == nil }

// isLeaving reports whether the node is passing all its devices to the others.
func (s standing) isLeaving() bool { return s.Stopping || (s.Drain != nil && s.Drain.Keep == 0) }

// standing returns what the node has announced, or nothing if that is out of date.
func (n *Node) standing() standing {
	if n.Stale || n.Load == nil {
		return standing{}
	}
	return standing{
		Devices: int(n.Load.Devices()), Working: n.Health == HealthOK || n.Health == HealthWarning,
		Stopping: n.State == NodeStopping, Drain: n.Drain,
	}
}

// announcedStandings returns the standings of the other nodes by their IDs, without asking them.
func (c *Cluster) announcedStandings() map[string]standing {
	all := map[string]standing{}
	for _, n := range c.announcedNodes(time.Now()) {
		all[n.ID] = n.standing()
	}
	return all
}

// standingOf returns a node's answer to opStanding, or else its announcement. A node that does not
// answer at all may have just died, but one that is too old for the request is known to be alive.
func standingOf(a answer[standing], announced map[string]standing) (_ standing, answered bool) {
	if a.err == nil {
		return a.value, true
	}
	return announced[a.node.ID], explainTooOld(a.err) != nil
}

var opStanding = remote[struct{}, standing]{
	name: "drain.standing", right: operator.View,
	run: func(a *Admin, _ context.Context, _ struct{}) (standing, error) {
		return standing{
			Devices: a.opts.Sessions.CountDevices(), Working: a.opts.Ready() == nil,
			Stopping: a.cluster.stopping.Load(), Drain: a.cluster.drainer.get(),
		}, nil
	},
}

// Drain starts to move a node's devices to the other nodes, over the given period. keep of them
// stay, or the cluster's mean if keep is nil.
func (c *Cluster) Drain(ctx context.Context, selector string, keep *int, over time.Duration) (DrainResult, error) {
	target, r, err := c.planDrain(ctx, selector, keep, over)
	if err != nil {
		c.local.audit(ctx, actionDrain, about(selector), err)
		return DrainResult{}, err
	}

	result, err := opDrain.askOne(ctx, c, target, r)
	if !target.self {
		c.local.audit(ctx, actionDrain, about(r.describe(selector)), err)
	}
	return result, err
}

// CancelDrain ends the drain of a node. It is not an error if there is none.
func (c *Cluster) CancelDrain(ctx context.Context, selector string) (result DrainResult, _ error) {
	target, err := c.chooseForDrain(c.members(), selector)
	if err == nil {
		result, err = opCancelDrain.askOne(ctx, c, target, struct{}{})
		err = cmp.Or(explainTooOld(err), err)
	}
	if !target.self {
		c.local.audit(ctx, actionCancelDrain, about(selector), err)
	}
	return result, err
}

func (c *Cluster) chooseForDrain(all []member, selector string) (member, error) {
	const hint = "give the name or ID of one node; rocketmqtt nodes lists them"
	if c.IsStandalone() {
		return member{}, &Error{
			Kind: Conflict, Title: "a standalone broker cannot be drained", Detail: "its devices have no other node",
			Hint: "see docs/rocketmq/cluster.md for running several nodes",
		}
	}
	if selector == "" {
		return member{}, &Error{Kind: Invalid, Title: "no node is selected", Hint: hint}
	}

	chosen, err := choose(all, selector)
	if err != nil {
		return member{}, err
	}
	if len(chosen) > 1 {
		detail := fmt.Sprintf("%.100q selects %d nodes", selector, len(chosen))
		return member{}, &Error{Kind: Invalid, Title: "a drain concerns one node", Detail: detail, Hint: hint}
	}
	return chosen[0], nil
}

func (c *Cluster) planDrain(ctx context.Context, selector string, keep *int, over time.Duration) (target member, r drainRequest, _ error) {
	if (keep != nil && *keep < 0) || over <= 0 || over > MaxDrainTime {
		return target, r, &Error{Kind: Invalid, Title: "invalid drain", Hint: "keep 0 or more devices, and take between 1 s and a day"}
	}
	all := c.members()
	target, err := c.chooseForDrain(all, selector)
	if err != nil {
		return target, r, err
	}

	r.Over = over
	r.Keep, err = c.findMean(ctx, all, target)
	if keep != nil {
		r.Keep = *keep
	}
	return target, r, err
}

// findMean returns how many devices each node has once they are even, or why target cannot be
// drained. It asks the nodes, because their announcements miss the devices that have just moved.
func (c *Cluster) findMean(ctx context.Context, all []member, target member) (int, error) {
	announced := c.announcedStandings()
	devices, nodes, hasOther := 0, 1, false
	detail := "the devices of " + target.Label() + " would have nowhere to go"
	for _, a := range opStanding.ask(ctx, c, all, struct{}{}) {
		s, answered := standingOf(a, announced)
		switch isTarget := a.node.id == target.id; {
		case isTarget && a.err != nil:
			return 0, cmp.Or(explainTooOld(a.err), a.err)
		case isTarget, s.isLeaving():
			devices += s.Devices
		case s.Working:
			devices += s.Devices
			nodes++
			hasOther = hasOther || (s.isReady() && answered)
		}
		if !answered {
			detail = a.node.Label() + " did not answer, so the devices of " + target.Label() + " may have nowhere to go"
		}
	}

	if !hasOther {
		return 0, &Error{
			Kind: Conflict, Title: noOtherNode, Detail: detail,
			Hint: "start another node, or let another drain end; rocketmqtt nodes shows their states",
		}
	}
	// Only an explicit 0 may keep a node out.
	return max((devices+nodes-1)/nodes, 1), nil
}

// explainTooOld returns nil unless err comes from a node whose version has no drains.
func explainTooOld(err error) error {
	none, ok := errors.AsType[*noAnswerError](err)
	if !ok || (none.cause != peers.UnknownOperation && none.cause != tooOldToAnswer) {
		return nil
	}
	return &Error{
		Kind: Conflict, Title: "the node is too old to be drained", Detail: none.node.Label(),
		Hint: "upgrade it; stopping it also moves its devices, over drainTime",
	}
}
