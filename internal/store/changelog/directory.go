package changelog

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Clients lists the clients of all nodes, those included whose session ends with their connection; see store.Directory.
func (c *Changelog) Clients(q *store.ClientQuery) (found []store.Known, next string, err error) {
	done, err := c.keeper.Use()
	if err != nil {
		return nil, "", err
	}
	defer done()
	c.mu.Lock()
	mine := slices.Clone(c.nodes)
	c.mu.Unlock()
	first := headKey(cmp.Or(q.Prefix, "\x01")) // what begins with a zero is no client (shareName)
	if q.After >= q.Prefix && q.After != "" {
		first = append(headKey(q.After), 0)
	}
	last, looked := q.After, -1
	err = kv.Range(c.db, first, kv.After(headKey(q.Prefix)), func(key, value []byte) error {
		if looked++; q.IsOver(len(found), looked) {
			next = last
			return kv.Stop
		}
		last = string(key[1:])
		if !strings.Contains(last, q.Part) {
			return nil
		}
		var h head
		if err := h.decode(value); err != nil || h.gone {
			return err
		}
		k := store.Known{Client: last, Principal: h.principal, Served: h.owner != 0 && h.owner != mine[c.queueOf(last)]}
		session, err := view.HeadOf(c.db, last)
		if err != nil {
			return err
		}
		if session != nil {
			k.Kept, k.Principal = true, session.Principal
			if !session.Connected {
				k.ExpiresAt = session.Due
			}
		}
		if k.Kept || h.owner != 0 { // else it owes a will
			found = append(found, k)
		}
		return nil
	})
	if err != nil {
		return nil, "", err
	}
	return found, next, nil
}

// CompareClients orders client ids as Clients does.
func (c *Changelog) CompareClients(a, b string) int { return cmp.Compare(a, b) }

// Node is another process that shares the changelog.
type Node struct {
	ID   uint64
	Seen time.Time // when this process heard of it last
}

// Nodes lists the other nodes that live, as far as this one knows.
func (c *Changelog) Nodes() (all []Node) {
	if len(c.queues) == 0 {
		return nil
	}
	c.mu.Lock()
	mine := c.nodes[0]
	c.mu.Unlock()
	q := &c.queues[0]
	q.reading.Lock()
	defer q.reading.Unlock()
	for id, p := range q.peers {
		if id != mine && !p.fenced {
			all = append(all, Node{cmp.Or(p.process, id), p.seen})
		}
	}
	slices.SortFunc(all, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// EachSubscription visits the subscriptions of all stored sessions until visit wants no more.
func (c *Changelog) EachSubscription(visit func(*store.Subscription) (more bool)) error {
	done, err := c.keeper.Use()
	if err != nil {
		return err
	}
	defer done()
	err = view.EachSession(c.db, func(s *store.Session) error {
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
