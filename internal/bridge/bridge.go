package bridge

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// attachInterval is the average time between two attempts to get a bridge's session.
	attachInterval = time.Second
	// stopTimeout keeps an unresponsive remote broker from using up the time for a shutdown.
	stopTimeout = 3 * time.Second
	// orphanInterval is how often a node of a cluster looks for bridges that no node runs.
	orphanInterval = 5 * time.Minute
	// orphanExpiry is how long the backlog of a removed bridge is kept. It is not deleted right
	// away, because the node may have been started with the wrong configuration.
	orphanExpiry = 7 * 24 * time.Hour
)

// Store is the part of the store that bridges use directly.
type Store interface {
	store.Directory
	Load(client string) (*store.Session, error)
	Clustered() bool
}

// Options configure a Set. All fields are required except Isolated.
type Options struct {
	Bridges   []*Config
	Sessions  *session.Manager
	Store     Store
	MaxPacket int // the size of the largest incoming packet, in bytes
	Log       *slog.Logger
	// Isolated returns an error while this node is out of contact with its cluster.
	Isolated func() error
	// Dial, if set, replaces the TCP dialer.
	Dial dialFunc
}

// Set runs the bridges of a node. A nil Set has no bridges.
type Set struct {
	opts    Options
	running context.Context
	cancel  context.CancelFunc
	workers sync.WaitGroup
	bridges atomic.Pointer[[]*bridge]
	removed chan struct{} // signaled when a reload has removed a bridge
	program program
}

// bridge is one configured bridge, whether or not this node is running it.
type bridge struct {
	config   *Config
	opts     *Options
	out, in  routes
	log      *throttle.Logger
	counters *counters
	attached atomic.Pointer[local] // nil unless this node owns the session
	discards chan discardRequest
	cancel   context.CancelFunc
	stopped  chan struct{}

	mu        sync.Mutex
	condition condition
}

type discardRequest struct {
	filter string
	count  chan int
}

// Start starts the bridges. When it returns, each bridge is subscribed to its local topics, unless
// another node runs it or the store has failed to respond. ctx limits only this call.
func Start(ctx context.Context, o Options) *Set {
	s := &Set{opts: o, removed: make(chan struct{}, 1)}
	s.running, s.cancel = context.WithCancel(context.WithoutCancel(ctx))
	s.program.subscribers, s.program.publishing = map[string]*subscriber{}, make(chan struct{}, maxPublishing)
	s.bridges.Store(new([]*bridge))
	s.Reload(ctx, o.Bridges)
	s.workers.Go(func() { s.expireOrphans(s.running) })
	return s
}

// Reload starts, restarts and stops bridges to match configs, and returns their names. The others
// keep their connections, and a restarted one keeps its backlog and counters. It must not be called
// concurrently with itself or Stop.
func (s *Set) Reload(ctx context.Context, configs []*Config) (changed []string) {
	old := map[string]*bridge{}
	for _, b := range *s.bridges.Load() {
		old[b.config.Name] = b
		if !slices.ContainsFunc(configs, func(c *Config) bool { return reflect.DeepEqual(c, b.config) }) {
			b.cancel()
			changed = append(changed, b.config.Name)
		}
	}
	// A new bridge may use the client ID of one that is stopping.
	for _, name := range changed {
		select {
		case <-old[name].stopped:
		case <-ctx.Done():
		}
	}
	var next []*bridge
	for _, c := range configs {
		b := old[c.Name]
		if b == nil {
			b, changed = s.start(ctx, c, new(counters)), append(changed, c.Name)
		} else if slices.Contains(changed, c.Name) {
			b = s.start(ctx, c, b.counters)
		}
		next = append(next, b)
		delete(old, c.Name)
	}
	if s.bridges.Store(&next); len(old) > 0 && len(s.removed) == 0 {
		s.removed <- struct{}{}
	}
	return changed
}

func (s *Set) start(ctx context.Context, c *Config, n *counters) *bridge {
	b := &bridge{
		config: c, opts: &s.opts, log: throttle.New(s.opts.Log, 10*time.Second, time.Now), counters: n,
		discards: make(chan discardRequest), stopped: make(chan struct{}),
	}
	b.out, b.in = routesOf(c.Rules)
	running, cancel := context.WithCancel(s.running)
	b.cancel = cancel
	first := b.tryAttach(ctx)
	s.workers.Go(func() {
		defer close(b.stopped)
		b.supervise(running, first)
	})
	return b
}

// Stop stops the bridges and waits until their sessions have ended, ctx is done or stopTimeout
// passes.
func (s *Set) Stop(ctx context.Context) {
	if s == nil {
		return
	}
	s.program.mu.Lock()
	s.cancel()
	s.program.mu.Unlock()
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

// Status describes the bridges, in the order of their configurations.
func (s *Set) Status() (all []Status) {
	if s == nil {
		return nil
	}
	for _, b := range *s.bridges.Load() {
		all = append(all, b.status())
	}
	return all
}

func (s *Set) find(name string) *bridge {
	all := *s.bridges.Load()
	if i := slices.IndexFunc(all, func(b *bridge) bool { return b.config.Name == name }); i >= 0 {
		return all[i]
	}
	return nil
}

// Discard drops the messages that a bridge has set aside, if their local topics match the filter or
// the filter is empty. running is false if this node does not run the bridge.
func (s *Set) Discard(ctx context.Context, name, filter string) (count int, running bool) {
	var l *local
	b := s.find(name)
	if b != nil {
		l = b.attached.Load()
	}
	if l == nil {
		return 0, false
	}
	request := discardRequest{filter, make(chan int, 1)}
	select {
	case b.discards <- request:
		return <-request.count, true
	case <-l.closed:
	case <-b.stopped:
	case <-ctx.Done():
	}
	return 0, false
}

// runner forwards the messages of an attached session. It is a relay or, for a webhook, a poster.
type runner interface {
	// serve runs until ctx is done or the session ends, and then closes the session. It returns the
	// last address and the cause.
	serve(ctx context.Context) (Address, error)
}

// serve implements runner.
func (r *relay) serve(ctx context.Context) (Address, error) {
	err := r.run(ctx)
	r.attached.Store(nil)
	r.local.session.Closed(err.Error())
	r.workers.Wait()
	return r.config.Addresses[r.address], err
}

// supervise runs the bridge whenever this node can get its session. r is the runner of the first
// attempt, or nil.
func (b *bridge) supervise(ctx context.Context, r runner) {
	for {
		if r != nil {
			address, err := r.serve(ctx)
			if ctx.Err() != nil {
				return
			}
			if !b.standBy() {
				b.setState(Disconnected, address, err)
			}
		}
		if !awaitNextAttach(ctx) {
			return
		}
		r = b.tryAttach(ctx)
	}
}

// awaitNextAttach returns false if ctx has ended. The jitter makes it unlikely that two nodes try
// at once. If they do, the later one takes the session over, and the other then stays on standby.
func awaitNextAttach(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(attachInterval/2 + rand.N(attachInterval)):
		return true
	}
}

func (o *Options) runsElsewhere(name string) bool {
	s, err := o.Store.Load(store.ConsumerPrefix + name)
	return err == nil && s != nil && s.ConnectedElsewhere && s.Principal == store.ConsumerPrincipal
}

// standBy reports whether another node owns the bridge's session, and records that state.
func (b *bridge) standBy() bool {
	if !b.opts.runsElsewhere(b.config.Name) {
		return false
	}
	b.setState(Standby, b.config.Addresses[0], nil)
	return true
}

// tryAttach returns a runner for the bridge's session, or nil if this node cannot have the session.
func (b *bridge) tryAttach(ctx context.Context) runner {
	if b.standBy() {
		return nil
	}
	r, err := b.newRunner(ctx)
	if err != nil && ctx.Err() == nil && !b.standBy() {
		b.setState(Disconnected, b.config.Addresses[0], fmt.Errorf("open the local session: %w", err))
	}
	return r
}

func (b *bridge) newRunner(ctx context.Context) (runner, error) {
	if b.config.Webhook != nil {
		l, err := attachWebhook(ctx, b.opts.Sessions, b.config)
		if err != nil {
			return nil, err
		}
		b.attached.Store(l.local)
		return newPoster(b, l), nil
	}
	l, err := attach(ctx, b.opts.Sessions, b.config, b.out)
	if err != nil {
		return nil, err
	}
	b.attached.Store(l)
	return newRelay(b, l), nil
}

// expireOrphans lets the sessions of removed bridges expire, so that they do not hold messages in
// the log forever. In a cluster, a bridge may be configured only on a node that is restarting, so
// it must be found without an owner twice.
func (s *Set) expireOrphans(ctx context.Context) {
	var before []string
	for {
		found := s.findOrphans()
		for _, name := range found {
			if s.opts.Store.Clustered() && !slices.Contains(before, name) {
				continue
			}
			switch changed, err := s.opts.Sessions.ExpireBridge(name, orphanExpiry); {
			case err != nil:
				s.opts.Log.Warn("failed to expire the session of a removed bridge; will retry", "bridge", name, "err", err)
			case changed:
				s.opts.Log.Warn("no node runs a bridge anymore; its backlog will expire", "bridge", name, "after", orphanExpiry,
					"hint", "configure the bridge again, or delete the session "+store.ConsumerPrefix+name+" to free the space now")
			}
		}
		before = found
		for next, waiting := time.After(orphanInterval), true; waiting; {
			select {
			case <-ctx.Done():
				return
			case <-s.removed: // the end of its session is still being stored
				next, before = time.After(attachInterval), nil
			case <-next:
				waiting = false
			}
		}
	}
}

// findOrphans lists the bridges that are not configured here, have no owner, and do not expire.
func (s *Set) findOrphans() (names []string) {
	const maxBridges = 1000
	// after an error, the next search tries again
	found, _, _ := s.opts.Store.Clients(&store.ClientQuery{Prefix: store.ConsumerPrefix, Limit: maxBridges})
	for _, c := range found {
		name := strings.TrimPrefix(c.Client, store.ConsumerPrefix)
		known := s.find(name) != nil || strings.HasPrefix(name, programPrefix)
		if !known && c.Principal == store.ConsumerPrincipal && !c.ConnectedElsewhere && c.ExpiresAt == 0 {
			names = append(names, name)
		}
	}
	return names
}
