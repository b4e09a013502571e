package sessionlog

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Clients lists the clients of all nodes, including those whose session ends with the connection;
// see store.Directory.
func (c *Core) Clients(q *store.ClientQuery) (found []store.ClientInfo, next string, err error) {
	processes := c.queues.processesByNode()
	done, err := c.keeper.Use()
	if err != nil {
		return nil, "", err
	}
	defer done()
	self := make([]uint64, len(c.queues))
	for q := range self {
		self[q] = c.nodeID(q)
	}

	// The scan covers the heads, because a client whose session ends with the connection may have
	// nothing else in the view.
	last, scanned := q.After, -1
	err = kv.Range(c.db, firstHeadKey(q), kv.PrefixEnd(headKey(q.Prefix)), func(dbKey, value []byte) error {
		if store.IsDelayedKey(dbKey[1:]) { // these keys sort after all client IDs
			return kv.Stop
		}
		scanned++
		if q.ShouldStop(len(found), scanned) {
			next = last
			return kv.Stop
		}
		last = string(dbKey[1:]) // even if it is skipped, so that the next page makes progress

		var h head
		if err := h.decode(value); err != nil || h.tombstone {
			return err
		}
		k := store.ClientInfo{Client: last, Principal: h.principal}
		isConnected := h.owner != 0
		if isConnected && h.owner != self[c.queueOf(last)] {
			k.ConnectedElsewhere, k.Node = true, processes[h.owner]
		}
		if err := c.describeClient(&k, q.WithFilters); err != nil {
			return err
		}

		// Skip a client that has only a pending will left, unless that will is a stored event.
		if k.Persistent || isConnected || store.KindOf(last) == store.KindEvent {
			found = append(found, k)
		}
		return nil
	})
	if err != nil {
		return nil, "", err
	}
	return found, next, nil
}

// firstHeadKey returns the database key at which the page for q starts.
func firstHeadKey(q *store.ClientQuery) []byte {
	if q.After != "" && q.After >= q.Prefix {
		return append(headKey(q.After), 0) // the lowest key that sorts after it
	}
	// FirstID skips the keys that start with a zero byte: groups (shareName) and hidden sessions.
	return headKey(q.FirstID())
}

// describeClient completes k, whose Client field is set, from the client's stored session.
func (v *localView) describeClient(k *store.ClientInfo, withFilters bool) error {
	session, err := view.HeadOf(v.db, k.Client)
	if err != nil || session == nil {
		return err
	}
	k.Persistent, k.Principal, k.ExpiresAt = session.Expiry != 0, session.Principal, session.ExpiresAt
	if withFilters {
		k.Filters, err = view.FiltersOf(v.db, k.Client)
	}
	return err
}

// Began returns the store time of the first record of the session log, in Unix milliseconds.
// Snapshots preserve it, so it distinguishes this cluster from others without any coordination.
func (c *Core) Began() int64 {
	if len(c.queues) == 0 {
		return 0
	}
	q := &c.queues[0]
	q.readMu.Lock()
	defer q.readMu.Unlock()
	return q.firstTime
}

// Node describes another process that shares the session log.
type Node struct {
	ID   uint64
	Seen time.Time // when this process last read one of its heartbeats
}

// Nodes lists the other nodes that this node believes to be alive.
func (c *Core) Nodes() (all []Node) {
	if len(c.queues) == 0 {
		return nil
	}
	self := c.nodeID(0)
	q := &c.queues[0]
	q.readMu.Lock()
	defer q.readMu.Unlock()
	for id, p := range q.peers {
		if id != self && !p.fenced {
			all = append(all, Node{cmp.Or(p.process, id), p.lastSeen})
		}
	}
	slices.SortFunc(all, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// EachSubscription calls visit for each subscription of each stored session, until visit returns
// false.
func (v *localView) EachSubscription(visit func(*store.Subscription) (more bool)) error {
	done, err := v.keeper.Use()
	if err != nil {
		return err
	}
	defer done()
	err = view.EachSession(v.db, func(s *store.Session) error {
		for i := range s.Subscriptions {
			if !visit(&s.Subscriptions[i]) {
				return kv.Stop
			}
		}
		return nil
	})
	if errors.Is(err, kv.Stop) {
		return nil
	}
	return err
}
