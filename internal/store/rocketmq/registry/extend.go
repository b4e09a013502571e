package registry

import (
	"context"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// extension tracks the brokers that the registry has been extended to; used only by Renew.
type extension struct {
	asked  []*cluster.Broker // brokers that have created the topic or refused to
	queues int               // number of registry queues when the layouts were last copied
}

// extend creates the registry on brokers that joined later, and copies the layouts to them. A node
// may start while the name servers list only such a broker. If it found no layout there, it would
// create new system logs and so form a second cluster.
func (r *Registry) extend(ctx context.Context, e *extension) {
	t := r.cluster.KnownTopic(r.topic)
	if t == nil || len(r.layouts) == 0 {
		return
	}
	for _, b := range r.cluster.Masters() {
		if slices.Contains(e.asked, b) || slices.ContainsFunc(t.Queues(), func(q *cluster.Queue) bool { return q.Broker == b }) {
			continue
		}
		// After a refusal, the operator decides where topics are. Other errors are retried.
		if err := r.cluster.CreateTopicOn(ctx, b, r.topic, 1); err == nil || cluster.IsDenied(err) {
			e.asked = append(e.asked, b)
		}
	}
	// A new queue appears with the next route refresh.
	if n := len(t.Queues()); n != e.queues {
		e.queues = n
		r.renewLayouts(ctx)
	}
}
