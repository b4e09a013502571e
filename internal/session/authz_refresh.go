package session

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

// reauthorizeLoop asks the authorization server about each connected client again after
// Options.ReauthorizeInterval, and about all clients after ReauthorizeNow. While the server is
// unavailable, its last decisions remain in effect, because an outage would otherwise stop delivery
// to every subscriber.
func (m *Manager) reauthorizeLoop() {
	var tick <-chan time.Time
	if every := m.opts.ReauthorizeInterval; every > 0 {
		t := syncutil.NewTicker(max(every/10, time.Millisecond))
		defer t.Stop()
		tick = t.C
	}
	for {
		select {
		case <-m.stop:
			return
		case <-m.reauthorizeNow:
			m.reauthorizeDue(true)
		case <-tick:
			m.reauthorizeDue(false)
		}
	}
}

// ReauthorizeNow requests that all connected clients be reauthorized. It does not wait for the
// result.
func (m *Manager) ReauthorizeNow() {
	syncutil.Wake(m.reauthorizeNow) // a request is already pending
}

// reauthorizeDue reauthorizes the clients that are due, or every client if all is set. It stops at
// the first failure.
func (m *Manager) reauthorizeDue(all bool) {
	var running sync.WaitGroup
	var failed atomic.Pointer[error]
	slots := make(chan struct{}, maxParallelChecks)
	start := m.opts.Now()
	for _, c := range m.allClients() {
		if !c.isLive() || c.authz.remote == nil || (!all && start.Before(c.authz.remote.nextCheck)) {
			continue
		}
		slots <- struct{}{}
		if failed.Load() != nil {
			break
		}
		running.Go(func() {
			c.mu.Lock()
			will := c.will
			c.mu.Unlock()
			if err := c.authz.reauthorize(will); err != nil && c.isLive() {
				failed.Store(&err)
			}
			<-slots
		})
	}
	running.Wait()
	if err := failed.Load(); err != nil {
		m.log.Warn("failed to reauthorize connected clients", "err", *err,
			"hint", "the previous decisions remain in effect until the authorization server responds")
	}
}

// SetRules replaces the ACL rules of the named entries of Options.Listeners, or Options.Rules if
// none is named. It applies them to connected clients and their existing subscriptions. nil means
// that there is no ACL file.
func (m *Manager) SetRules(rules *acl.Rules, listeners ...string) {
	if len(listeners) == 0 {
		listeners = []string{""}
	}
	for _, name := range listeners {
		m.policies[name].rules.Store(rules)
	}
	for _, c := range m.allClients() {
		c.applyRulesToGroups()
	}
	m.wakeSuspensionSearch()
}
