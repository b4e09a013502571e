package sessionlog

import (
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// WholeShare implements store.Shares.
func (v *localView) WholeShare(filter string) (*store.Share, error) {
	done, err := v.keeper.Use()
	if err != nil {
		return nil, err
	}
	defer done()
	q := v.queueOf(shareName(filter))
	s, err := shareOf(v.db, q, filter)
	if err != nil || s == nil {
		return nil, err
	}
	out := &store.Share{Version: s.version, Generation: s.created, Founded: s.start, Since: s.since, Redo: s.pending()}
	for u := range s.units {
		out.At[u] = s.units[u].cursor
	}
	for i := range s.nodes {
		out.Members += int(s.nodes[i].members)
	}
	out.Order = store.ShareOrder{Active: s.order.active, ByTopic: s.order.byTopic}
	out.QoS2Started, err = view.QoS2Started(v.db, filter)
	return out, err
}

// GroupMembers implements store.Shares.
func (v *localView) GroupMembers(filter, after string, max int) ([]string, error) {
	done, err := v.keeper.Use()
	if err != nil {
		return nil, err
	}
	defer done()
	return view.GroupMembers(v.db, filter, after, max)
}

// CheckComplete returns an error unless this node has the current state of every queue, and
// therefore knows all sessions.
func (c *Core) CheckComplete() error {
	for q := range c.queues {
		if err := c.checkQueueReady(q); err != nil {
			return err
		}
		if err := c.whyUnavailable(q); err != nil {
			return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
		}
	}
	return nil
}
