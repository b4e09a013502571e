package retire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// State says what a retirement is waiting for.
type State string

// The states, in the order in which a retirement passes through them.
const (
	Moving   State = "moving"   // the system logs still need the broker
	Writable State = "writable" // the operator has yet to make it read-only
	Settling State = "settling" // producers may not have noticed that it is read-only
	Waiting  State = "waiting"  // it holds pending messages, or may hold scheduled ones
	Safe     State = "safe"     // it can be stopped
)

// Request is the argument of Retire.
type Request struct {
	Broker string
	To     string // may be empty if no queue of a system log is left to move
	// IgnoreScheduled gives up the messages that applications have scheduled or have not committed.
	IgnoreScheduled bool
}

// Status is the result of Retire.
type Status struct {
	State        State
	Detail, Hint string
	Waiters      []Waiter // at most MaxWaiters
}

// ErrUnknownBroker means that no master is registered under a name.
var ErrUnknownBroker = errors.New("the name servers list no such broker")

// RefusedError means that the operator has to change something first.
type RefusedError struct{ Reason, Hint string }

// Error implements error.
func (e *RefusedError) Error() string { return e.Reason + "; " + e.Hint }

// moveTimeout limits the preparation and the sealing of a move.
const moveTimeout = time.Minute

// Retire takes all steps that are possible now to retire a broker, and reports what remains. It can
// be repeated on any node.
func (r *Retirer) Retire(ctx context.Context, req Request) (Status, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.Cluster.Context, cancel)()
	select {
	case r.running <- struct{}{}:
		defer func() { <-r.running }()
	case <-ctx.Done():
		return Status{}, ctx.Err()
	}
	if err := r.Cluster.DiscoverBrokers(ctx); err != nil {
		return Status{}, err
	}
	if b := r.Cluster.FindBroker(req.Broker); b != nil && b.HasLeft() {
		return Status{State: Safe, Detail: b.Name + " is retired and has been stopped"}, nil
	}
	b, err := r.findMaster(req.Broker)
	err = cmp.Or(err, r.checkNodes())
	if err != nil {
		return Status{}, err
	}
	if req.To != "" || r.hasQueuesOn(b) {
		if err := r.move(ctx, b, req.To); err != nil {
			return Status{}, err
		}
	}
	status, err := r.examine(ctx, b, req.IgnoreScheduled)
	if err != nil {
		return Status{}, err
	}
	return status, r.record(ctx, b, status.State)
}

func (r *Retirer) findMaster(name string) (*cluster.Broker, error) {
	if b := r.Cluster.FindBroker(name); b != nil && b.Listed.Load() {
		return b, nil
	}
	return nil, fmt.Errorf("%w: %.200q", ErrUnknownBroker, name)
}

func (r *Retirer) checkNodes() error {
	switch {
	case !r.Sessions.AllSupport(store.FeatureMoves):
		return &RefusedError{"a node of version 0.4 or earlier is running", "upgrade all nodes first"}
	case r.Retained == nil && r.Registry.HasRetainedLog():
		return &RefusedError{"this node cannot move the retained messages", "use a node with enableMetaModule=true"}
	}
	return r.Sessions.CheckComplete()
}

// examine finds out what keeps a broker from being stopped.
func (r *Retirer) examine(ctx context.Context, b *cluster.Broker, ignoreScheduled bool) (Status, error) {
	if n := r.countNeeding(b); n > 0 {
		r.commandedAt.Store(new(time.Now()))
		if err := r.carryErr.Load(); err != nil && *err != nil {
			return Status{}, fmt.Errorf("move the retained messages: %w", *err)
		}
		return Status{State: Moving, Detail: fmt.Sprintf("queues of sessions and retained messages that are still moving: %d", n)}, nil
	}
	held, status, err := r.checkDrained(ctx, b)
	if err != nil || status.State != "" {
		return status, err
	}
	waiters, err := r.findStoredWaiters(ctx, held)
	if err == nil && len(waiters) == 0 {
		waiters, err = r.askAll(ctx, question{Broker: b.Name})
	}
	if err != nil || len(waiters) > 0 {
		return Status{
			State: Waiting, Waiters: waiters, Detail: b.Name + " holds pending messages",
			Hint: "repeat this when they have been delivered, or discard them with: rocketmqtt rewind KIND NAME now",
		}, err
	}

	detail := b.Name + " is safe to stop"
	if ignoreScheduled {
		detail += ", except for any scheduled messages"
	} else if status, err := r.checkScheduled(ctx, b); err != nil || status.State != "" {
		return status, err
	}

	// The search may have taken a while, and has not covered what arrived or became due since.
	_, status, err = r.checkDrained(ctx, b)
	if err != nil || status.State != "" {
		return status, err
	}
	return Status{State: Safe, Detail: detail}, nil
}

// record tells all nodes, present and future, whether they can do without the broker.
func (r *Retirer) record(ctx context.Context, b *cluster.Broker, state State) error {
	switch state {
	case Moving, Settling: // This does not contradict another node that has watched for longer.
		return nil
	case Writable, Waiting:
		return r.Registry.SetRetired(b.Name, false)
	}
	others := slices.DeleteFunc(r.Registry.Notes.LiveQueues(), func(q *cluster.Queue) bool { return q.Broker == b })
	if len(others) == 0 {
		return fmt.Errorf("no other broker has the topic %s", r.Registry.Topic())
	}
	for _, q := range others {
		if err := cmp.Or(r.Registry.CopyFirstTopics(ctx, b, q), r.CopyLists(ctx, q)); err != nil {
			return err
		}
	}
	if err := r.Registry.SetRetired(b.Name, true); err != nil {
		return err
	}
	return r.Registry.PublishHistory(ctx)
}
