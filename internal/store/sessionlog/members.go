package sessionlog

import (
	"cmp"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Members lists the other nodes for operators, including the IDs that have been fenced.
// current is false if this node cannot read its own heartbeats, so that the list may be outdated.
//
// The list comes from a single queue, because a node can have different process IDs in different
// queues (process.go). Unlike Nodes, Members uses another queue while the first is unavailable.
func (c *Core) Members() (all []store.NodeRecord, current bool) {
	var chosen nodeTable
	fences := fenceSummary{byProcess: map[uint64]peer{}, lastTimeout: map[uint64]time.Time{}}
	for q := range c.queues {
		table := c.queues[q].copyNodeTable()
		// A current table is kept, or the IDs would change with whichever queue was read last.
		isBetter := !chosen.current && table.readAt.After(chosen.readAt)
		if q == 0 || isBetter {
			chosen = table
		}
		fences.add(table.peers)
	}

	for _, p := range chosen.peers {
		if fence, found := fences.byProcess[p.process]; found && c.overrules(&fence, &p) {
			p.fate, p.fencedAt = fence.fate, fence.fencedAt
		}
		if p.fenced && p.fate == store.NodeAlive { // a stored view does not say who fenced a node
			p.fate = store.NodeLeft
		}
		all = append(all, store.NodeRecord{
			ID: p.process, Fate: p.fate, Seen: p.lastSeen, Fenced: p.fencedAt,
			Version: p.version, HasVersion: p.hasHeartbeat(),
			TimedOut: fences.lastTimeout[store.RunOf(p.process)],
		})
	}
	slices.SortFunc(all, func(a, b store.NodeRecord) int { return cmp.Compare(a.ID, b.ID) })
	return all, chosen.current
}

// fenceSummary combines the fences that this node has read in all queues.
type fenceSummary struct {
	byProcess   map[uint64]peer
	lastTimeout map[uint64]time.Time // by run, because a fenced process continues under a new ID
}

// add includes the node table of one queue.
func (s *fenceSummary) add(peers []peer) {
	for _, p := range peers {
		// A node that has left still times out in the queues that it could not reach. That must not
		// make its shutdown look like a crash.
		hasLeft := s.byProcess[p.process].fate == store.NodeLeft
		if p.fate != store.NodeAlive && !hasLeft {
			s.byProcess[p.process] = p
		}
		if run := store.RunOf(p.process); p.fate == store.NodeDead && p.fencedAt.After(s.lastTimeout[run]) {
			s.lastTimeout[run] = p.fencedAt
		}
	}
}

// IsCurrent reports whether this node reads its own heartbeats in every queue. Otherwise, its view
// may lack clients that have connected to other nodes.
func (c *Core) IsCurrent() bool {
	for q := range c.queues {
		if !c.queues[q].isCurrent() {
			return false
		}
	}
	return true
}

func (qu *queue) isCurrent() bool {
	qu.readMu.Lock()
	defer qu.readMu.Unlock()
	return qu.readsOwnHeartbeatsLocked(qu.opts.Now())
}

// overrules reports whether a process's fence in one queue says more than its entry p in another.
// A queue that returns from an outage still lists the nodes that ended meanwhile, and then declares
// them dead even if they left. But a node that timed out in only one queue is still running.
func (c *Core) overrules(fence, p *peer) bool {
	slack := 2 * c.opts.HeartbeatInterval.Milliseconds()
	switch {
	case fence.fate != store.NodeLeft:
		return fence.time-p.time > slack
	case p.fenced: // An impaired node may return with a process ID that has left another queue.
		return p.lastHeartbeat-fence.time <= slack
	}
	return fence.time >= p.time
}

// nodeTable is a copy of what one queue knows about the other nodes.
type nodeTable struct {
	peers   []peer
	readAt  time.Time // when this node last read its own heartbeat
	current bool
}

func (qu *queue) copyNodeTable() nodeTable {
	qu.readMu.Lock()
	defer qu.readMu.Unlock()
	if !qu.serving { // the table describes some moment in the past
		return nodeTable{}
	}

	table := nodeTable{readAt: qu.heartbeats.lastReadAt, current: qu.readsOwnHeartbeatsLocked(qu.opts.Now())}
	self := store.RunOf(qu.writer.nodeID(qu.number))
	for id, p := range qu.peers {
		if store.RunOf(id) == self {
			continue
		}
		entry := *p
		entry.process = cmp.Or(p.process, id)
		table.peers = append(table.peers, entry)
	}
	return table
}
