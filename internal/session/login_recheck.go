package session

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

// rechecks holds the connected clients whose credentials are checked periodically (auth.Recheck),
// with the time of each one's next check.
type rechecks struct {
	mu  sync.Mutex
	due map[*Client]time.Time
	all atomic.Bool // see RecheckNow
}

// schedule adds a client. Its first check is brought forward by a random amount, so that clients
// that connected at the same time are not all checked at the same time.
func (r *rechecks) schedule(c *Client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.due == nil {
		r.due = map[*Client]time.Time{}
	}
	r.due[c] = c.m.opts.Now().Add(c.login.recheck().Interval - rand.N(c.login.recheck().Interval/2))
}

func (r *rechecks) remove(c *Client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.due, c)
}

// takeDue returns the clients whose check is due, and schedules their next one.
func (r *rechecks) takeDue(now time.Time) (clients []*Client) {
	all := r.all.Swap(false)
	r.mu.Lock()
	defer r.mu.Unlock()
	for c, due := range r.due {
		if all || !now.Before(due) {
			clients, r.due[c] = append(clients, c), now.Add(c.login.recheck().Interval)
		}
	}
	return clients
}

// RecheckNow makes every auth.Recheck run at the next tick.
func (m *Manager) RecheckNow() { m.rechecks.all.Store(true) }

func (m *Manager) recheckLoop() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	m.stopped.Go(func() {
		<-m.stop
		cancel()
	})
	tick := syncutil.NewTicker(m.opts.RecheckTick)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			m.recheck(ctx, m.rechecks.takeDue(m.opts.Now()))
		}
	}
}

func (m *Manager) recheck(ctx context.Context, clients []*Client) {
	var running sync.WaitGroup
	defer running.Wait()
	slots := make(chan struct{}, maxParallelChecks)
	for _, c := range clients {
		slots <- struct{}{}
		if ctx.Err() != nil {
			return
		}
		running.Go(func() {
			defer func() { <-slots }()
			switch valid, err := c.login.recheck().Check(ctx); {
			case err == nil && !valid:
				c.login.endLogin(credentialsRevoked())
			case err != nil && ctx.Err() == nil:
				m.log.Warn("failed to recheck a client's credentials; keeping it connected", "err", err)
			}
		})
	}
}
