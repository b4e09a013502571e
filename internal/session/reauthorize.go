package session

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
)

// judgeAgain has the Judge asked again about what connected clients were allowed, when that has held for Options.JudgeAgain, or at once after JudgeNow. While the Judge is
// away, its last answers hold: else its outage would be one of all subscribers.
func (m *Manager) judgeAgain() {
	var look <-chan time.Time
	if every := m.opts.JudgeAgain; every > 0 {
		t := time.NewTicker(max(every/10, time.Millisecond))
		defer t.Stop()
		look = t.C
	}
	for {
		select {
		case <-m.stop:
			return
		case <-m.judgeNow:
			m.judgeDue(true)
		case <-look:
			m.judgeDue(false)
		}
	}
}

// JudgeNow has the Judge asked about all connected clients soon.
func (m *Manager) JudgeNow() {
	select {
	case m.judgeNow <- struct{}{}:
	default: // it is about to be
	}
}

// judgeDue asks about the clients whose time has come, or all.
func (m *Manager) judgeDue(all bool) {
	var running sync.WaitGroup
	var failed atomic.Pointer[error]
	slots := make(chan struct{}, judgesAtOnce)
	start := m.opts.Now()
	for _, c := range m.allClients() {
		if !c.isLive() || !all && start.Before(c.authz.judged.again) {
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
			if err := c.authz.judgeConnected(will); err != nil && c.isLive() {
				failed.Store(&err)
			}
			<-slots
		})
	}
	running.Wait()
	if err := failed.Load(); err != nil {
		m.log.Warn("permissions of connected clients cannot be asked for again", "err", *err, "hint", "the answers from before hold until then")
	}
}

// SetRules replaces the rules of the file, also for clients that are connected and what they have subscribed to. nil: there is no file.
func (m *Manager) SetRules(rules *acl.Rules) {
	m.rules.Store(rules)
	for _, c := range m.allClients() {
		c.authz.followRules()
	}
}
