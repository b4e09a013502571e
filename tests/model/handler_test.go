package model

import (
	"context"
	"errors"
	"slices"

	consumers "github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A handler is the subscription of the program that embeds a node.
type handler struct {
	revision *revision // nil unless the program is subscribed
	cancel   context.CancelFunc
}

// runHandler makes the program's subscription match its plan. After an error, the program tries
// again at the end of each step.
func (p *process) runHandler() {
	w, plan := p.w, p.w.plans[handlerKind]
	if plan == nil || p.site != w.sites[0] || (!plan.omitted && p.handler.revision == plan.latest()) {
		return
	}
	p.stopHandler()
	if plan.omitted {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	p.handler.cancel = cancel
	var err error
	began := w.now()
	sub := consumers.Subscription{Name: plan.name, Filter: plan.rules[0].filter, Handle: w.webhook.handlerOf(plan.consumer)}
	w.block("Subscribe", func() { err = p.running.Load().Subscribe(ctx, sub) })
	if err != nil {
		w.tracef("Subscribe: %v", err)
		if !p.disturbed(span{began, w.now()}) && w.room() <= 0 {
			w.must("subscribe in Go", err)
		}
		if !plan.isRemoved() {
			plan.removals = append(plan.removals, since(began))
		}
		return
	}
	p.handler.revision = plan.latest()
	if !slices.ContainsFunc(p.nodes, func(other *process) bool { return other.handler.revision != plan.latest() }) {
		w.confirm(plan.consumer)
	}
}

func (p *process) stopHandler() {
	if p.handler.cancel != nil {
		p.handler.cancel()
	}
	p.handler = handler{}
}

// handlerOf returns a function that writes to the same back end as the webhook's server, and
// therefore shares its faults.
func (h *webhook) handlerOf(c *consumer) func(context.Context, *store.Record) error {
	return func(_ context.Context, r *store.Record) error {
		p := &posting{ClientID: r.Publisher.Client, Username: r.Publisher.User, Topic: r.Topic, Payload: string(r.Payload)}
		if h.receive(c.String(), []*posting{p}) != nil {
			return errors.New("the back end is down")
		}
		return nil
	}
}
