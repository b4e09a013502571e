package share

import (
	"maps"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// IsIdle reports whether the named group exists, and has no connected member on any node.
func (gs *Groups) IsIdle(name string) (bool, error) {
	if gs.clustered {
		whole, err := gs.opts.Store.WholeShare(name)
		return whole != nil && whole.Members == 0, err
	}

	g := gs.find(name)
	if g == nil {
		return false, nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.members) == 0, nil
}

// Progress is store.Shares.WholeShare for either store. On a standalone node, it is more recent
// than the stored progress, which may be a tick behind.
func (gs *Groups) Progress(name string) (*store.Share, error) {
	if gs.clustered {
		return gs.opts.Store.WholeShare(name)
	}
	g := gs.find(name)
	if g == nil {
		return nil, nil
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	whole := &store.Share{
		Since: g.since, Members: len(g.members), Redo: slices.Collect(maps.Keys(g.outstanding)),
		QoS2Started: slices.Collect(maps.Keys(g.qos2Started)), Order: store.ShareOrder{Active: g.dispatcher.isOrdered()},
	}
	var lowest []store.Position
	lowest, whole.Order.ByTopic = g.dispatcher.positionsLocked()
	for u := range whole.At {
		whole.At[u] = lowest
	}
	return whole, nil
}
