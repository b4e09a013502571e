package registry

import "context"

// extend creates the registry on brokers that joined later, and copies the layouts to them. A node
// may start while the name servers list only such a broker. If it found no layout there, it would
// create new system logs and so form a second cluster.
func (r *Registry) extend(ctx context.Context) {
	t := r.cluster.KnownTopic(r.topic)
	if t == nil || len(r.layouts) == 0 {
		return
	}

	r.Notes.Extend(ctx, r.cluster.Masters())
	if n := len(t.Queues()); n != r.renewal.queues {
		r.renewal.queues = n
		r.renewLayouts(ctx)
	}
}
