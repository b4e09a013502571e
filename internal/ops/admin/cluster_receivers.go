package admin

import (
	"context"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

type receiversQuery struct {
	Topic string `json:"topic"`
}

var opReceivers = remote[receiversQuery, Receivers]{
	name: "receivers", right: operator.View,
	run: func(a *Admin, _ context.Context, q receiversQuery) (Receivers, error) {
		return a.localReceivers(q.Topic), nil
	},
}

// Receivers returns the subscribers of a topic that are connected to any node.
func (c *Cluster) Receivers(ctx context.Context, name string) (all Receivers, err error) {
	answers, coverage, err := opReceivers.gather(ctx, c, AllNodes, receiversQuery{name})
	for _, a := range answers {
		all.Clients, all.Groups = append(all.Clients, a.value.Clients...), append(all.Groups, a.value.Groups...)
		all.Count += a.value.Count - len(a.value.Groups) // a group can span several nodes
	}

	slices.Sort(all.Clients)
	slices.Sort(all.Groups)
	all.Clients, all.Groups = all.Clients[:min(len(all.Clients), maxMembers)], slices.Compact(all.Groups)
	all.Count += len(all.Groups)
	all.Coverage = coverage
	return all, err
}
