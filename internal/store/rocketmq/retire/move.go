package retire

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/systemlog"
)

// move prepares the target, and then seals the queues of the system logs on a broker.
func (r *Retirer) move(ctx context.Context, from *cluster.Broker, target string) error {
	switch {
	case target == "":
		return &RefusedError{from.Name + " holds sessions or retained messages", "name the broker that takes them, with --to"}
	case target == from.Name, r.ReplacedBrokers[target] != "":
		return &RefusedError{target + " is itself being retired or replaced", "choose another target"}
	}
	to, err := r.findMaster(target)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	if err := r.checkTarget(ctx, to); err != nil {
		return err
	}
	if err := r.createTopics(ctx, from, to); err != nil || !r.hasQueuesOn(from) {
		return err
	}
	if err := cmp.Or(r.awaitView(ctx), r.checkNodes()); err != nil {
		return err
	}
	_, err = r.askAll(ctx, question{Broker: from.Name, To: to.Name})
	err = cmp.Or(err, r.checkNodes())
	if err != nil {
		return err
	}
	r.Cluster.Log.Info("moving the system logs to another broker", "broker", from.Name, "to", to.Name)
	for _, l := range r.SystemLogs {
		errs := make([]error, len(l.Queues))
		cluster.ForEachParallel(l.Queues, func(q *systemlog.Queue) { errs[q.Number] = q.Move(ctx, from, to) })
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	return r.Registry.PublishHistory(ctx)
}

// checkTarget makes sure that a broker has the registry and is in service.
func (r *Retirer) checkTarget(ctx context.Context, to *cluster.Broker) error {
	if err := r.Cluster.RequireTopicOn(ctx, to, r.Registry.Topic(), 1, nil); err != nil {
		return &RefusedError{to.Name + " lacks a topic", err.Error()}
	}
	// The name servers learn of a new topic later.
	for ; ; syncutil.Sleep(ctx, cluster.RetryDelay) {
		t, err := r.Cluster.FetchTopic(ctx, r.Registry.Topic())
		switch queues, writable := t.RouteTo(to); {
		case err != nil:
			return err
		case writable:
			r.noteReturn(to)
			return nil
		case len(queues) > 0:
			return &RefusedError{to.Name + " is read-only", "choose another target"}
		}
	}
}

// createTopics gives the target the successors of the system logs, and each topic that would have
// no writable queue without the retiring broker.
func (r *Retirer) createTopics(ctx context.Context, from, to *cluster.Broker) error {
	topics, err := r.fetchTopics(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, t := range topics {
		if queues, _ := t.RouteTo(from); len(queues) > 0 && !isWritableElsewhere(t, from) {
			errs = append(errs, r.Cluster.RequireTopicOn(ctx, to, t.Name, int32(len(queues)), from))
		}
	}
	for _, l := range r.SystemLogs {
		for _, name := range l.SuccessorTopics(from) {
			errs = append(errs, r.Cluster.RequireTopicOn(ctx, to, name, r.Registry.QueuesOfSuccessor(name), nil))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return &RefusedError{to.Name + " lacks topics", err.Error()}
	}
	return nil
}

func isWritableElsewhere(t *cluster.Topic, b *cluster.Broker) bool {
	return slices.ContainsFunc(t.Writable(), func(q *cluster.Queue) bool { return q.Broker != b })
}

// testTarget answers the question whether this node could follow a move.
func (r *Retirer) testTarget(ctx context.Context, from *cluster.Broker, target string) error {
	to, err := r.findMaster(target)
	for _, l := range r.SystemLogs {
		if err == nil {
			err = l.TestSuccessors(ctx, from, to)
		}
	}
	return err
}
