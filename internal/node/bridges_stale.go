package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/backup"
)

// finishRestore marks the sessions of all bridges at the first startup after a restore or a
// repair, including those that are not configured now.
func (n *Node) finishRestore(ctx context.Context) error {
	if n.cfg.Store.Type != config.StoreEmbedded || !n.cfg.Store.Persistence {
		return nil
	}
	mark := func() error { return n.markBridges(ctx, store.RolledBackFact) }
	if err := errors.Join(backup.AfterRestore(n.cfg.Store.DataDir, mark), n.embedded.AfterRepair(mark)); err != nil {
		return fmt.Errorf("mark the bridges as restored: %w", err)
	}
	return nil
}

// finishImport makes the bridges compare their retained messages, because an import stores those
// after the sessions, and without publishing them.
func (n *Node) finishImport(ctx context.Context) {
	if err := n.markBridges(ctx, store.StaleFact); err != nil {
		n.log.Warn("failed to notify the bridges of an import", "err", err)
	}
	n.consumers.ReviewRemoved(ctx)
}

func (n *Node) markBridges(ctx context.Context, fact string) error {
	const maxConsumers = 10_000
	found, _, err := n.store.Clients(&store.ClientQuery{Prefix: store.ConsumerPrefix, Limit: maxConsumers})
	for i := 0; i < len(found) && err == nil; i++ {
		if c := &found[i]; c.Principal == store.ConsumerPrincipal && store.KindOf(c.Client) == store.KindBridge {
			err = n.sessions.MarkBridge(ctx, c.Client, fact)
		}
	}
	return err
}
