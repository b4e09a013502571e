package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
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

// openBans loads the bans, and repairs their journal if that is allowed. The data directory must be
// locked.
func (n *Node) openBans() (err error) {
	path := filepath.Join(n.cfg.Store.DataDir, bansFile)
	if n.bans, err = ban.Open(path, time.Now); kv.IsUnreadable(err) {
		err = fmt.Errorf("%w: %w: %w", store.ErrCorrupt, err, ban.ErrDamaged)
	}
	if errors.Is(err, ban.ErrDamaged) && n.repairMode() != local.RepairNever {
		if err = n.repairBans(path); err == nil {
			n.bans, err = ban.Open(path, time.Now)
		}
	}
	if err != nil {
		return fmt.Errorf("load bans: %w", err)
	}
	return nil
}

func (n *Node) repairBans(path string) error {
	file := kv.OpenWindow(vfs.Default, path)
	data := file.At(0, file.Size)
	if err := file.Close(); err != nil {
		return err
	}
	n.log.Warn("removing the damaged lines from the list of bans", "file", path, "hint", "check that no ban is missing")
	if n.embedded != nil {
		n.embedded.ReportDamage(bansFile, "bans may have been lifted or restored", 1)
	}
	return ban.Repair(path, data)
}

// damageFound returns the channel that calls for resyncBridges, or nil on RocketMQ.
func (n *Node) damageFound() <-chan struct{} {
	if n.embedded == nil {
		return nil
	}
	return n.embedded.DamageFound()
}

// resyncBridges makes the bridges compare their retained messages, because they may have skipped a
// damaged record that changed one.
func (n *Node) resyncBridges(ctx context.Context) {
	if err := n.markBridges(ctx, store.StaleFact); err != nil {
		n.log.Warn("failed to notify the bridges of damage", "err", err)
	}
}
