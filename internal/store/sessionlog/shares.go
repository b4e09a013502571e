package sessionlog

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// groups decides what this node does in the shared subscription groups, which depends on all
// queues.
type groups struct {
	*env
	view   *localView
	writer *writer
	queues queueSet
	watch  *groupWatch
}

// groupWatch tracks the groups that need action after a delay. Each time in its maps is when this
// node observed the group's condition. Modifying it requires either groupWatch.mu together with
// one queue's readMu, or the readMu of every queue.
type groupWatch struct {
	mu sync.Mutex // no other lock is acquired while it is held

	// Groups with orphaned units. This node takes none of those units until it has read everything
	// that the dead holder wrote to the other queues.
	orphaned map[string]time.Time
	// Groups without connected members. The time is moved forward while offline sessions are still
	// members.
	idle map[string]time.Time
	next time.Time // when to check the groups next

	exchanges map[string]exchanges // by group
}

func newGroupWatch() *groupWatch {
	return &groupWatch{orphaned: map[string]time.Time{}, idle: map[string]time.Time{}, exchanges: map[string]exchanges{}}
}

func (w *groupWatch) note(n *shareChange, now time.Time) {
	note := func(m map[string]time.Time, active bool) {
		if !active {
			delete(m, n.filter)
		} else if _, prev := m[n.filter]; !prev {
			m[n.filter] = now
		}
	}
	note(w.orphaned, n.orphaned)
	note(w.idle, n.idle)
	w.noteExchange(n)
}

// noteSharesLocked updates groupWatch for the groups that have changed. The readMu of their queue
// must be held.
func (w *groupWatch) noteSharesLocked(changes []shareChange, now time.Time) {
	if len(changes) == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range changes {
		w.note(&changes[i], now)
	}
}

// Report appends this node's report about a group to the log; see store.Store.
func (w *writer) Report(r *store.ShareReport, done store.Completion, token uint64) {
	it := queuedChange{done: done, token: token, node: r.Epoch}
	err := view.ValidateName(r.Filter)
	if err == nil {
		it.body = appendReport(nil, r)
		err = w.enqueue(shareName(r.Filter), it)
	}
	if err != nil {
		it.notifyCaller(err)
	}
}

// ShareEpoch returns this node's ID in the group's queue; see store.Store. A fence in another queue
// may be the consequence of an unread fence in this one (process.go), until this queue has accepted
// a later heartbeat.
func (w *writer) ShareEpoch(filter string) (epoch uint64, certain bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	local := &w.local[w.queueOf(shareName(filter))]
	return local.nodeID, local.heartbeatSeq >= w.seqAfterFence
}

// Share returns the state of a group as it concerns this node; see store.Store.
func (g *groups) Share(filter string, seen int64) (*store.Share, error) {
	done, err := g.view.keeper.Use()
	if err != nil {
		return nil, err
	}
	defer done()
	q := g.queueOf(shareName(filter))
	defer g.queues.lockAll()()
	if err := g.writer.checkQueueReady(q); err != nil {
		return nil, fmt.Errorf("group %.200q: %w", filter, err)
	}
	me := g.writer.nodeID(q)
	s, err := shareOf(g.view.db, q, filter)
	if err != nil || s == nil {
		return nil, err
	}
	out := s.part(me, filter, seen, allSupport(g.queues[q].peers, store.FeatureQuotas))
	out.Peers, out.Unsettled = g.watch.exchanges[filter].peersOf(s, me), !g.writer.areAllReady()
	if at, orphaned := g.watch.orphaned[filter]; orphaned &&
		(!g.queues.oldestHeartbeatLocked().After(at) || g.queues.isPartlyFencedLocked(func(int, uint64, *peer) {})) {
		out.Take &^= s.orphanedUnits()
		out.Unsettled = true
	}
	out.QoS2Started, err = view.QoS2Started(g.view.db, filter)
	return out, err
}

// part returns the units that the given node holds, and those that it should give up or take.
// supported says whether all nodes have store.FeatureQuotas.
func (s *share) part(me uint64, filter string, seen int64, supported bool) *store.Share {
	out := &store.Share{Version: s.version, Generation: s.created, Founded: s.start, Since: s.since}
	if n := s.node(me); n != nil {
		out.Members = int(n.members)
	}
	for u := range s.units {
		un := &s.units[u]
		if un.holder != me {
			continue
		}
		out.Mine = out.Mine.With(u)
		out.At[u] = un.cursor
		for _, o := range un.redeliveries {
			if o.since > seen {
				out.Redo = append(out.Redo, o.at)
			}
		}
	}

	assigned := s.assignedUnits(me, filter, supported)
	out.Give, out.Take = out.Mine&^assigned, assigned&s.unitsOf(0)
	s.addOrder(out, me)
	return out
}

func (s *share) orphanedUnits() (us store.Units) {
	for u := range s.units {
		if s.units[u].orphaned {
			us = us.With(u)
		}
	}
	return us
}

// watchShares does the time-driven work for groups: it signals when orphaned units may be taken,
// and deletes unused groups. Neither readMu nor mu may be held.
func (g *groups) watchShares(e *effects) {
	done, err := g.view.keeper.Use()
	if err != nil {
		return
	}
	defer done()
	defer g.queues.lockAll()()
	now, w := g.opts.Now(), g.watch
	if now.Before(w.next) {
		return
	}
	w.next = now.Add(g.opts.HeartbeatInterval)
	caughtUp := g.queues.oldestHeartbeatLocked()
	orphaned := filtersBefore(w.orphaned, caughtUp)
	if len(orphaned) > 0 && !g.queues.fenceEverywhereLocked(now, e) {
		orphaned = nil
	}
	for _, filter := range orphaned {
		delete(w.orphaned, filter)
		e.call(func() { g.opts.Shared(filter) })
	}
	for _, filter := range filtersBefore(w.idle, caughtUp) {
		if g.isGroupUnusedLocked(filter) {
			w.idle[filter] = now // check again soon, in case the record is lost
			e.call(func() { g.endShare(filter) })
		} else {
			w.idle[filter] = now.Add(idleRecheckInterval)
		}
	}
}

// idleRecheckInterval is how long to wait before checking an idle group again, if offline sessions
// are still members or another node is responsible for deleting it.
const idleRecheckInterval = time.Minute

// filtersBefore returns the filters of the groups whose recorded time is earlier than limit. They
// are sorted to keep the simulation deterministic.
func filtersBefore(times map[string]time.Time, limit time.Time) (filters []string) {
	for filter, at := range times {
		if limit.After(at) {
			filters = append(filters, filter)
		}
	}
	slices.Sort(filters)
	return filters
}

// isGroupUnusedLocked reports whether this node should delete an idle group. That requires this
// node to be responsible for the group, and no offline session to be a member. By this point, the
// view includes at least the sessions that were written before the last connected member left.
// readMu must be held.
func (g *groups) isGroupUnusedLocked(filter string) bool {
	h, err := g.view.headOf(shareName(filter))
	if err != nil || !g.queues.of(shareName(filter)).isResponsibleLocked(shareName(filter), &h) {
		return false
	}
	members, err := view.HasMembers(g.view.db, filter)
	return err == nil && !members
}

// endShare appends a record that deletes a group, provided that it still has no members when the
// record is applied.
func (g *groups) endShare(filter string) {
	if err := g.writer.enqueue(shareName(filter), queuedChange{body: []byte{shareEnds}}); err != nil {
		g.log.Warn("failed to delete a shared subscription group; will retry", "group", filter, "err", err)
	}
}

// loadSharesLocked starts watching the groups of a queue that has been read to its end, and calls
// Options.Shared for each. readMu must be held.
func (qu *queue) loadSharesLocked(e *effects) error {
	prefix := queueKey(keyShare, uint16(qu.number))
	now := qu.opts.Now()
	return kv.Each(qu.view.db, prefix, func(dbKey, value []byte) error {
		filter := string(dbKey[len(prefix):])
		s, err := parseShare(value)
		if err != nil {
			return fmt.Errorf("decode shared subscription group %.200q: %w", filter, err)
		}
		qu.watch.noteSharesLocked([]shareChange{{filter, s.hasOrphanedUnits(), len(s.nodes) == 0, s}}, now)
		e.call(func() { qu.opts.Shared(filter) })
		return nil
	})
}
