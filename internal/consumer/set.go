package consumer

import (
	"context"
	"log/slog"
	"net"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// stopTimeout keeps an unresponsive receiver from using up the time for a shutdown.
const stopTimeout = 3 * time.Second

// Spec is the configuration of a consumer. A reload compares specs with reflect.DeepEqual.
type Spec interface {
	Describe() Description
	// Serve passes the messages of a.Session on until ctx is done or the session ends, and returns
	// the cause. It calls a.Tick once per second.
	Serve(ctx context.Context, a *Attachment) error
}

// Description is what the supervisor and the status need to know about a consumer.
type Description struct {
	session.ConsumerOptions
	Topics            []string // as they were configured
	Address, ClientID string   // the address must contain no secret
	Sockets           int      // the most that it can have open
	FirstState        State
	Spelling          Spelling
}

func (d *Description) kind() store.SessionKind { return store.KindOf(store.ConsumerPrefix + d.Name) }

// Store is the part of the store that a Set uses directly.
type Store interface {
	store.Directory
	Load(client string) (*store.Session, error)
	Clustered() bool
}

// Options configure a Set.
type Options struct {
	Sessions  *session.Manager
	Store     Store
	MaxPacket int // the size of the largest incoming packet, in bytes
	Log       *slog.Logger
	// Isolated, if set, returns an error while this node is out of contact with its cluster.
	Isolated func() error
	// Limits, if set, lists what can drop the backlog of any bridge or webhook. It must not block.
	Limits func() []Limit
	// Dial, if set, replaces the TCP dialer.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Set runs the consumers of a node. A nil Set has none.
type Set struct {
	opts       Options
	running    context.Context
	cancel     context.CancelFunc
	workers    sync.WaitGroup
	configured atomic.Pointer[[]*supervisor]
	anyRemoved atomic.Bool // the last search has found a removed consumer

	mu            sync.Mutex // also orders additions to workers before Stop
	subscriptions map[string]*supervisor
}

// Start starts the configured consumers as Reload does. ctx limits only this call.
func Start(ctx context.Context, o Options, specs []Spec) *Set {
	s := &Set{opts: o, subscriptions: map[string]*supervisor{}}
	s.running, s.cancel = context.WithCancel(context.WithoutCancel(ctx))
	s.configured.Store(new([]*supervisor))
	s.Reload(ctx, specs)
	s.workers.Go(s.watchRemoved)
	return s
}

// Reload starts, restarts and stops consumers to match specs, and returns their names. A restarted
// one keeps its backlog and counters. When Reload returns, each has its new filters, unless another
// node runs it, the store has failed or ctx is done. It must not be called concurrently with itself
// or Stop.
func (s *Set) Reload(ctx context.Context, specs []Spec) (changed []string) {
	var next, added, edited []*supervisor
	for _, spec := range specs {
		sv := s.find(spec.Describe().Name)
		if sv == nil {
			sv = s.newSupervisor(s.running, spec, new(Counters))
			added = append(added, sv)
		} else if !reflect.DeepEqual(sv.spec, spec) {
			sv = s.newSupervisor(s.running, spec, sv.Counters)
			edited = append(edited, sv)
		}
		next = append(next, sv)
	}

	ending := slices.DeleteFunc(slices.Clone(*s.configured.Load()), func(sv *supervisor) bool { return slices.Contains(next, sv) })
	awaitEnding := func() {
		for _, sv := range ending {
			<-sv.stopped
		}
	}

	// A renamed consumer collects under its new name before the old one stops, so that no message
	// falls between them. It connects only afterwards, because it may use the same client ID.
	for _, sv := range added {
		s.workers.Go(func() { sv.run(awaitEnding) })
	}
	awaitAll(ctx, added, func(sv *supervisor) <-chan struct{} { return sv.tried })
	for _, sv := range ending {
		sv.cancel()
	}

	// An edited consumer needs its predecessor's session, and maybe another's client ID.
	for _, sv := range edited {
		s.workers.Go(func() {
			awaitEnding()
			sv.run(func() {})
		})
	}
	awaitAll(ctx, ending, func(sv *supervisor) <-chan struct{} { return sv.stopped })
	awaitAll(ctx, edited, func(sv *supervisor) <-chan struct{} { return sv.tried })

	s.configured.Store(&next)
	s.ReviewRemoved(ctx)
	for _, sv := range slices.Concat(ending, added) {
		changed = append(changed, sv.about.Name)
	}
	return changed
}

func awaitAll(ctx context.Context, all []*supervisor, event func(*supervisor) <-chan struct{}) {
	for _, sv := range all {
		select {
		case <-event(sv):
		case <-ctx.Done():
		}
	}
}

// Stop stops the consumers and waits until their sessions have ended, ctx is done or stopTimeout
// passes.
func (s *Set) Stop(ctx context.Context) {
	if s == nil {
		return
	}
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	stopped := make(chan struct{})
	go func() {
		s.workers.Wait()
		close(stopped)
	}()
	select {
	case <-stopped:
	case <-ctx.Done():
	case <-time.After(stopTimeout):
	}
}

// Status describes the configured consumers, in the order of their specs.
func (s *Set) Status() (all []Status) {
	if s == nil {
		return nil
	}
	for _, sv := range *s.configured.Load() {
		status := sv.status()
		sv.limitUse.Load().addTo(status.Problems)
		all = append(all, status)
	}
	return all
}

func (s *Set) find(name string) *supervisor {
	all := *s.configured.Load()
	if i := slices.IndexFunc(all, func(sv *supervisor) bool { return sv.about.Name == name }); i >= 0 {
		return all[i]
	}
	return nil
}

// Discard drops the messages that a bridge has set aside, if their local topics match the filter or
// the filter is empty. running is false if this node does not run the bridge.
func (s *Set) Discard(ctx context.Context, name, filter string) (count int, running bool) {
	var a *Attachment
	if sv := s.find(name); sv != nil {
		a = sv.attached.Load()
	}
	if a == nil {
		return 0, false
	}
	request := DiscardRequest{filter, make(chan int, 1)}
	select {
	case a.Discards <- request:
		return <-request.Count, true
	case <-a.Session.Ended():
	case <-ctx.Done():
	}
	return 0, false
}
