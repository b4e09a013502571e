package session

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
)

// Manager owns the connected sessions and the shared subscription groups of this process.
type Manager struct {
	env

	takeovers limit.Takeovers
	admission *throttle.Gate // limits the CONNECTs that use the store
	expiries  expiries
	rechecks  rechecks
	judgeNow  chan struct{} // see JudgeNow

	// Locks are taken in this order: link.order; Manager.mu; Groups.mu and Group.mu of package share; link.mu. Leaves are the trie's writer lock, pool.mu and the
	// connection's queue. A message goes from its group to a member, so Group.mu comes before link.mu; UNSUBSCRIBE leaves a group with link.order held.
	mu      sync.Mutex
	clients map[string]*Client // by client id; from before CONNACK until the session's end was written
	closing bool

	ticked   atomic.Int64 // runs of tick, for tests
	recorded []*Client    // memory of checkpoint

	stopped sync.WaitGroup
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
