package node

import (
	"context"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// finishImport makes the bridges compare their retained messages, because an import stores those
// after the sessions, and without publishing them.
func (n *Node) finishImport(ctx context.Context) {
	if err := n.markBridges(ctx); err != nil {
		n.log.Warn("failed to notify the bridges of an import", "err", err)
	}
	if n.consumers != nil { // otherwise the import is part of startup
		n.consumers.ReviewRemoved(ctx)
	}
}

func (n *Node) markBridges(ctx context.Context) error {
	const maxConsumers = 10_000
	found, _, err := n.store.Clients(&store.ClientQuery{Prefix: store.ConsumerPrefix, Limit: maxConsumers})
	for i := 0; i < len(found) && err == nil; i++ {
		if c := &found[i]; c.Principal == store.ConsumerPrincipal && store.KindOf(c.Client) == store.KindBridge {
			err = n.sessions.MarkBridge(ctx, c.Client, store.StaleFact)
		}
	}
	return err
}
