package registry

import (
	"context"
)

// RegisterSubscribed registers a first-level topic that this node consumes, provided that its
// RocketMQ topic exists and belongs to MQTT. From then on, filters that begin with a wildcard cover
// the topic on all nodes. If registration fails, Refresh retries it.
func (r *Registry) RegisterSubscribed(f string) {
	if t := r.cluster.KnownTopic(f); t == nil || !t.IsPresent() {
		return
	}
	if !r.Belongs(f) {
		r.reportSubscribed(f)
		return
	}

	known := (*r.firstTopics.Load())[f]
	isRegistered := known != nil && (known.owned.Load() || (known.registered.Load() && !r.isMarked(f)))
	if isRegistered || !r.canHaveOwnTopic(f) {
		return
	}
	ctx, cancel := context.WithTimeout(r.cluster.Context, r.opts.QueueFailover)
	defer cancel()
	if isNew, err := r.register(ctx, f); err == nil && isNew {
		r.announce(f)
	}
}

// reportSubscribed keeps the problem raised while subscriptions wait for a foreign topic.
func (r *Registry) reportSubscribed(f string) {
	if r.wasForeign(f) {
		r.raiseForeign(f)
	} else if r.isChecking.CompareAndSwap(false, true) { // The refresh of the routes must not wait.
		r.cluster.Tasks.Go(func() {
			defer r.isChecking.Store(false)
			ctx, cancel := r.cluster.QueryContext()
			defer cancel()
			_ = r.lookUpIfForeign(ctx, f, false) // It raises the problem.
		})
	}
}

// registerAllSubscribed registers every topic that this node consumes. That includes a topic whose
// subscriber left before another cell created it. Otherwise a filter such as # would cover the
// topic on this node but not on the others.
func (r *Registry) registerAllSubscribed() {
	for _, f := range r.opts.Subscribed() {
		r.RegisterSubscribed(f)
	}
}

// Refresh starts reading new registry queues and registers subscribed topics that now exist. The
// cluster calls it after each route refresh.
func (r *Registry) Refresh() {
	r.followQueues()
	r.registerAllSubscribed()
}
