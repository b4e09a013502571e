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

// Progress is store.Shares.WholeShare for either store. It returns nil unless the group has a
// member with a persistent session.
func (gs *Groups) Progress(name string) (*store.Share, error) {
	if gs.clustered {
		return gs.opts.Store.WholeShare(name)
	}
	g := gs.find(name)
	if g == nil {
		return nil, nil
	}

	// The stored progress may be a tick behind, so it would include acknowledged messages.
	g.mu.Lock()
	g.dirty = true
	ch := g.takeProgressLocked()
	whole := &store.Share{Since: g.since, Members: len(g.members), QoS2Started: slices.Collect(maps.Keys(g.qos2Started))}
	g.mu.Unlock()
	if ch == nil {
		return nil, nil
	}
	gs.opts.Store.Change(ch, nil, 0) // a change that has been taken must be stored

	whole.Redo = ch.Outstanding
	for u := range whole.At {
		whole.At[u] = ch.Cursor
	}
	if ch.Ordered != nil {
		whole.Order.ByTopic = &ch.Ordered.ByTopic
	}
	return whole, nil
}
