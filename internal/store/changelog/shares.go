package changelog

import (
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// groupWatch tracks the groups that need action after a delay. Each time in its maps is when this
// node observed the group's condition. Modifying it requires either Changelog.watchMu together with
// one queue's readMu, or the readMu of every queue.
type groupWatch struct {
	// Groups with orphaned units. This node takes none of those units until it has read everything
	// that the dead holder wrote to the other queues.
	orphaned map[string]time.Time
	// Groups without connected members. The time is moved forward while offline sessions are still
	// members.
	idle map[string]time.Time
	next time.Time // when to check the groups next

	relays map[string]relays // by group
}

func newGroupWatch() groupWatch {
	return groupWatch{orphaned: map[string]time.Time{}, idle: map[string]time.Time{}, relays: map[string]relays{}}
}

func (w *groupWatch) note(n *shareNote, now time.Time) {
	note := func(m map[string]time.Time, active bool) {
		if !active {
			delete(m, n.filter)
		} else if _, prev := m[n.filter]; !prev {
			m[n.filter] = now
		}
	}
	note(w.orphaned, n.orphaned)
	note(w.idle, n.idle)
	w.noteRelay(n)
}

// noteSharesLocked updates groupWatch for the groups that have changed. The readMu of their queue
// must be held.
func (c *Changelog) noteSharesLocked(notes []shareNote, now time.Time) {
	if len(notes) == 0 {
		return
	}
	c.watchMu.Lock()
	defer c.watchMu.Unlock()
	for i := range notes {
		c.groupWatch.note(&notes[i], now)
	}
}

// lockQueues locks every queue's readMu, which gives the caller a consistent view across queues.
// The returned function unlocks them.
func (c *Changelog) lockQueues() (done func()) {
	for q := range c.queues {
		c.queues[q].readMu.Lock()
	}
	return func() {
		for q := range c.queues {
			c.queues[q].readMu.Unlock()
		}
	}
}

// Report appends this node's report about a group to the log; see store.Store.
func (c *Changelog) Report(r *store.ShareReport, done store.Completion, token uint64) {
	it := queuedChange{done: done, token: token, node: r.Epoch}
	err := view.ValidateName(r.Filter)
	if err == nil {
		it.body = appendReport(nil, r)
		err = c.enqueue(shareName(r.Filter), it)
	}
	if err != nil {
		it.notifyCaller(err)
	}
}

// ShareEpoch returns this node's ID in the group's queue; see store.Store. A fence in another queue
// may be the consequence of an unread fence in this one (process.go), until this queue has accepted
// a later heartbeat.
func (c *Changelog) ShareEpoch(filter string) (epoch uint64, certain bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	local := &c.local[c.queueOf(shareName(filter))]
	return local.nodeID, local.heartbeatSeq >= c.seqAfterFence
}

// Share returns the state of a group as it concerns this node; see store.Store.
func (c *Changelog) Share(filter string, seen int64) (*store.Share, error) {
	done, err := c.keeper.Use()
	if err != nil {
		return nil, err
	}
	defer done()
	q := c.queueOf(shareName(filter))
	defer c.lockQueues()()
	c.mu.Lock()
	me, ready := c.local[q].nodeID, c.local[q].ready
	c.mu.Unlock()
	if !ready {
		return nil, fmt.Errorf("group %.200q: the session log is still being read: %w", filter, store.ErrUnavailable)
	}
	s, err := shareOf(c.db, q, filter)
	if err != nil || s == nil {
		return nil, err
	}
	out := s.part(me, filter, seen)
	out.Peers, out.Unsettled = c.groupWatch.relays[filter].peersOf(s, me), !c.areAllReady()
	if at, orphaned := c.groupWatch.orphaned[filter]; orphaned &&
		(!c.oldestHeartbeatLocked().After(at) || c.isPartlyFencedLocked(func(int, uint64, *peer) {})) {
		out.Take &^= s.orphanedUnits()
		out.Unsettled = true
	}
	out.QoS2Started, err = view.QoS2Started(c.db, filter)
	return out, err
}

// part returns the units that the given node holds, and those that it should give up or take.
func (s *share) part(me uint64, filter string, seen int64) *store.Share {
	out := &store.Share{Version: s.version, Generation: s.created, Founded: s.start, Since: s.since}
	if n := s.node(me); n != nil {
		out.Members = int(n.members)
	}
	for u := range s.units {
		un := &s.units[u]
		mine, assignee := un.holder == me, s.assignee(filter, u)
		switch {
		case mine && assignee != me:
			out.Give = out.Give.With(u)
		case un.holder == 0 && assignee == me:
			out.Take = out.Take.With(u)
		}
		if !mine {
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

// maxTickets caps how many of a node's members count toward its share of the units.
const maxTickets = 64

// assignee returns the node that should hold unit u, or 0 if no node has members. It uses a
// rendezvous hash in which a node gets one entry, or ticket, for each connected member. All nodes
// and versions must compute the same result.
func (s *share) assignee(filter string, u int) uint64 {
	var best, bestWeight uint64
	unitKey := slices.Concat([]byte(filter), []byte{byte(u)})
	for i := range s.nodes {
		n := &s.nodes[i]
		for ticket := range min(n.members, maxTickets) {
			if w := xxhash.Sum64(slices.Concat(unitKey, []byte(nodeKey(n.id)), []byte{byte(ticket)})); best == 0 || w > bestWeight {
				best, bestWeight = n.id, w
			}
		}
	}
	return best
}

// watchShares does the time-driven work for groups: it signals when orphaned units may be taken,
// and deletes unused groups. Neither readMu nor mu may be held.
func (c *Changelog) watchShares(e *effects) {
	done, err := c.keeper.Use()
	if err != nil {
		return
	}
	defer done()
	defer c.lockQueues()()
	now, w := c.opts.Now(), &c.groupWatch
	if now.Before(w.next) {
		return
	}
	w.next = now.Add(c.opts.HeartbeatInterval)
	caughtUp := c.oldestHeartbeatLocked()
	orphaned := filtersBefore(w.orphaned, caughtUp)
	if len(orphaned) > 0 && !c.fenceEverywhereLocked(now, e) {
		orphaned = nil
	}
	for _, filter := range orphaned {
		delete(w.orphaned, filter)
		e.call(func() { c.opts.Shared(filter) })
	}
	for _, filter := range filtersBefore(w.idle, caughtUp) {
		if c.isGroupUnusedLocked(filter) {
			w.idle[filter] = now // check again soon, in case the record is lost
			e.call(func() { c.endShare(filter) })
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
func (c *Changelog) isGroupUnusedLocked(filter string) bool {
	h, err := c.headOf(shareName(filter))
	if err != nil || !c.isResponsibleLocked(shareName(filter), &h) {
		return false
	}
	members, err := view.HasMembers(c.db, filter)
	return err == nil && !members
}

// endShare appends a record that deletes a group, provided that it still has no members when the
// record is applied.
func (c *Changelog) endShare(filter string) {
	if err := c.enqueue(shareName(filter), queuedChange{body: []byte{shareEnds}}); err != nil {
		c.log.Warn("failed to delete a shared subscription group; will retry", "group", filter, "err", err)
	}
}

// loadSharesLocked starts watching the groups of a queue that has been read to its end, and calls
// Options.Shared for each. readMu must be held.
func (c *Changelog) loadSharesLocked(q int, e *effects) error {
	prefix := queueKey(keyShare, uint16(q))
	now := c.opts.Now()
	return kv.Each(c.db, prefix, func(dbKey, value []byte) error {
		filter := string(dbKey[len(prefix):])
		s, err := parseShare(value)
		if err != nil {
			return fmt.Errorf("decode shared subscription group %.200q: %w", filter, err)
		}
		c.noteSharesLocked([]shareNote{{filter, s.hasOrphanedUnits(), len(s.nodes) == 0, s}}, now)
		e.call(func() { c.opts.Shared(filter) })
		return nil
	})
}
