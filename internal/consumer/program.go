package consumer

import (
	"context"
	"crypto/rand"
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/base/callback"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const programWindow = 256

// ErrStopped means that the node is shutting down.
var ErrStopped = errors.New("the broker has stopped")

// ErrNameInUse means that a running subscription of this node has the same name.
var ErrNameInUse = errors.New("another subscription has this name")

// Subscription describes a subscription of the program that embeds the broker.
type Subscription struct {
	Filter string
	Name   string // if it is empty, the session ends with the subscription
	Expiry uint32 // of a named session, in seconds
	// Handle acknowledges a message by returning nil. It must not modify the message.
	Handle func(context.Context, *store.Record) error
}

// handler is the Spec and the Sink of a Subscription.
type handler struct {
	Subscription
	// busy keeps calls from overlapping, because one may outlast the session that it came from.
	busy chan struct{}
}

// Describe implements Spec.
func (h *handler) Describe() Description {
	return Description{FirstState: Idle, ConsumerOptions: session.ConsumerOptions{
		Name: store.ProgramPrefix + h.Name, Filters: map[string]byte{h.Filter: 1}, Replay: true, Window: programWindow, Expiry: h.Expiry,
		WantsRetainedPublishers: true,
	}}
}

// Serve implements Spec.
func (h *handler) Serve(ctx context.Context, a *Attachment) error {
	return a.Pump(ctx, h, PumpOptions{Lanes: 1, BatchSize: 1})
}

// Deliver implements Sink.
func (h *handler) Deliver(ctx context.Context, batch []*Message) error {
	select {
	case h.busy <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-h.busy }()
	return <-callback.Go(func() error { return h.Handle(ctx, &batch[0].Record) })
}

// Subscribe returns once the subscription exists, here or on another node. It lasts until ctx ends
// or Stop is called.
func (s *Set) Subscribe(ctx context.Context, sub Subscription) error {
	if sub.Name == "" {
		sub.Name, sub.Expiry = "temporary/"+rand.Text(), 0
	}
	for ctx.Err() == nil {
		sv, started := s.startSubscription(ctx, sub)
		switch {
		case sv == nil:
			return ErrStopped
		case started:
			<-sv.tried
			if sv.firstErr != nil {
				sv.cancel()
			}
			return sv.firstErr
		case sv.running.Err() == nil:
			return ErrNameInUse
		}
		select { // for the predecessor, which has been canceled
		case <-sv.stopped:
			s.forget(sub.Name, sv)
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// startSubscription starts sub unless its name is in use. It returns the supervisor with that name,
// or nil after Stop.
func (s *Set) startSubscription(ctx context.Context, sub Subscription) (sv *supervisor, started bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running.Err() != nil {
		return nil, false
	}
	sv = s.subscriptions[sub.Name]
	if sv != nil {
		return sv, false
	}
	sv = s.newSupervisor(ctx, &handler{sub, make(chan struct{}, 1)}, new(Counters))
	s.subscriptions[sub.Name] = sv
	s.workers.Go(func() {
		defer s.forget(sub.Name, sv)
		defer context.AfterFunc(s.running, sv.cancel)()
		sv.run(func() {})
	})
	return sv, true
}

func (s *Set) forget(name string, sv *supervisor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.subscriptions[name] == sv {
		delete(s.subscriptions, name)
	}
}
