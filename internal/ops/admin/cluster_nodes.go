package admin

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// rosterInterval is how often the session log is checked for deaths while nobody asks.
	rosterInterval = time.Second
	// newsInterval keeps a node whose readiness flaps from multiplying its announcements.
	newsInterval = time.Minute
)

// membership is the part of a Cluster that feeds the roster.
type membership struct {
	stopping     atomic.Bool
	stopWatching func() // nil on a standalone broker

	// refreshMu keeps the observations in order. It precedes rosterMu, and is separate because
	// ClusterOptions.Peers can wait for the readers of the session log.
	refreshMu sync.Mutex
	rosterMu  sync.Mutex
	roster    roster
}

func (c *Cluster) startWatching() {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { c.watchNodes(ctx) })
	c.stopWatching = func() {
		cancel()
		running.Wait()
	}
}

// watchNodes notices the ends of other nodes, and announces a new ID or readiness of this one. Its
// other problems take more work to find, so they wait for the next regular announcement.
func (c *Cluster) watchNodes(ctx context.Context) {
	lastID, wasReady := c.self().id, true
	var announcedAt time.Time
	for syncutil.Sleep(ctx, rosterInterval) {
		c.refreshRoster()

		id, ready := c.self().id, c.local.opts.Ready() == nil
		if id != lastID || (ready != wasReady && time.Since(announcedAt) >= newsInterval) {
			c.exchange.Announce()
			announcedAt = time.Now()
		}
		lastID, wasReady = id, ready
	}
}

func (c *Cluster) announceStop() {
	c.stopping.Store(true)
	c.endDrain() // the shutdown disconnects the remaining devices
	c.announce()
}

func (c *Cluster) announce() {
	if !c.IsStandalone() {
		c.exchange.Announce()
	}
}

func (c *Cluster) hear(a peers.Announcement) {
	s, ok := parseStatus(a.Status)
	if !ok {
		c.exchange.Stats().Dropped.Add(1)
		return
	}

	c.rosterMu.Lock()
	defer c.rosterMu.Unlock()
	if e := c.roster.entries[store.RunOf(a.Node)]; e == nil || e.status.SettingsDigest != s.SettingsDigest {
		c.comparer.hurry()
	}
	c.roster.hear(a.Node, &s, a.Last, time.Now())
}

// refreshRoster returns the other nodes, and whether this node is up to date with the session log.
func (c *Cluster) refreshRoster() (others []rosterEntry, current bool) {
	c.refreshMu.Lock()
	now := time.Now()
	records, current := c.local.opts.Cluster.Peers()
	isDeaf := c.channelErr() != nil
	c.rosterMu.Lock()
	if isDeaf || now.Sub(c.roster.observedAt) > peers.Interval { // or it was paused
		c.roster.deafAt = now
	}
	changes := c.roster.observe(records, current, now)
	others = c.roster.list(now)
	c.rosterMu.Unlock()
	c.refreshMu.Unlock()

	for _, change := range changes {
		c.recordChange(change)
	}
	return others, current
}

// lastDeaf returns when refreshRoster last found this node paused, behind in the session log, or
// unable to hear the others.
func (c *Cluster) lastDeaf() time.Time {
	c.rosterMu.Lock()
	defer c.rosterMu.Unlock()
	return c.roster.deafAt
}

func (c *Cluster) recordChange(change nodeChange) {
	if change.what == nodeTimedOut {
		c.local.opts.Log.Warn("a running node timed out in a part of the session log",
			"slowNode", change.node.ID, "slowNodeName", change.node.Name, "hint", "check its connections to the RocketMQ brokers")
		return
	}

	e := Event{What: change.what, About: change.node.Label()}
	if change.what == eventNodeDied {
		e.Reason, e.Hint = "its heartbeats timed out", "its clients can resume their sessions on the other nodes"
		c.local.opts.Log.Warn("node declared dead because its heartbeats timed out",
			"deadNode", change.node.ID, "deadNodeName", change.node.Name, "hint", e.Hint)
	}
	c.local.opts.History.RecordAction(e)
}

func (c *Cluster) channelErr() error {
	if c.IsStandalone() {
		return nil
	}
	return c.local.opts.Cluster.Channel.Err()
}

// members returns the nodes that may have clients or can answer, beginning with this one.
func (c *Cluster) members() []member {
	all := []member{c.self()}
	if c.IsStandalone() {
		return all
	}

	others, _ := c.refreshRoster()
	now, channelErr := time.Now(), c.channelErr()
	for i := range others {
		if e := &others[i]; e.isAlive() || e.isAnnouncing(now) {
			all = append(all, e.member(channelErr, now))
		}
	}
	return all
}

func (c *Cluster) self() member {
	m := member{NodeRef: NodeRef{Name: c.local.opts.Node}, self: true}
	if !c.IsStandalone() {
		m.id = c.local.opts.Cluster.PeerID()
		m.ID = PeerName(m.id)
	}
	return m
}

// member returns the node that has or had an ID from any queue of the session log. The result has
// the node's current ID.
func (c *Cluster) member(id uint64) member {
	if self := c.self(); store.RunOf(self.id) == store.RunOf(id) {
		return self
	}

	channelErr := c.channelErr()
	c.rosterMu.Lock()
	defer c.rosterMu.Unlock()
	if e := c.roster.entries[store.RunOf(id)]; e != nil {
		return e.member(channelErr, time.Now())
	}
	return member{NodeRef: NodeRef{ID: PeerName(id)}, id: id}
}

func (e *rosterEntry) member(channelErr error, now time.Time) member {
	return member{
		NodeRef: e.ref(now), id: e.id(now), console: e.status.ReachableConsole(), unreachable: e.obstacle(channelErr, now),
		settings: e.status.SettingsDigest,
	}
}

// Stats returns the metrics about the nodes. It does not wait for the session log.
func (c *Cluster) Stats() metrics.Nodes {
	c.rosterMu.Lock()
	defer c.rosterMu.Unlock()
	s := metrics.Nodes{Announcing: 1, Deaths: c.roster.deaths, Ignored: c.roster.ignored}
	if !c.IsStandalone() {
		s.Exchange = c.exchange.Stats()
	}

	now := time.Now()
	for _, e := range c.roster.entries {
		switch {
		case e.isAnnouncing(now):
			s.Announcing++
		case e.isAlive():
			s.Silent++
		case e.record.Fate == store.NodeDead:
			s.Dead++
		}
	}
	return s
}
