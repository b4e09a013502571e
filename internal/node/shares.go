package node

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// updateShares decides whether each user is limited to its share. That needs isolateUsers, and more
// than one identity that can log in. The other nodes' listeners count too, because all nodes share
// the limits on what is stored. Only the goroutine of Run may call it.
func (n *Node) updateShares() {
	var chains []*auth.Chain
	for _, a := range n.auth.access {
		chains = append(chains, a.chain)
	}
	own := auth.TwoPrincipals(chains)
	if !slices.Equal(own, n.auth.principals) {
		n.auth.principals = own
		n.shareSettings()
	}

	all := slices.Clone(own)
	if a := n.console.active.Load(); a != nil {
		all = append(all, a.Cluster().Principals()...)
	}
	hasSeveral := slices.ContainsFunc(all, func(name string) bool { return name != all[0] })
	n.shares.Set(n.cfg.Quotas.IsolateUsers && hasSeveral)
}
