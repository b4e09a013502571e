package bridge

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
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
	bridges []*bridge
	cancel  context.CancelFunc
	stopped chan struct{}
}

// bridge is one configured bridge, whether or not this node is running it.
type bridge struct {
	config   *Config
	opts     *Options
	out, in  routes
	log      *throttle.Logger
	counters counters
	attached atomic.Pointer[local] // nil unless this node owns the session

	mu        sync.Mutex
	condition condition
}

// Start starts the bridges. When it returns, each bridge is subscribed to its local topics, unless
// another node runs it or the store has failed to respond. ctx limits only this call.
func Start(ctx context.Context, o Options) *Set {
	s := &Set{opts: o, stopped: make(chan struct{})}
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	s.cancel = cancel
	var all sync.WaitGroup
	for _, c := range o.Bridges {
		b := &bridge{config: c, opts: &s.opts, log: throttle.New(o.Log, 10*time.Second, time.Now)}
		b.out, b.in = routesOf(c.Rules)
		s.bridges = append(s.bridges, b)
		first := b.tryAttach(ctx)
		all.Go(func() { b.supervise(running, first) })
	}
	all.Go(func() { s.expireOrphans(running) })
	go func() {
		all.Wait()
		close(s.stopped)
	}()
	return s
}

// Stop stops the bridges and waits until their sessions have ended, ctx is done or stopTimeout
// passes.
func (s *Set) Stop(ctx context.Context) {
	if s == nil {
		return
	}
	s.cancel()
	select {
	case <-s.stopped:
	case <-ctx.Done():
	case <-time.After(stopTimeout):
	}
}

// Status describes the bridges, in the order of Options.Bridges.
func (s *Set) Status() (all []Status) {
	if s == nil {
		return nil
	}
	for _, b := range s.bridges {
		all = append(all, b.status())
	}
	return all
}

// supervise runs the bridge whenever this node can get its session. r is the relay of the first
// attempt, or nil.
func (b *bridge) supervise(ctx context.Context, r *relay) {
	for {
		if r != nil {
			err := r.run(ctx)
			b.attached.Store(nil)
			r.local.session.Closed(err.Error())
			r.workers.Wait()
			if ctx.Err() == nil && !b.standBy() {
				b.setState(Disconnected, b.config.Addresses[r.address], err)
			}
		}
		// The jitter makes it unlikely that two nodes try at once. If they do, the later one takes
		// the session over, and the other then finds it owned and stays on standby.
		select {
		case <-ctx.Done():
			return
		case <-time.After(attachInterval/2 + rand.N(attachInterval)):
			r = b.tryAttach(ctx)
		}
	}
}

// standBy reports whether another node owns the bridge's session, and records that state.
func (b *bridge) standBy() bool {
	s, err := b.opts.Store.Load(session.BridgePrefix + b.config.Name)
	if err != nil || s == nil || !s.ConnectedElsewhere || s.Principal != session.BridgePrincipal {
		return false
	}
	b.setState(Standby, b.config.Addresses[0], nil)
	return true
}

// tryAttach returns a relay for the bridge's session, or nil if this node cannot have the session.
func (b *bridge) tryAttach(ctx context.Context) *relay {
	if b.standBy() {
		return nil
	}
	l, err := attach(ctx, b.opts.Sessions, b.config, b.out)
	if err != nil {
		if ctx.Err() == nil && !b.standBy() {
			b.setState(Disconnected, b.config.Addresses[0], fmt.Errorf("open the local session: %w", err))
		}
		return nil
	}
	b.attached.Store(l)
	return newRelay(b, l)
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
					"hint", "configure the bridge again, or delete the session "+session.BridgePrefix+name+" to free the space now")
			}
		}
		before = found
		select {
		case <-ctx.Done():
			return
		case <-time.After(orphanInterval):
		}
	}
}

// findOrphans lists the bridges that are not configured here, have no owner, and do not expire.
func (s *Set) findOrphans() (names []string) {
	const maxBridges = 1000
	// after an error, the next search tries again
	found, _, _ := s.opts.Store.Clients(&store.ClientQuery{Prefix: session.BridgePrefix, Limit: maxBridges})
	for _, c := range found {
		name := strings.TrimPrefix(c.Client, session.BridgePrefix)
		configured := slices.ContainsFunc(s.opts.Bridges, func(b *Config) bool { return b.Name == name })
		if !configured && c.Principal == session.BridgePrincipal && !c.ConnectedElsewhere && c.ExpiresAt == 0 {
			names = append(names, name)
		}
	}
	return names
}
