package session

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/invariant"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// tick runs the periodic housekeeping. Its main job is to store the progress of sessions and
// groups.
func (m *Manager) tick() {
	var last []store.Position
	var drops dropLog
	m.everyInterval(func() {
		last = m.checkpoint(last)
		m.groups.Save()
		m.wakePayloadWaiters()
		drops.logDrops(m)
		m.connections.Prune(m.opts.Now())
		m.ticked.Add(1)
	})
}

// everyInterval calls the given function once per ProgressInterval, until the Manager is closed or
// the store fails.
func (m *Manager) everyInterval(do func()) {
	t := syncutil.NewTicker(m.opts.Limits.ProgressInterval)
	defer t.Stop()
	for {
		select {
		case <-m.stop:
			return
		case <-m.opts.Store.Failed():
			return
		case <-t.C:
			do()
		}
	}
}

// checkpoint writes a single Checkpoint change for all sessions that are keeping up, and separate
// Progress changes for the sessions that would delay the checkpoint. It takes the previous
// checkpoint and returns the new one.
//
// It must read the router's offsets before it lists the active clients. The router locks a client
// to deliver a message, which makes the client active, and only then advances its offset. A client
// that is not listed has therefore finished all of its messages below those offsets.
func (m *Manager) checkpoint(last []store.Position) []store.Position {
	var v []store.Position
	for _, q := range m.opts.Store.Queues("#") {
		v = append(v, store.Position{Queue: q, Offset: m.opts.Router.Done(q)})
	}
	slices.SortFunc(v, func(a, b store.Position) int { return cmp.Compare(a.Queue, b.Queue) })
	now := m.now()
	m.visited, _ = m.active.appendTo(m.visited[:0])
	if invariant.Enabled {
		m.checkIdleClients(v, now)
	}
	for _, c := range m.visited {
		c.checkpoint(v, now)
	}
	clear(m.visited)
	if !slices.Equal(v, last) {
		m.opts.Store.Change(&store.Change{Kind: store.Checkpoint, Cursor: v}, nil, 0)
	}
	return v
}

// checkpoint adds an active client to the checkpoint v, and makes it idle if it has nothing to do.
func (c *Client) checkpoint(v []store.Position, now int64) {
	if c.holding() == holdsSession {
		// This also keeps the client active while one of its changes is on its way to the store,
		// where a later checkpoint could overtake it.
		c.changeMu.Lock()
		defer c.changeMu.Unlock()
		c.out.progress.save(v, now)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if invariant.Enabled && c.isLive() {
		c.out.checkInvariantsLocked()
	}
	if c.isIdleLocked() {
		c.m.active.makeIdleLocked(c)
	}
}

// dropLog logs periodic summaries of dropped messages. One line per message would let clients fill
// the disk.
type dropLog struct {
	logged [drop.Reasons]int64
	last   time.Time
}

func (d *dropLog) logDrops(m *Manager) {
	const interval = 10 * time.Second
	now := m.opts.Now()
	if now.Sub(d.last) < interval {
		return
	}
	var args []any
	for r := range drop.Reasons {
		if n := m.stats.Dropped.Count(r); n != d.logged[r] && r.LogField() != "" {
			args = append(args, slog.Int64(r.LogField(), n-d.logged[r]))
			d.logged[r] = n
		}
	}
	if args != nil {
		d.last = now
		m.opts.Log.Warn("messages dropped", args...)
	}
}
