package session

import "sync"

// listedClients indexes the clients that have auth.Identity.Listed by their user, so that the cost
// of a revocation does not depend on the size of the fleet.
type listedClients struct {
	mu     sync.Mutex
	byUser map[string][]*Client
}

func (l *listedClients) add(c *Client) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byUser == nil {
		l.byUser = map[string][]*Client{}
	}
	l.byUser[c.principal] = append(l.byUser[c.principal], c)
	c.listedAt = int32(len(l.byUser[c.principal]))
}

func (l *listedClients) remove(c *Client) {
	l.mu.Lock()
	defer l.mu.Unlock()
	all, at := l.byUser[c.principal], c.listedAt
	if at == 0 {
		return
	}
	last := len(all) - 1
	all[at-1], all[last].listedAt = all[last], at
	all[last], c.listedAt = nil, 0
	l.byUser[c.principal] = all[:last]
	if last == 0 {
		delete(l.byUser, c.principal)
	}
}

// RecheckUser is like RecheckLogins for the clients of one user of the auth.UserList.
func (m *Manager) RecheckUser(name string) {
	m.listed.mu.Lock()
	clients := append([]*Client(nil), m.listed.byUser[name]...)
	m.listed.mu.Unlock()
	recheckLogins(clients)
}
