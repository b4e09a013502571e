package node

import (
	"context"

	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

func (n *Node) repairMode() local.RepairMode {
	switch {
	case n.control.Repair:
		return local.RepairNow
	case n.cfg.Store.AutoRepair:
		return local.RepairIfNeeded
	}
	return local.RepairNever
}

// acceptHoles records which damage does not fail a backup. Serving clients does not depend on that.
func (n *Node) acceptHoles() {
	if err := n.embedded.Damage().UpdateHolesFile(); err != nil {
		n.log.Warn("failed to write the damage report", "err", err)
	}
}

// damageFound returns the channel that calls for resyncBridges, or nil on RocketMQ.
func (n *Node) damageFound() <-chan struct{} {
	if n.embedded == nil {
		return nil
	}
	return n.embedded.Damage().Found()
}

// resyncBridges makes the bridges compare their retained messages, because they may have skipped a
// damaged record that changed one.
func (n *Node) resyncBridges(ctx context.Context) {
	if err := n.markBridges(ctx); err != nil {
		n.log.Warn("failed to notify the bridges of damage", "err", err)
	}
}
