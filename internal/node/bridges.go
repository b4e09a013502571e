package node

import (
	"context"
	"math"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/bridge"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// startBridges must run before the listeners accept clients, so that a new bridge misses no
// message.
func (n *Node) startBridges(ctx context.Context) {
	o := bridge.Options{
		Bridges: n.cfg.AllBridges(), Sessions: n.sessions, Store: n.store, MaxPacket: n.cfg.Connections.MaxPacket, Log: n.log,
		Dial: n.control.Host.Dial,
	}
	if n.store.Clustered() {
		o.Isolated = n.store.Accepting
	}
	n.bridges = bridge.Start(ctx, o)
}

// reloadBridges applies the bridges of next, and returns the names of those that have changed.
func (n *Node) reloadBridges(next *config.Config) string {
	const timeout = 5 * time.Second // a bridge that has no session by then keeps trying
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return strings.Join(n.bridges.Reload(ctx, next.AllBridges()), ",")
}

// Publish publishes a message of the program that embeds the node.
func (n *Node) Publish(ctx context.Context, m *store.Message) error { return n.bridges.Publish(ctx, m) }

// Subscribe starts a subscription of the program that embeds the node.
func (n *Node) Subscribe(ctx context.Context, s bridge.Subscription) error {
	s.Expiry = math.MaxUint32
	if longest := config.NegativeIfNever(n.cfg.Sessions.MaxExpiry); longest >= 0 {
		s.Expiry = uint32(min(longest/time.Second, math.MaxUint32))
	}
	return n.bridges.Subscribe(ctx, s)
}

func (n *Node) discardSetAside(ctx context.Context, name, filter string) (count int, running bool) {
	return n.bridges.Discard(ctx, name, filter)
}

func (n *Node) describeBridges() (all []admin.Bridge) {
	for _, s := range n.bridges.Status() {
		b := admin.Bridge{
			Name: s.Name, State: string(s.State), Since: s.Since, Error: s.Err, Address: s.Address,
			ClientID: s.ClientID, Session: store.ConsumerPrefix + s.Name, Topics: s.Topics,
			Lag: s.Lag, Lagging: s.Lagging, Connects: s.Connects, Sent: s.Sent, Received: s.Received,
			Webhook: s.Webhook, Rate: s.Rate, SetAside: s.SetAside,
		}
		for _, m := range s.OldestAside {
			b.OldestSetAside = append(b.OldestSetAside, admin.SetAsideMessage(m))
		}
		for _, count := range s.Dropped {
			b.Dropped += count
		}
		all = append(all, b)
	}
	return all
}

func (n *Node) bridgeProblems() (all []health.Problem) {
	if !n.started.Load() {
		return nil
	}
	for _, s := range n.bridges.Status() {
		all = append(all, s.Problems...)
	}
	return all
}

// checkBridges loads the TLS files of the bridges.
func (v *validator) checkBridges() {
	for _, b := range v.cfg.AllBridges() {
		_, err := b.TLS.Load("")
		v.check("bridge."+b.Name+".address", err)
	}
}
