package node

import (
	"context"
	"errors"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retire"
)

// retireBroker implements admin.ClusterOptions.Retire.
func (n *Node) retireBroker(ctx context.Context, r *admin.Retire) (admin.Retirement, error) {
	status, err := n.rocketmq.Retire(ctx, retire.Request{Broker: r.Broker, To: r.To, IgnoreScheduled: r.IgnoreScheduled})
	if err != nil {
		return admin.Retirement{}, explainRetireError(err)
	}
	out := admin.Retirement{State: string(status.State), Detail: status.Detail, Hint: status.Hint, Waiting: []admin.Waiter{}}
	for _, w := range status.Waiters {
		out.Waiting = append(out.Waiting, describeWaiter(w))
	}
	return out, nil
}

func explainRetireError(err error) error {
	if refused, ok := errors.AsType[*retire.RefusedError](err); ok {
		return &admin.Error{Kind: admin.Conflict, Title: "the broker cannot be retired", Detail: refused.Reason, Hint: refused.Hint}
	}
	if errors.Is(err, retire.ErrUnknownBroker) {
		return &admin.Error{
			Kind: admin.NotFound, Title: "broker not found", Detail: err.Error(),
			Hint: "rocketmqtt storage lists the brokers; for one that is lost, see replacedBrokers",
		}
	}
	return &admin.Error{
		Kind: admin.Unavailable, Title: "the retirement could not continue", Detail: err.Error(),
		Hint: "keep the broker running, and try again",
	}
}

func describeWaiter(w retire.Waiter) admin.Waiter {
	out := admin.Waiter{Kind: "session", Name: w.Name, Reason: w.Has}
	switch kind, name := store.KindOf(w.Name), strings.TrimPrefix(w.Name, store.ConsumerPrefix); {
	case w.Group:
		out.Kind = "group"
	case w.Name == "":
		out.Kind = "delayed"
	case kind == store.KindWebhook:
		out.Kind, out.Name = "webhook", strings.TrimPrefix(name, store.WebhookPrefix)
	case kind.IsConsumer():
		out.Kind, out.Name = "bridge", name
	}
	return out
}
