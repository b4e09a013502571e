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
	// keys that start with a zero byte are groups (shareName) or hidden sessions
	first := headKey(q.FirstID())
	if q.After >= q.Prefix && q.After != "" {
		first = append(headKey(q.After), 0)
	}
	last, scanned := q.After, -1
	err = kv.Range(c.db, first, kv.PrefixEnd(headKey(q.Prefix)), func(dbKey, value []byte) error {
		if store.IsDelayedKey(dbKey[1:]) { // these keys sort after all client IDs
			return kv.Stop
		}
		scanned++
		if q.ShouldStop(len(found), scanned) {
			next = last
			return kv.Stop
		}
		last = string(dbKey[1:])
		var h head
		if err := h.decode(value); err != nil || h.tombstone {
			return err
		}
		k := store.ClientInfo{Client: last, Principal: h.principal, ConnectedElsewhere: h.owner != 0 && h.owner != self[c.queueOf(last)]}
		if k.ConnectedElsewhere {
			k.Node = processes[h.owner]
		}
		if err := c.describeClient(&k, q.WithFilters); err != nil {
			return err
		}
		// skip the clients that have only a pending will left
		if k.Persistent || h.owner != 0 || store.KindOf(last) == store.KindEvent {
			found = append(found, k)
		}
		return nil
	})
	if err != nil {
		return nil, "", err
	}
	return found, next, nil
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
