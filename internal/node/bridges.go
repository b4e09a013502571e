package node

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// startBridges must run before the listeners accept clients, so that a new bridge misses no
// message.
func (n *Node) startBridges(ctx context.Context) {
	o := consumer.Options{
		Sessions: n.sessions, Store: n.store, MaxPacket: n.cfg.Connections.MaxPacket, Log: n.log,
		Dial: n.control.Host.Dial, Limits: n.backlogLimits,
	}
	if n.store.Clustered() {
		o.Isolated = n.store.Accepting
	}
	n.program = &programPublisher{slots: make(chan struct{}, maxPublishing), stopped: make(chan struct{})}
	const timeout = 30 * time.Second // counting what a changed filter skips may take longer
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	n.consumers = consumer.Start(ctx, o, n.cfg.Consumers())
}

// reloadBridges applies the bridges of next, and returns the names of those that have changed.
func (n *Node) reloadBridges(next *config.Config) string {
	const timeout = 5 * time.Second // a bridge that has no session by then keeps trying
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return strings.Join(n.consumers.Reload(ctx, next.Consumers()), ",")
}

func (n *Node) discardSetAside(ctx context.Context, name, filter string) (count int, running bool) {
	return n.consumers.Discard(ctx, name, filter)
}

func (n *Node) describeBridges() (all []admin.Bridge) {
	for _, s := range n.consumers.Status() {
		b := admin.Bridge{
			Name: s.Name, State: string(s.State), Since: n.clock().Correct(s.Since), Error: s.Err, Address: s.Address,
			ClientID: s.ClientID, Session: store.ConsumerPrefix + s.Name, Topics: s.Topics,
			ProtocolVersion: s.Version, Fallback: s.Fallback,
			Lag: s.Lag, Lagging: s.Lagging, Connects: s.Connects, Sent: s.Sent, Received: s.Received,
			Webhook: s.Webhook, Response: s.Response, Rate: s.Rate, SetAside: s.SetAside,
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

// checkBridges loads the TLS files of the bridges and webhooks.
func (v *validator) checkBridges() {
	for _, name := range slices.Sorted(maps.Keys(v.cfg.Bridges)) {
		_, err := v.cfg.Bridges[name].TLS.Load("")
		v.check("bridge."+name+".address", err)
	}
	for _, name := range slices.Sorted(maps.Keys(v.cfg.Webhooks)) {
		w := v.cfg.Webhooks[name]
		if w.CertFile != "" && w.KeyFile == "" { // config.Load reports that
			continue
		}
		if e, ok := errors.AsType[*certs.Error](w.TLSFiles().CheckClient()); ok {
			v.check("webhook."+name+"."+e.Name, e.Err)
		}
	}
}
