package session

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/session/share"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// member is a Client, as the groups of shared subscriptions see it.
type member Client

var _ share.Member = (*member)(nil)

// ID implements share.Member.
func (m *member) ID() string { return m.id }

// IsKept implements share.Member. The reading goroutine's, as joining is.
func (m *member) IsKept() bool { return m.expiry != 0 }

// Joined implements share.Member.
func (m *member) Joined(g *share.Group) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.Contains(m.out.groups, g) {
		m.out.groups = append(m.out.groups, g)
	}
}

// Room implements share.Member.
func (m *member) Room() (free, window int) {
	c := (*Client)(m)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasRoomForGroupsLocked() {
		free = c.countFreeLocked()
	}
	return free, c.sendWindow
}

// Offer implements share.Member.
func (m *member) Offer(rec *store.Record, s *router.Subscription, group string) share.Answer {
	c := (*Client)(m)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.ended || s.Ended:
		return share.Full
	case s.Only != nil && !s.Only(rec.Topic):
		return share.Denied
	}
	read := c.checkReadLocked(rec.Topic)
	if read == readDenied {
		return share.Denied
	}
	d := c.sharedDeliveryLocked(rec, s, group)
	if d.qos == 0 {
		if c.conn.Full() {
			return share.Full
		}
		c.sendQoS0(rec, &d)
		return share.Sent
	}
	if !c.hasRoomForGroupsLocked() || read == readPending {
		return share.Full
	}
	before := c.out.window.Len()
	c.send(rec, &d)
	if c.out.window.Len() > before {
		return share.Pending
	}
	return share.Sent
}

// hasRoomForGroupsLocked is hasRoomLocked for the messages of groups: they also wait for a group's message that was set aside.
func (c *Client) hasRoomForGroupsLocked() bool {
	return c.hasRoomLocked() && !slices.ContainsFunc(c.out.aside, func(e inflight.Entry) bool { return e.Group != "" })
}

// Adopt implements share.Member.
func (m *member) Adopt(group string) (adopted []store.Position) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for e := range m.out.window.All() {
		if e.Group == group && e.QoS == 1 {
			e.Group = ""
			adopted = append(adopted, e.At)
		}
	}
	return adopted
}

// sharedDeliveryLocked is the delivery of rec through the shared subscription s to a group.
func (c *Client) sharedDeliveryLocked(rec *store.Record, s *router.Subscription, group string) delivery {
	d := delivery{qos: min(s.QoS, rec.QoS), retain: s.RetainAsPublished && rec.Retain, group: group}
	if s.ID != 0 {
		c.out.ids = append(c.out.ids[:0], s.ID)
		d.ids = c.out.ids
	}
	return d
}

// joinGroup makes the client a connected member through s.
func (c *Client) joinGroup(s *subscription) *share.Group {
	return c.m.groups.Join((*member)(c), s.share, &s.Subscription, s.since)
}

// leaveGroup ends the membership through s; what is under way is completed [MQTT-3.10.4-3].
func (c *Client) leaveGroup(s *subscription) {
	g := c.m.groups.Leave((*member)(c), s.share)
	if g == nil {
		return
	}
	c.mu.Lock()
	c.out.groups = slices.DeleteFunc(slices.Clone(c.out.groups), func(o *share.Group) bool { return o == g })
	c.mu.Unlock()
}

// leaveGroups ends the connection to all groups; as a stored member the client stays.
func (c *Client) leaveGroups() {
	c.mu.Lock()
	groups := c.out.groups
	back := c.takeSharedLocked()
	stays := c.expiry != 0
	c.mu.Unlock()
	for _, g := range groups {
		g.Leave((*member)(c), !stays)
		g.GiveBack(positionsOf(back[g.Name()]))
		delete(back, g.Name())
		c.settleShared(g, !stays)
	}
	c.m.groups.EndUnused(groups)
	for name, entries := range back {
		if !c.m.groups.GiveBack(name, positionsOf(entries)) {
			c.keepShared(entries)
		}
	}
}

// takeSharedLocked takes what groups handed to this client and another member may have instead out of the window, by group: QoS 1, and
// QoS 2 that was not sent. Nothing is sent any more.
func (c *Client) takeSharedLocked() map[string][]inflight.Entry {
	var back map[string][]inflight.Entry
	for _, e := range c.out.window.InOrder() {
		if e.Group != "" && (e.QoS == 1 || c.expiry != 0 && !e.Recorded) {
			if back == nil {
				back = map[string][]inflight.Entry{}
			}
			c.out.window.Remove(e.PacketID)
			back[e.Group] = append(back[e.Group], e)
		}
	}
	return back
}

func positionsOf(entries []inflight.Entry) []store.Position {
	all := make([]store.Position, len(entries))
	for i := range entries {
		all[i] = entries[i].At
	}
	return all
}

// keepShared puts what was sent back into the window, as the client's own, since the group has ended that it came through: a delivery that began before UNSUBSCRIBE is
// completed [MQTT-3.10.4-3].
func (c *Client) keepShared(entries []inflight.Entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range entries {
		if e.QoS == 1 {
			e.Group = ""
			c.out.window.Restore(e)
		}
	}
}

// settleShared settles the QoS 2 messages of g that a session had under way. They are its own since their delivery began [MQTT-4.8.2-4]: the group has done with
// them, whether they are completed, or dropped with a session that ends here [MQTT-4.8.2-5].
func (c *Client) settleShared(g *share.Group, ends bool) {
	c.mu.Lock()
	entries := c.out.window.InOrder()
	c.mu.Unlock()
	for _, e := range entries {
		if e.Group != g.Name() {
			continue
		}
		if ends {
			c.m.stats.Dropped[DropShared].Add(1)
		}
		g.Acked(e.At)
	}
}

// adoptShared makes the client's own what came through s, which it has left, if the group has ended with that. It returns the record of that; nil: there is nothing.
func (c *Client) adoptShared(s *subscription) *store.Change {
	if s.share == "" || !c.m.groups.Adopt((*member)(c), s.share) {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.progressLocked()
}

// loadGroups brings the groups of shared subscriptions back.
func (m *Manager) loadGroups() (err error) {
	m.groups, err = share.Load(share.Options{
		Store: m.opts.Store, Router: m.opts.Router, Log: m.log, Task: m.newJob,
		Counters: share.Counters{
			Lagging: &m.stats.Lagging, Full: &m.stats.Dropped[DropFull], Lost: &m.stats.MissedOffsets, Ended: &m.stats.Dropped[DropShared],
		},
	})
	return err
}

// GroupStates lists the shared subscriptions that this process knows, in no order.
func (m *Manager) GroupStates() []share.State { return m.groups.States() }

// job is a task that another package runs.
type job struct {
	do   func() (again bool)
	task taskFlag
}

func (j *job) flag() *taskFlag { return &j.task }

func (j *job) run(lane) lane {
	if j.do() {
		return liveLane
	}
	return noLane
}

// newJob returns a function that schedules do; see share.Options.Task.
func (m *Manager) newJob(do func() (again bool)) (schedule func()) {
	j := &job{do: do}
	return func() { m.work.schedule(j) }
}
