package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/session/pool"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// watchAgain has the messages for the subscriptions of the stored session handed over again, before it can be live. unroute
// ends that.
func (c *Client) watchAgain(old *store.Session) error {
	subs := make(map[string]*subscription, len(old.Subscriptions))
	var queuedBelow []store.Position
	for i := range old.Subscriptions {
		s := subscriptionOf(&old.Subscriptions[i])
		if s.p2p() && !c.addressed() {
			c.endP2P()
			continue
		}
		ends, err := c.m.opts.Store.Watch(s.Filter)
		if err != nil {
			for _, s := range subs {
				c.m.opts.Store.Unwatch(s.Filter)
			}
			return err
		}
		subs[s.name()] = s
		for _, end := range ends {
			if c.m.opts.Limits.QueuedMessages > 0 && !cursor.Has(queuedBelow, end.Queue) {
				queuedBelow = append(queuedBelow, end)
			}
		}
	}
	c.mu.Lock()
	c.backlog.queuedBelow = queuedBelow
	c.subs.byName = subs
	for _, s := range subs {
		c.authz.limitToReadableLocked(s)
	}
	c.mu.Unlock()
	return nil
}

// resumeSessionLocked takes over the stored session: its subscriptions are routed again, and a task sends first what was sent before and not
// acknowledged, then what was missed.
func (c *Client) resumeSessionLocked(old *store.Session) {
	for _, in := range orderForResend(old.Inflight) {
		c.out.window.Restore(inflight.Entry{Inflight: in, Recorded: true})
	}
	c.out.resend = c.out.window.InOrder()
	c.out.sent2 = old.Sent2
	for _, at := range old.Sent2 {
		c.out.noteBegun2Locked(at)
	}
	c.out.old = old.SentUpTo
	for _, id := range old.Received {
		c.in.received.Set(id, inflight.Stored)
		if c.in.resumed == nil {
			c.in.resumed = map[uint16]bool{}
		}
		c.in.resumed[id] = true
	}
	for _, s := range c.subs.byName {
		if s.share == "" {
			s.Target = c
			c.out.cursors.Resume(s.Start, s.since, c.m.opts.Store.Queues(s.Filter))
			if c.out.offlineSince == 0 || s.since < c.out.offlineSince {
				c.out.offlineSince = s.since
			}
		}
	}
	c.out.rewind(old)
	c.backlog.returning = true
	c.oweAgain()
	c.subs.setMany(c.subs.countFiltersLocked() > 1)
	for _, s := range c.subs.byName {
		if s.share == "" {
			c.routeTo(s)
		}
	}
	c.m.work.ScheduleIn(pool.Backlog, c)
}

// joinAll makes the client a connected member of the groups that it resumed.
func (c *Client) joinAll() {
	for _, s := range c.subs.byName { // the reading goroutine's, as this is
		if s.share != "" {
			c.member.joinGroup(s)
		}
	}
}

// oweAgain owes the retained messages that subscriptions began with and did not get.
func (c *Client) oweAgain() {
	if !c.m.opts.Capabilities.Retain {
		return
	}
	for _, s := range c.subs.byName {
		if s.replay {
			c.retained.beginReplayLocked(s).routed = true // in a moment, and nothing is sent before that
		}
	}
}

// rewind puts every cursor back to the stored cursor.
func (out *sender) rewind(old *store.Session) {
	for _, at := range old.Cursor {
		p := out.cursors.At(at.Queue)
		p.Live, p.Next, p.Since = false, at.Offset, 0
	}
}
