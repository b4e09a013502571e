package registry

import (
	"context"
)

// RegisterSubscribed registers a first-level topic that appears literally in a subscription filter,
// provided that an application has created a RocketMQ topic for it. From then on, filters that
// begin with a wildcard cover the topic on all nodes. If registration fails, Refresh retries it.
func (r *Registry) RegisterSubscribed(f string) {
	if (*r.firstTopics.Load())[f] != nil || !r.canHaveOwnTopic(f) {
		return // The topic is already known, or cannot have its own RocketMQ topic.
	}
	if t := r.cluster.KnownTopic(f); t == nil || !t.IsPresent() {
		return
	}
	ctx, cancel := context.WithTimeout(r.cluster.Context, r.opts.QueueFailover)
	defer cancel()
	if isNew, err := r.register(ctx, f); err == nil && isNew {
		r.opts.Changed(f)
	}
}

// registerAllSubscribed registers every topic that this node consumes. That includes a topic whose
// subscriber left before an application created it. Otherwise a filter such as # would cover the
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
