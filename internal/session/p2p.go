package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Options.P2P enables point-to-point (p2p) delivery. A client then receives the messages published
// to <first level>/p2p/<client ID> and its subtopics without subscribing, at the QoS that they were
// published with. This is implemented as an implicit subscription with the filter store.P2P, which
// clients cannot use themselves.
//
// The subscription starts at CONNECT and is stored with the session. It gets no retained messages,
// cannot be unsubscribed, and does not count toward limits. The router looks it up by client ID
// instead of by filter.

// beginP2P adds the p2p subscription if the session lacks it, which is the case for a new session
// or one that was created while p2p was off. For a persistent session, the subscription is durable
// when beginP2P returns, and therefore before CONNACK. Only the reader goroutine calls it.
func (c *Client) beginP2P() error {
	if !c.receivesP2P() || c.subs.find(store.P2P) != nil {
		return nil
	}
	s := &subscription{retainHandling: retainNever}
	s.Since = c.m.now()
	s.Filter, s.QoS = store.P2P, 2
	var err error
	s.Start, err = c.m.opts.Store.Watch(store.P2P)
	if err != nil {
		return err
	}
	s.Start = c.migrateSubscription(s, s.Start)
	// no start positions means that the store consumes no queue for p2p, so nothing needs to be
	// stored
	if c.expiry != 0 && len(s.Start) > 0 {
		err = c.m.change(&store.Change{Kind: store.Subscribe, Client: c.id, Subscription: s.stored()})
	}
	if err != nil {
		c.m.opts.Store.Unwatch(store.P2P)
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.authz.limitToReadableLocked(s)
	c.subs.put(s)
	return nil
}

// endP2P removes the p2p subscription from the stored session, so that p2p messages are no longer
// kept for the client.
func (c *Client) endP2P() {
	c.m.opts.Store.Change(&store.Change{Kind: store.Unsubscribe, Client: c.id, Subscription: store.Subscription{Filter: store.P2P}}, nil, 0)
}

// routeP2PLocked routes the p2p subscription of a new session. For a resumed session,
// resumeSessionLocked does this.
func (c *Client) routeP2PLocked() {
	s := c.subs.find(store.P2P)
	if s == nil {
		return
	}
	s.Target = c
	c.out.cursors.AddLive(s.Start)
	c.rewindLocked(s)
	if len(s.rewindTo) > 0 {
		s.rewindTo = nil // beginP2P has already stored the start positions
		c.schedule()
	}
	c.routeTo(s)
}

// routeTo adds the non-shared subscription s to the router.
func (c *Client) routeTo(s *subscription) {
	defer c.out.noteRoutedLocked()
	if s.p2p() {
		c.m.opts.Router.AddP2P(c.id, &s.Subscription)
		return
	}
	c.m.opts.Router.Add(&s.Subscription)
}

// unrouteFrom undoes routeTo.
func (c *Client) unrouteFrom(s *subscription) {
	if s.p2p() {
		c.m.opts.Router.RemoveP2P(c.id, &s.Subscription)
		return
	}
	c.m.opts.Router.Remove(&s.Subscription)
}
