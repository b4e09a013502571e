package sessionlog

import (
	"strconv"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// stateOf returns the body of a state record, which consists of the key's head followed by its
// session or group, if any. q is the key's queue.
func stateOf(r pebble.Reader, q int, key string, h *head) ([]byte, error) {
	dump, err := dump(r, q, key)
	if err != nil {
		return nil, err
	}
	return view.AppendBytes(view.AppendBytes(nil, h.encode(nil)), dump), nil
}

// isResponsibleLocked reports whether this node is responsible for a key's maintenance, such as
// publishing its will. The responsible node is the key's live owner, or else the node that the
// rendezvous hash selects. readMu must be held.
func (qu *queue) isResponsibleLocked(key string, h *head) bool {
	me := qu.writer.nodeID(qu.number)
	if !qu.serving {
		return false
	}
	if p := qu.peers[h.owner]; h.owner != 0 && (p == nil || !p.fenced) {
		return h.owner == me
	}
	return qu.isChosenLocked(key, me, 0)
}

// Chosen reports whether the rendezvous hash assigns key to this node, among the nodes that it
// believes to be alive. It returns false until this node serves the key's queue.
func (c *Core) Chosen(key string) bool { return c.queues.of(key).isChosen(key, 0) }

// ChosenFor is like Chosen, for a task that one node does for the whole cluster. Only the nodes
// that support the feature take part.
func (c *Core) ChosenFor(f store.Feature) bool {
	key := strconv.Itoa(int(f))
	return c.queues.of(key).isChosen(key, f)
}

func (qu *queue) isChosen(key string, needs store.Feature) bool {
	qu.readMu.Lock()
	defer qu.readMu.Unlock()
	return qu.serving && qu.isChosenLocked(key, qu.writer.nodeID(qu.number), needs)
}

// isChosenLocked implements Chosen for a key in this queue, given this node's ID. needs may be 0.
// readMu must be held.
func (qu *queue) isChosenLocked(key string, me uint64, needs store.Feature) bool {
	best, bestWeight := me, rendezvousWeight(key, me)
	for node, p := range qu.peers {
		w := rendezvousWeight(key, node)
		if !p.fenced && p.version.Supports(needs) && (w > bestWeight || (w == bestWeight && node > best)) {
			best, bestWeight = node, w
		}
	}
	return best == me
}

// rendezvousWeight returns a node's weight for a key. The node with the highest weight is selected.
func rendezvousWeight(key string, node uint64) uint64 {
	return xxhash.Sum64String(key + nodeKey(node))
}
