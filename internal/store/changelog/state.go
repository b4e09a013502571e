package changelog

import (
	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// stateOf is the body of a kindState record: the head, and the session or group if there is one. q is the queue of the name.
func stateOf(r pebble.Reader, q int, name string, h *head) ([]byte, error) {
	dump, err := dump(r, q, name)
	if err != nil {
		return nil, err
	}
	return view.AppendBytes(view.AppendBytes(nil, h.encode(nil)), dump), nil
}

// isMine says whether this node is to renew a name.
func (c *Changelog) isMine(name string, h *head) bool {
	qu := &c.queues[c.queueOf(name)]
	qu.reading.Lock()
	defer qu.reading.Unlock()
	return c.isMyName(name, h)
}

// isMyName is isMine for who holds the reading of the name's queue.
func (c *Changelog) isMyName(name string, h *head) bool {
	q := c.queueOf(name)
	qu := &c.queues[q]
	c.mu.Lock()
	me := c.nodes[q]
	c.mu.Unlock()
	if !qu.begun {
		return false
	}
	if p := qu.peers[h.owner]; h.owner != 0 && (p == nil || !p.fenced) {
		return h.owner == me
	}
	return qu.isChosenLocked(name, me)
}

// Chosen says whether this node is the one that a name falls to, among those that live as far as it knows. While it knows of none, none is.
func (c *Changelog) Chosen(name string) bool {
	q := c.queueOf(name)
	qu := &c.queues[q]
	qu.reading.Lock()
	defer qu.reading.Unlock()
	c.mu.Lock()
	me := c.nodes[q]
	c.mu.Unlock()
	return qu.begun && qu.isChosenLocked(name, me)
}

// isChosenLocked is Chosen for a name of the queue, in which this node is me. qu.reading is held.
func (qu *queue) isChosenLocked(name string, me uint64) bool {
	best, most := me, weigh(name, me)
	for node, p := range qu.peers {
		if w := weigh(name, node); !p.fenced && (w > most || w == most && node > best) {
			best, most = node, w
		}
	}
	return best == me
}

// weigh is a rendezvous hash.
func weigh(name string, node uint64) uint64 {
	return xxhash.Sum64String(name + nodeName(node))
}
