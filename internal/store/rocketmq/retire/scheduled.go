package retire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// checkScheduled returns the status of a broker that holds, or may hold, messages that applications
// have scheduled or have not committed. They are in no queue that nodes read, so no search for
// waiters finds them. The status is empty if there are none.
func (r *Retirer) checkScheduled(ctx context.Context, b *cluster.Broker) (Status, error) {
	var held, unknown []string
	var grant string
	for _, s := range r.Cluster.Client.ScheduledMessages(ctx, b.Addr()) {
		switch {
		case s.Err == nil:
			held = append(held, fmt.Sprintf("%s (%d)", s.Kind, s.Count))
		case cluster.IsDenied(s.Err), errors.Is(s.Err, remoting.ErrUncountable):
			unknown = append(unknown, fmt.Sprintf("%s (%v)", s.Kind, s.Err))
			grant = cmp.Or(grant, cluster.GrantHint(s.Err))
		default:
			return Status{}, fmt.Errorf("count the %s on %s: %w", s.Kind, b.Name, s.Err)
		}
	}

	var details []string
	hint := "make sure that they are all due or committed (see docs/rocketmq/brokers.md), and then repeat this with --ignore-scheduled"
	if len(held) > 0 {
		details = append(details, b.Name+" holds "+strings.Join(held, " and "))
		hint = "repeat this when they are due or committed, or give them up with --ignore-scheduled"
	}
	if len(unknown) > 0 {
		details = append(details, "cannot tell whether "+b.Name+" holds "+strings.Join(unknown, " or "))
	}
	if grant != "" {
		hint = grant + "; or " + hint
	}
	if len(details) == 0 {
		return Status{}, nil
	}
	return Status{State: Waiting, Detail: strings.Join(details, "; "), Hint: hint}, nil
}
