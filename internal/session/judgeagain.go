package session

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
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
	start := time.Now()
	for _, c := range m.allClients() {
		if !c.live.Load() || !all && start.Before(c.judged.again) {
			continue
		}
		slots <- struct{}{}
		if failed.Load() != nil {
			break
		}
		running.Go(func() {
			if err := c.judgeConnected(); err != nil && c.live.Load() {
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

// judgeConnected asks about all that a connected client has subscribed to, and its will.
func (c *Client) judgeConnected() error {
	c.mu.Lock()
	var asked []auth.Question
	for _, s := range c.subs {
		asked = append(asked, c.questionAbout(s))
	}
	will := c.will
	clear(c.judged.reads.answers)
	c.mu.Unlock()
	refused, err := c.askAll(asked)
	if err != nil {
		return err
	}
	c.settle(asked, refused, true)
	if will != nil && !will.Granted {
		allowed, _, err := c.ask(c.judged.ctx, &auth.Question{Action: acl.Publish, Topic: will.Topic, QoS: will.QoS, Retain: will.Retain})
		if err != nil {
			return err
		}
		c.judged.noWill.Store(!allowed)
	}
	c.judged.again = time.Now().Add(c.m.opts.JudgeAgain)
	return nil
}
