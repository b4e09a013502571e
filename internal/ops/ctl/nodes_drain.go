package ctl

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
)

type nodesDrain struct {
	Node   string   `arg:"" help:"Name or ID of the node."`
	Keep   *int     `placeholder:"N" xor:"keep" help:"Number of devices that stay. Default: the cluster's mean."`
	Over   Duration `placeholder:"TIME" xor:"over" help:"Period over which the others are disconnected, up to 1d. Default: 30s."`
	Cancel bool     `xor:"keep,over" help:"End the node's drain."`
}

// Help returns the text that is printed after the usage line.
func (*nodesDrain) Help() string {
	return "The node fails /readyz, waits 10 seconds for the load balancer, disconnects its surplus, and becomes ready again. " +
		"With --keep 0, it stays unready until --cancel or a restart. Wills wait for willGrace. " +
		"The drain pauses while RocketMQ is unavailable, and ends if the other nodes are full. " +
		"The command returns at once, and rocketmqtt nodes shows the progress."
}

// Execute implements Command.
func (c *nodesDrain) Execute(ctx context.Context, e *Env) error {
	var result object[admin.DrainResult]
	var err error
	switch {
	case c.Keep != nil && *c.Keep < 0:
		return UsageError("--keep must be 0 or more")
	case time.Duration(c.Over) > admin.MaxDrainTime:
		return UsageError("--over must be at most 1d")
	case c.Cancel:
		err = e.API.Delete(ctx, "/nodes/drain", params("node", c.Node), &result)
	default:
		err = e.API.Post(ctx, "/nodes/drain", api.DrainRequest{Node: c.Node, Keep: c.Keep, Seconds: int(c.Over.in(time.Second))}, &result)
	}

	// Released nodes mark an unknown route only by their hint.
	if p, ok := errors.AsType[*apiclient.Problem](err); ok && p.Status == http.StatusNotFound && strings.Contains(p.Hint, "openapi.json") {
		return errors.New("the node that answered is too old for a drain\nupgrade it, or select a newer node with --console")
	}

	r := &result.value
	devices := termtext.Plural(r.Devices, "device")
	switch {
	case err != nil:
		return err
	case r.Drain != nil:
		defer e.noteDrainRisks(r.Drain)
		return e.report(result, "draining %s, which has %s: %s", r.Label(), devices, r.Drain.Text())
	case r.Canceled:
		return e.report(result, "ended the drain of %s, which has %s", r.Label(), devices)
	case c.Cancel:
		return e.report(result, "%s is not being drained", r.Label())
	}
	return e.report(result, "nothing to move: %s has only %s", r.Label(), devices)
}

// noteDrainRisks warns of the effects that a failing /readyz has outside the broker, which the node
// cannot detect. The operator can still cancel the drain.
func (e *Env) noteDrainRisks(d *admin.Drain) {
	if e.JSON {
		return
	}
	e.note("note: an AWS Network Load Balancer drops all of the node's devices at once, " +
		"unless target_health_state.unhealthy.connection_termination.enabled is false")
	if d.Keep == 0 {
		e.note("note: in a Kubernetes StatefulSet, the unready pod blocks updates and the replacement of lost pods until --cancel")
	}
}
