package admin

import (
	"context"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers"
)

// Cluster is the only entrance to the operations whose result depends on the node. It runs their
// unexported local halves on the nodes that know the answer. A standalone broker is a cluster of
// one, whose results have no NodeCoverage. Cluster is safe for concurrent use.
type Cluster struct {
	local    *Admin
	exchange *peers.Exchange // nil on a standalone broker
	membership
	comparer comparer
	drainer  drainer
	groups   *groupMonitor
	// The searches are separate, so that viewers cannot use up the limit of an operator's actions.
	readSearch, actionSearch connectionSearch
}

// Cluster returns the view of all nodes.
func (a *Admin) Cluster() *Cluster { return &a.cluster }

// IsStandalone reports whether the node runs on the embedded log, so that there can be no others.
func (c *Cluster) IsStandalone() bool { return c.local.opts.Cluster == nil }

func (c *Cluster) start(a *Admin) {
	c.local, c.groups = a, newGroupMonitor(&a.opts)
	if c.IsStandalone() {
		return
	}

	served := map[string]peers.Operation{}
	for _, op := range remoteOperations() {
		op.addTo(served, a)
	}
	c.exchange = peers.New(peers.Options{
		Channel: a.opts.Cluster.Channel, Log: a.opts.Log, Name: a.opts.Node, Self: a.opts.Cluster.PeerID, Operations: served,
		Status: func() any { return c.status() }, Heard: c.hear,
	})
	c.comparer.start(c)
	c.exchange.Start()
	c.startWatching()
}

// Close stops announcing this node and answering the others; see peers.Exchange.Close.
func (c *Cluster) Close(ctx context.Context) {
	if !c.IsStandalone() {
		c.stopping.Store(true)
		c.endDrain()
		c.drainer.running.Wait()
		c.stopWatching()
		c.comparer.close()
		c.exchange.Close(ctx)
	}
}
