package session

import (
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/session/pool"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Client represents one network connection. From the moment its CONNECT is accepted until the
// connection ends, it also holds the session of its client ID. All state that outlives the
// connection is in the store.
//
// A Client is composed of parts, each with its own fields, that share one lock, link.mu. A part
// uses only the parts listed before it, except that sender and retainedDelivery use each other.
// Client itself handles CONNECT, SUBSCRIBE and the end of the connection, which involve all of the
// parts.
type Client struct {
	link
	subs     subscriptionSet
	authz    authorizer
	login    login
	in       receiver
	out      sender
	retained retainedDelivery
	backlog  backlog
	member   member

	m    *Manager
	task pool.State
	// charged is what the client counts toward its user's memory; see quota_memory.go.
	charged  atomic.Uint32
	activeAt int32 // 1-based position in activeClients, or 0; guarded by its mutex

	// These fields are set while CONNECT is handled. Only the reader goroutine changes them later.
	keepAlive uint16         // seconds
	migrates  bool           // new subscriptions start at the positions from Options.Missed
	unresumed *store.Session // a stored session that could not be resumed; Closed restores it

	gone chan struct{} // created by whenGone; link.mu guards it
}

func newClient(m *Manager, conn Conn, peer Peer, policy *clientPolicy) *Client {
	c := &Client{m: m}
	l := &c.link
	l.env, l.owner, l.conn, l.peer, l.opened = &m.env, c, conn, peer, m.now()
	l.policy = policy
	c.authz.link, c.authz.subs = l, &c.subs
	c.login.link, c.login.authz = l, &c.authz
	c.in.link, c.in.authz = l, &c.authz
	c.out.init(l, &c.subs, &c.authz, &c.retained)
	c.retained = retainedDelivery{link: l, out: &c.out}
	c.backlog = backlog{link: l, out: &c.out}
	c.member = member{link: l, out: &c.out}
	return c
}

// newPlaceholder returns a Client without a connection. While it is in Manager.clients, no client
// can connect with its ID.
func newPlaceholder(m *Manager, id string) *Client {
	c := newClient(m, nil, Peer{}, m.policies.of(""))
	c.id = id
	c.setPhaseLocked(phaseEnded)
	return c
}

// Deliver implements router.Target.
func (c *Client) Deliver(rec *store.Record, subs []*router.Subscription) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.deliverLocked(rec, subs)
}

// DeliverBatch implements router.BatchTarget.
func (c *Client) DeliverBatch(recs []store.Record, subs []*router.Subscription) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.beginOutputLocked(len(recs))
	for i := range recs {
		c.out.deliverLocked(&recs[i], subs)
	}
	c.endOutputLocked()
}

// stoppedLocked implements linkOwner.
func (c *Client) stoppedLocked() {
	if c.authz.remote != nil {
		c.authz.remote.stop()
	}
	c.in.stopValidationLocked()
	c.out.freezeLocked()
	c.backlog.dropQueryLocked()
	c.retained.cancelWaitsLocked()
	c.in.wake()
}

// permissionsChangedLocked implements linkOwner.
func (c *Client) permissionsChangedLocked(widened bool) {
	if widened {
		c.member.reconsiderGroupsLocked()
	}
	c.out.order.sendCheckedLocked()
	c.out.continueDeliveryLocked()
}

// roomFreedLocked implements linkOwner.
func (c *Client) roomFreedLocked() { c.member.resumeGroupsLocked() }

func (c *Client) hasBacklogLocked() bool {
	return c.out.window.Len() > 0 || c.out.cursors.CountBehind() > 0 || c.out.hasImportedLocked()
}

// TaskState implements pool.Task.
func (c *Client) TaskState() *pool.State { return &c.task }

// Run implements pool.Task. It starts pending QoS 2 deliveries, resends the unacknowledged packets
// of earlier connections, sends retained messages, and then catches up from the log.
func (c *Client) Run(in pool.TaskQueue) (next pool.TaskQueue) {
	defer c.out.order.advanceMarker()
	if !c.out.qos2.recordAll() {
		return pool.None
	}
	c.mu.Lock()
	c.out.releasePayloadsLocked()
	c.member.resumeGroupsLocked() // the payload budget may have scheduled the task
	own, resends := c.taskQueue(c.backlog.returning), c.out.resend.countQueuedLocked() > 0 || c.out.hasImportedLocked()
	c.mu.Unlock()
	wrongQueue := in == pool.Live && own == pool.Backlog
	switch {
	case wrongQueue && resends:
		return own
	case !c.out.resend.sendAll() || !c.out.sendImported(&c.backlog) || !c.retained.replayAll():
		return pool.None
	case wrongQueue || c.backlog.catchUp():
		return own
	}
	return pool.None
}

// Accept returns the Client for a new connection. See the interface named driven for the methods
// that the caller must then call.
func (m *Manager) Accept(conn Conn, peer Peer) *Client {
	return newClient(m, conn, peer, m.policies.of(peer.Listener))
}
