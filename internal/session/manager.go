package session

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/share"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Manager owns the connected sessions and the shared subscription groups of this process.
type Manager struct {
	opts     Options
	stats    Stats
	log      *throttle.Logger
	groups   *share.Groups
	wills    pendingWills
	work     *pool
	payloads payloadBudget
	twins    twins
	guard    guard
	status   status
	rules    atomic.Pointer[acl.Rules] // see SetRules

	admission *throttle.Gate // limits the CONNECTs that use the store
	heldQoS0  atomic.Int64   // bytes of QoS 0 messages held for all clients; see order.go
	expiries  expiries
	rechecks  rechecks
	judgeNow  chan struct{} // see JudgeNow

	// Locks are taken in this order: Client.order; Manager.mu; Groups.mu and Group.mu of package share; Client.mu. Leaves are the trie's writer lock, pool.mu and the
	// connection's queue. A message goes from its group to a member, so Group.mu comes before Client.mu; UNSUBSCRIBE leaves a group with Client.order held.
	mu      sync.Mutex
	clients map[string]*Client // by client id; from before CONNACK until the session's end was written
	closing bool

	graceEnds time.Time // see Options.WillGrace

	ticked   atomic.Int64 // runs of tick, for tests
	recorded []*Client    // memory of checkpoint

	stop    chan struct{}
	stopped sync.WaitGroup
}

// New returns a Manager that serves the sessions of opts.Store. It starts the store.
func New(opts Options) (*Manager, error) {
	opts.Limits = opts.Limits.withDefaults()
	if opts.Now == nil {
		opts.Now = time.Now
	}
	if opts.Wall == nil {
		opts.Wall = opts.Now
	}
	m := &Manager{opts: opts, clients: map[string]*Client{}, stop: make(chan struct{}), judgeNow: make(chan struct{}, 1)}
	m.graceEnds = opts.Now().Add(opts.WillGrace)
	m.rules.Store(opts.Rules)
	m.log = throttle.New(opts.Log, 10*time.Second, opts.Now)
	m.payloads.held, m.payloads.needs = map[store.Position]*heldPayload{}, map[*Client]int64{}
	m.work = newPool()
	if err := m.loadGroups(); err != nil {
		m.work.close()
		return nil, err
	}
	m.wills.init()
	m.admission = throttle.NewGate(opts.Limits.PendingConnects, opts.Limits.PendingConnects*waitingPerSlot, admissionTimeout)
	opts.Store.Start(store.Events{Records: opts.Router.Deliver, OwnerChanged: m.taken, GroupChanged: m.groups.Changed, RetainedLate: m.sendLateRetained, Readers: m.readers})
	m.stopped.Go(m.tick)
	if opts.Judge != nil {
		m.stopped.Go(m.judgeAgain)
	}
	if opts.RecheckTick > 0 {
		m.stopped.Go(m.recheckLoop)
	}
	if opts.Capabilities.Will {
		m.stopped.Go(m.sweepPendingWills)
	}
	return m, nil
}

// Accept begins a connection. The caller drives the Client as described at Conn.
func (m *Manager) Accept(conn Conn, peer Peer) *Client {
	return &Client{m: m, conn: conn, peer: peer, opened: time.Now()}
}

// Stats returns the counters, which go on counting.
func (m *Manager) Stats() *Stats { return &m.stats }

// Connected is the number of clients between CONNACK and the end of their connection, those included whose end is being written.
func (m *Manager) Connected() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.clients)
}

// allClients returns the clients that have claimed a client ID.
func (m *Manager) allClients() []*Client {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.clients))
}

// Close writes what was acknowledged so far, waits for the sessions that are being written, at most until ctx ends, and stops
// all goroutines. To be called after Disconnect, when every connection was closed.
func (m *Manager) Close(ctx context.Context) error {
	err := m.settled(ctx)
	m.publishLastWills(ctx)
	m.groups.Settle(ctx)
	close(m.stop)
	m.stopped.Wait()
	m.work.close()
	m.groups.Save()
	return err
}

func (m *Manager) settled(ctx context.Context) error {
	for {
		m.mu.Lock()
		var one *Client
		for _, c := range m.clients {
			one = c
			break
		}
		m.mu.Unlock()
		if one == nil {
			return nil
		}
		select {
		case <-one.whenGone():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// claim makes c the one owner of its client id in this process, ending the connection that was it before [MQTT-3.1.4-3]. Not nil: it is not.
func (m *Manager) claim(c *Client) *mqtt.Error {
	deadline := time.NewTimer(m.opts.Limits.HandoverTimeout)
	defer deadline.Stop()
	for {
		m.mu.Lock()
		old := m.clients[c.id]
		closing := m.closing
		if old == nil && !closing {
			m.clients[c.id] = c
		}
		m.mu.Unlock()
		switch {
		case closing:
			return &mqtt.Error{Code: mqtt.ServerUnavailable, Reason: stopping}
		case old == nil:
			return nil
		case old.owner.Load() && old.principal != c.principal:
			return &mqtt.Error{Code: mqtt.NotAuthorized, Reason: somebodyElses, Facts: []any{"other", old.peer.Addr, "owner", old.principal}}
		}
		again := time.After(time.Minute)
		if old.principal == c.principal {
			if old.giveWay() {
				m.noteTakeover(c, old.peer.Addr)
			}
		} else {
			again = time.After(10 * time.Millisecond) // it may turn out to be the owner, or not
		}
		select {
		case <-old.whenGone():
		case <-again:
		case <-deadline.C:
			return &mqtt.Error{Code: mqtt.ServerBusy, Reason: "an older connection of the client does not end", Facts: []any{"other", old.peer.Addr}}
		}
	}
}

// forget ends the claim of c.
func (m *Manager) forget(c *Client) {
	m.mu.Lock()
	if m.clients[c.id] == c {
		delete(m.clients, c.id)
	}
	m.mu.Unlock()
	c.markGone()
}

func (m *Manager) now() int64 { return m.opts.Now().UnixMilli() }

// change appends to the changelog and waits until it is durable.
func (m *Manager) change(ch *store.Change) error {
	w := waiter{make(chan error, 1)}
	m.opts.Store.Change(ch, w, 0)
	return <-w.err
}

type waiter struct{ err chan error }

func (w waiter) Appended(_ uint64, _ store.Position, err error) { w.err <- err }
