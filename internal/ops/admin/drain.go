package admin

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

const (
	// balancerTime is how long a node is unready before it disconnects the first device. HAProxy's
	// default check and the Helm chart's probe take 6 s to notice.
	balancerTime = 10 * time.Second
	// returnTime is how long it stays unready after the last one, which would otherwise come back.
	returnTime = 5 * time.Second
)

// DrainingText begins the response of /readyz on a node that is unready only because of a drain.
const DrainingText = "an operator is draining this node"

// Drain describes the drain of a node.
type Drain struct {
	Keep  int    `json:"keep" doc:"The number of devices that stay. With 0, the node stays unready until the drain is canceled."`
	Phase string `json:"phase" enum:"waiting,moving,drained" doc:"waiting: the load balancer has time to notice. moving: devices are being disconnected. drained: that is done, and keep is 0."`
}

// The values of Drain.Phase.
const (
	drainWaiting = "waiting"
	drainMoving  = "moving"
	drainDone    = "drained"
)

// Text says what the node is doing. It returns "" for a nil Drain.
func (d *Drain) Text() string {
	if d == nil {
		return ""
	}

	devices := "all devices"
	if d.Keep > 0 {
		devices = "all but " + plural(d.Keep, "device")
	}
	switch d.Phase {
	case drainWaiting:
		return "it is waiting for the load balancer, and will then disconnect " + devices
	case drainDone:
		return "it has been drained, and stays unready until the drain is canceled or the node restarts"
	}
	return "it is disconnecting " + devices
}

// drainer is the part of a Cluster that drains this node. The node keeps accepting clients
// meanwhile, so a drain cannot lock out a device that has no other way in.
type drainer struct {
	mu      sync.Mutex // a leaf lock
	current *Drain     // nil without a drain; replaced instead of modified
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func (d *drainer) get() *Drain {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.current
}

// CheckInService returns an error if this node should get no new clients although nothing is wrong
// with it. That is separate from Options.Ready, whose errors are critical problems.
func (c *Cluster) CheckInService() error {
	// A shutdown sets stopping and then ends the drain, so this order leaves no gap between them.
	drain := c.drainer.get()
	switch {
	case c.stopping.Load():
		return errStopping()
	case drain != nil:
		return fmt.Errorf("%s: %s", DrainingText, drain.Text())
	}
	return nil
}

func errStopping() error {
	return &Error{Kind: Conflict, Title: "the server is stopping", Hint: "its shutdown already disconnects all devices"}
}

// startDrain drains this node, in place of any earlier drain. It returns nil during a shutdown.
func (c *Cluster) startDrain(keep int, over time.Duration) *Drain {
	defer c.announce()
	d := &c.drainer
	d.mu.Lock()
	defer d.mu.Unlock()
	if c.stopping.Load() {
		return nil
	}
	if d.current != nil {
		d.cancel()
	}

	ctx, cancel := context.WithCancel(context.Background())
	d.current, d.cancel = &Drain{Keep: keep, Phase: drainWaiting}, cancel
	d.running.Go(func() { c.moveDevices(ctx, keep, over) })
	d.running.Go(func() { c.guardDrain(ctx) })
	return d.current
}

// advanceDrain sets the state of the drain to which ctx belongs, or ends it if next is nil. It
// returns false if that drain has already ended.
func (c *Cluster) advanceDrain(ctx context.Context, next *Drain) bool {
	d := &c.drainer
	d.mu.Lock()
	if d.current == nil || ctx.Err() != nil {
		d.mu.Unlock()
		return false
	}
	d.current = next
	if next == nil {
		d.cancel()
	}
	d.mu.Unlock()

	c.announce()
	return true
}

// endDrain ends any drain of this node, and reports whether there was one.
func (c *Cluster) endDrain() bool { return c.advanceDrain(context.Background(), nil) }

func (c *Cluster) moveDevices(ctx context.Context, keep int, over time.Duration) {
	o := &c.local.opts
	if !syncutil.Sleep(ctx, balancerTime) || !c.advanceDrain(ctx, &Drain{Keep: keep, Phase: drainMoving}) {
		return
	}
	o.Sessions.DisconnectSurplus(ctx, keep, over)

	var next *Drain
	if keep == 0 {
		next = &Drain{Phase: drainDone}
	}
	if !syncutil.Sleep(ctx, returnTime) || !c.advanceDrain(ctx, next) {
		return
	}

	devices := o.Sessions.CountDevices()
	e := Event{What: "drain finished", About: o.Node, Reason: "the node has " + plural(devices, "device")}
	if devices > keep {
		e.Hint = "check that devices connect through a load balancer that notices a failing /readyz within " + seconds(balancerTime)
		o.Log.Warn("devices connected to this node while it was being drained", "devices", devices, "keep", keep, "hint", e.Hint)
	} else {
		o.Log.Info("drain finished", "devices", devices)
	}
	o.History.RecordAction(e)
}

// guardDrain ends the drain once no other node is known to be ready. If the last two nodes are
// drained at the same moment, that happens long before either disconnects a device.
func (c *Cluster) guardDrain(ctx context.Context) {
	o := &c.local.opts
	for syncutil.Sleep(ctx, rosterInterval) {
		hasOther := slices.ContainsFunc(c.announcedNodes(time.Now()), func(n Node) bool { return n.standing().isReady() })
		if !hasOther && c.advanceDrain(ctx, nil) {
			e := Event{What: "drain ended early", About: o.Node, Reason: noOtherNode, Hint: "drain it again when another node is ready"}
			o.Log.Warn("ended the drain because no other node is ready", "hint", e.Hint)
			o.History.RecordAction(e)
		}
	}
}
