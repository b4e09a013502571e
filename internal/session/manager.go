package session

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Manager owns the connected sessions and the shared subscription groups of this node.
type Manager struct {
	env

	takeovers      limit.Takeovers
	admission      *throttle.Semaphore // limits the CONNECTs that use the store
	expiries       expiries
	listed         listedClients
	expired        atomic.Int64 // see ExpiredSessions
	counting       backlogCounting
	held           atomic.Int64 // the subscriptions that wait for room on the disk
	rechecks       rechecks
	consumers      consumers
	eventWills     *eventWills
	withdrawn      withdrawnWills
	usedNames      usedNames
	disconnected   atomic.Bool   // a shutdown has reached its last clients
	reauthorizeNow chan struct{} // see ReauthorizeNow

	// Locks are taken in this order:
	//
	//	1. link.changeMu
	//	2. Manager.mu
	//	3. suspensions.mu, then share.Groups.mu, then share.Group.mu
	//	4. link.mu
	//
	// Group.mu comes before link.mu because a group passes messages to its members. It comes after
	// link.changeMu because UNSUBSCRIBE leaves a group with that lock held. The trie's writer lock,
	// pool.Pool.mu, activeClients.mu and the locks of the connection come last.
	mu sync.Mutex
	// by client ID, from before CONNACK until the end of the connection is stored
	clients  map[string]*Client
	closing  bool
	impaired store.Impairment

	active  activeClients
	ticked  atomic.Int64 // counts the ticks, for tests
	visited []*Client    // reused by checkpoint

	stopped sync.WaitGroup
}

// Stats returns the Manager's live counters.
func (m *Manager) Stats() *Stats { return &m.stats }

// Connected returns the number of clients that hold a client ID on this node. This includes clients
// whose connection has ended but whose session is still being stored.
func (m *Manager) Connected() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.clients)
}

// allClients returns the clients that have claimed a client ID.
func (m *Manager) allClients() []*Client {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.allClientsLocked()
}

func (m *Manager) allClientsLocked() []*Client {
	return slices.AppendSeq(make([]*Client, 0, len(m.clients)), maps.Values(m.clients))
}
