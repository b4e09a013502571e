package session

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// tick runs the periodic housekeeping. Its main jobs are to store the progress of sessions and
// groups, and to remove expired sessions.
func (m *Manager) tick() {
	var last []store.Position
	var drops dropLog
	m.everyInterval(func() {
		last = m.checkpoint(last)
		m.groups.Save()
		if !m.wills.InGrace() {
			m.sweep()
		}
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
func (m *Manager) checkpoint(last []store.Position) []store.Position {
	var v []store.Position
	for _, q := range m.opts.Store.Queues("#") {
		v = append(v, store.Position{Queue: q, Offset: m.opts.Router.Done(q)})
	}
	slices.SortFunc(v, func(a, b store.Position) int { return cmp.Compare(a.Queue, b.Queue) })
	now := m.now()
	m.recorded = m.recordedClients(m.recorded[:0])
	for _, c := range m.recorded {
		c.out.progress.save(v, now)
	}
	clear(m.recorded)
	if !slices.Equal(v, last) {
		m.opts.Store.Change(&store.Change{Kind: store.Checkpoint, Cursor: v}, nil, 0)
	}
	return v
}

// recordedClients appends the clients that have a stored session to the given slice. This includes
// clients whose connection has ended but whose Detach is not stored yet.
func (m *Manager) recordedClients(all []*Client) []*Client {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.clients {
		if c.holding() == holdsSession {
			all = append(all, c)
		}
	}
	return all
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
