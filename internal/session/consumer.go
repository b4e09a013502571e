package session

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/waiting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A consumer is a named position in the log that the broker reads itself: a bridge, a webhook or a
// subscription of the embedding program. It is stored as a persistent session. The operator has
// configured it, so it is trusted: authentication, permissions, bans, quotas and the limit on
// session expiry do not apply to it. See newConsumerPolicy.

// ConsumerOptions describe a consumer's session.
type ConsumerOptions struct {
	Name      string          // follows store.ConsumerPrefix in the client ID
	Filters   map[string]byte // with their QoS
	Replay    bool            // a new filter begins with the retained messages
	Window    int             // the number of unacknowledged QoS 1 and 2 messages
	MaxQueued int             // see QueueLimit; 0 means no limit
	Expiry    uint32          // the Session Expiry Interval
	// Holdup implements Client.Holdup. It may be nil, and is called with no lock held.
	Holdup func(topic string) *waiting.Holdup

	// Each of these has a cost per message, so a consumer asks only for what it uses.
	WantsStoredAt           bool // set Delivery.StoredAt
	WantsMissed             bool // collect the topics for Consumer.TakeMissed
	WantsRetainedPublishers bool // look up who published the retained messages of a replay
}

// Consumer is the attached session of a consumer. Only one goroutine may use it, except for State.
type Consumer struct {
	*Client
	// Before is the stored session as Attach found it. It is empty if the session is new.
	Before store.Session
	// Skipped counts the pending messages that Attach dropped because no filter matches them now.
	Skipped int64
	Queue   QueueLimit

	opts    ConsumerOptions
	inbox   consumerInbox
	ends    []store.Position // where the queues ended when Attach returned
	settled bool             // the subscriptions are exactly opts.Filters
	acks    inputBatch
	packet  []byte
	closed  bool

	// A lookup of retained messages waits for a lagging view until the consumer stops or its
	// session ends, because a bridge cannot postpone its decision about a message.
	lookups    context.Context
	endLookups context.CancelFunc

	importedErr error // why EachImportedChange has not seen the whole imported backlog
}

// Attach opens the session of a consumer, and applies any change of its filters. It takes the
// session over if another node has it. ctx also limits later lookups. The caller must call Close.
func (m *Manager) Attach(ctx context.Context, o ConsumerOptions) (*Consumer, error) {
	c := &Consumer{opts: o, Queue: QueueLimit{limit: o.MaxQueued}}
	c.Queue.applies.Store(true)
	c.lookups, c.endLookups = context.WithCancel(ctx)
	c.inbox = consumerInbox{owner: c, wake: make(chan struct{}, 1), ended: make(chan struct{})}
	peer := Peer{Addr: netip.MustParseAddrPort("127.0.0.1:0"), Listener: store.ConsumerPrincipal}
	c.Client = newClient(m, &c.inbox, peer, newConsumerPolicy(&m.opts))
	c.version = mqtt.V5
	c.out.window.setLimit(o.Window)
	c.id, c.principal = store.ConsumerPrefix+o.Name, store.ConsumerPrincipal
	c.origin = xxhash.Sum64String(c.id)
	old, err := c.takeSession()
	if err == nil {
		err = c.resumeWithFilters(ctx, old)
	}
	if err != nil {
		c.Close(err)
		return nil, err
	}
	c.ends = c.findEnds()
	c.inbox.open()
	return c, nil
}

// takeSession makes this node the owner of the session, and returns it unless it is new.
func (c *Consumer) takeSession() (*store.Session, error) {
	if fault := c.m.claim(c.Client); fault != nil {
		return nil, fault
	}
	c.mu.Lock()
	c.acquire(holdsClientID)
	c.mu.Unlock()
	// A client may have used the ID before the consumer was configured. It loses the ID even if it
	// is connected.
	before, err := c.m.opts.Store.Load(c.id)
	if err == nil && before != nil && before.Principal != c.principal {
		if err := c.deleteOtherUsersSession(before, 0); err != nil {
			return nil, err
		}
		before = nil
	}
	old, err := c.m.connectOver(before, &store.Change{Kind: store.Connect, Client: c.id, Principal: c.principal, Expiry: c.opts.Expiry})
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expiry = c.opts.Expiry
	c.acquire(holdsSession)
	return old, nil
}

// findEnds returns where the queues of the session's subscriptions end.
func (c *Consumer) findEnds() (all []store.Position) {
	for _, f := range c.Filters() {
		if ends, err := c.m.opts.Store.Watch(f.Filter); err == nil {
			c.m.opts.Store.Unwatch(f.Filter)
			all = append(all, ends...)
		}
	}
	return all
}

// consumer returns the consumer that the session belongs to, or nil for a network client.
func (l *link) consumer() *Consumer {
	if inbox, ok := l.conn.(*consumerInbox); ok {
		return inbox.owner
	}
	return nil
}

// Ready is signaled when Take may return something, or Load may succeed.
func (c *Consumer) Ready() <-chan struct{} { return c.inbox.wake }

// Ended is closed when deliveries have stopped for good. Err then returns the cause.
func (c *Consumer) Ended() <-chan struct{} { return c.inbox.ended }

// Err describes why deliveries have stopped.
func (c *Consumer) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fmt.Errorf("the local session ended: %s", c.ending.Reason)
}

// Take returns the deliveries since the last call. It reuses spare for the following ones.
func (c *Consumer) Take(spare []Delivery) (all []Delivery) {
	clear(spare)
	c.inbox.mu.Lock()
	defer c.inbox.mu.Unlock()
	all, c.inbox.deliveries = c.inbox.deliveries, spare[:0]
	return all
}

// Ack moves the session past a delivery at QoS 0 or 1, and frees its memory.
func (c *Consumer) Ack(d *Delivery) {
	if d.PacketID != 0 && c.isLive() {
		c.acks.pubacks = append(c.acks.pubacks, d.PacketID)
		if err := c.out.pubacks(&c.acks); err != nil {
			c.Stop(err)
		}
	}
	c.Free(d)
}

// Drop records that the consumer does not pass a message on. It does not replace Ack.
func (c *Consumer) Drop(rec *store.Record, why drop.Reason) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop(rec, why)
}

// Tick must be called about once per second.
func (c *Consumer) Tick() {
	c.Queue.tick()
	c.settled = c.settled || c.settleFilters()
}

// Stop stops deliveries, so that later messages stay unread. Take and SaveFacts still work.
func (c *Consumer) Stop(cause error) { c.end(mqtt.ServerShuttingDown, cause.Error()) }

// Close stores the consumer's position and frees its memory. It is idempotent.
func (c *Consumer) Close(cause error) {
	if !c.closed {
		c.closed = true
		c.Stop(cause)
		c.Closed(cause.Error())
		c.m.consumers.large.forget(c)
		c.endLookups()
	}
}

// checkReservedID refuses a network client that uses the client ID of a bridge. A node without
// bridges protects only the sessions of bridges that run elsewhere or were removed, and refuses a
// user who could create such a session. stored may be nil.
func (c *Client) checkReservedID(stored *store.Session) *mqtt.Error {
	reserved := !c.m.opts.NoBridges || c.principal == store.ConsumerPrincipal || (stored != nil && stored.Kind().IsConsumer())
	if reserved && store.KindOf(c.id).IsConsumer() {
		return &mqtt.Error{Code: mqtt.ClientIDNotValid, Reason: "the client ID is reserved for outgoing bridges"}
	}
	return nil
}

// Now returns the store time, which the times of records and sessions can be compared with.
func (c *Consumer) Now() int64 { return c.env.now() }
