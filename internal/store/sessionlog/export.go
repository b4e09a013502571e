package sessionlog

import (
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// WholeShare returns the state of a group on all nodes together, or nil if the group does not
// exist. At holds the cursor of every unit, Redo lists all unacknowledged messages, and Members
// counts all connected members.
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
	return out, nil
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
