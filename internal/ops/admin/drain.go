package admin

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

const (
	// balancerTime is how long a node is unready before it disconnects the first device. HAProxy's
	// default check and the Helm chart's probe take 6 s to notice.
	balancerTime = 10 * time.Second
	// returnTime is how long it stays unready after the last one, which would otherwise come back.
	returnTime = 5 * time.Second
	// minShownWait keeps the short waits of a healthy drain out of Drain.WaitingFor, because each
	// change is announced. One node that does not answer delays a batch by less than this.
	minShownWait = peers.ReadTimeout
)

// DrainingText begins the response of /readyz on a node that is unready only because of a drain.
const DrainingText = "an operator is draining this node"

// Drain describes the drain of a node.
type Drain struct {
	Keep  int    `json:"keep" doc:"The number of devices that stay. With 0, the node stays unready until the drain is canceled."`
	Phase string `json:"phase" enum:"waiting,moving,drained" doc:"waiting: the load balancer has time to notice. moving: devices are being disconnected. drained: that is done, and keep is 0."`

	WaitingFor string `json:"waitingFor,omitempty" enum:"store,nodes" doc:"Present while the phase is moving, but no device can be disconnected. store: the sessions of the previous batch have not been stored yet. nodes: no other node has confirmed that it is ready."`
}

// The values of Drain.Phase.
const (
	drainWaiting = "waiting"
	drainMoving  = "moving"
	drainDone    = "drained"
)

// The values of Drain.WaitingFor.
const (
	waitingForStore = "store"
	waitingForNodes = "nodes"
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
	switch {
	case d.Phase == drainWaiting:
		return "it is waiting for the load balancer, and will then disconnect " + devices
	case d.Phase == drainDone:
		return "it has been drained, and stays unready until the drain is canceled or the node restarts"
	case d.WaitingFor == waitingForStore:
		return "it is waiting for RocketMQ to store the sessions of the devices that it has disconnected"
	case d.WaitingFor == waitingForNodes:
		return "it is waiting for another node to confirm through RocketMQ that it is ready"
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
	guard := &drainGuard{cluster: c}
	d.running.Go(func() { c.moveDevices(ctx, guard, keep, over) })
	d.running.Go(func() { guard.run(ctx) })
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
	isNews := next == nil || *next != *d.current
	d.current = next
	if next == nil {
		d.cancel()
	}
	d.mu.Unlock()

	if isNews {
		c.announce()
	}
	return true
}

// endDrain ends any drain of this node, and reports whether there was one.
func (c *Cluster) endDrain() bool { return c.advanceDrain(context.Background(), nil) }

func (c *Cluster) moveDevices(ctx context.Context, guard *drainGuard, keep int, over time.Duration) {
	o := &c.local.opts
	if !syncutil.Sleep(ctx, balancerTime) || !c.advanceDrain(ctx, &Drain{Keep: keep, Phase: drainMoving}) {
		return
	}
	surplus := o.Sessions.ChooseSurplus(keep, over)
	guard.surplus.Store(surplus)
	c.disconnectSurplus(ctx, guard, surplus, keep)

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

// disconnectSurplus returns when the last batch has been stored, or the drain has ended. A device
// cannot resume its session anywhere while RocketMQ is down, so a batch waits for the previous one.
// An outage then publishes the wills of only one batch, however long it lasts.
func (c *Cluster) disconnectSurplus(ctx context.Context, guard *drainGuard, surplus *session.Surplus, keep int) {
	movedAt := time.Now()
	for ctx.Err() == nil {
		began, state := time.Now(), Drain{Keep: keep, Phase: drainMoving}
		switch {
		case !surplus.IsStored():
			state.WaitingFor = waitingForStore
		case surplus.IsEmpty():
			c.advanceDrain(ctx, &state)
			return
		case !guard.allowsBatch():
			state.WaitingFor = waitingForNodes
		default:
			movedAt = began
			surplus.DisconnectBatch()
		}

		if state.WaitingFor == "" || time.Since(movedAt) > minShownWait {
			c.advanceDrain(ctx, &state)
		}
		syncutil.Sleep(ctx, session.DrainStep-time.Since(began))
	}
}
