package session

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// watchSubscriptions loads the subscriptions of a stored session and calls Store.Watch for their
// filters. This must happen before the session can switch to live delivery. The unroute method
// undoes it.
func (c *Client) watchSubscriptions(old *store.Session) error {
	// Watch may block, so the set is built without the lock, and installed once it is complete.
	var subs subscriptionSet
	for _, e := range old.Ended().All() {
		subs.putEnded(e)
	}

	var queuedBelow []store.Position
	for sub := range old.Filters() {
		s := subscriptionOf(sub)
		if s.p2p() && !c.receivesP2P() {
			c.endP2P()
			continue
		}

		ends, err := c.m.opts.Store.Watch(s.Filter)
		if err != nil {
			// unroute cannot undo the earlier watches, because they are not in c.subs.
			for _, watched := range subs.all {
				c.m.opts.Store.Unwatch(watched.Filter)
			}
			return err
		}
		subs.put(s)

		// The queue limit applies only to the messages that arrived while the client was offline,
		// so the first end that was seen in each queue counts.
		if c.policy.queuedMessages > 0 {
			queuedBelow = appendNewQueues(queuedBelow, ends)
		}
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.backlog.limitQueueLocked(queuedBelow, 0)
	c.subs = subs
	for _, s := range subs.all {
		c.authz.limitToReadableLocked(s)
	}
	return nil
}

// appendNewQueues appends the positions whose queues are not in list yet.
func appendNewQueues(list, positions []store.Position) []store.Position {
	for _, at := range positions {
		if !cursor.Has(list, at.Queue) {
			list = append(list, at)
		}
	}
	return list
}

// resumeSessionLocked restores the state of a stored session and routes its subscriptions. It
// schedules the task, which first resends unacknowledged packets and then catches up.
func (c *Client) resumeSessionLocked(old *store.Session) {
	c.out.resumeLocked(old)
	for _, id := range old.Received {
		c.in.resumeLocked(id)
	}
	c.in.inheritLocked(old.InheritedIDs())
	c.recountMemoryLocked()
	for _, s := range c.subs.all {
		if s.share == "" {
			s.Target = c
		}
	}
	c.backlog.noteReturningLocked()
	c.resumeReplays()
	c.subs.setMany(c.subs.countFiltersLocked() > 1)
	for _, s := range c.subs.all {
		if s.share == "" {
			c.routeTo(s)
		}
	}
	c.m.work.ScheduleIn(c.taskQueue(true), c)
}

// rejoinGroups makes the client a connected member of the groups that its resumed session
// subscribes to, unless it may no longer join them.
func (c *Client) rejoinGroups() {
	// Only the reader goroutine changes the list.
	if !slices.ContainsFunc(c.subs.all, (*subscription).isShared) {
		return
	}
	c.env.suspensions.mu.Lock()
	defer c.env.suspensions.mu.Unlock()
	may := c.authz.perms.Load()
	for _, s := range c.subs.all {
		switch {
		case !s.isShared():
		case may.MayJoin(s.share).Allowed || c.expiry == 0:
			c.env.groups.Join(&c.member, s.share, &s.Subscription, s.Since)
		default:
			c.member.suspend(s)
		}
	}
}

// resumeReplays restarts the replays of retained messages that an earlier connection did not
// finish.
func (c *Client) resumeReplays() {
	if !c.m.opts.Capabilities.Retain {
		return
	}
	for _, s := range c.subs.all {
		if s.replay {
			// the caller routes s before anything is sent
			c.retained.beginReplayLocked(s).routed = true
		}
	}
}
