package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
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

// storedList describes a journal of package replica.
type storedList struct {
	name, file string
	open       func(path string) error
	repair     func(path string, data []byte) error
	loss       string // what a repair may have done
}

// openLists loads the bans and the users. The data directory must be locked.
func (n *Node) openLists() error {
	openBans := func(path string) (err error) {
		n.bans, err = ban.Open(path, time.Now)
		return err
	}
	for _, l := range []storedList{
		{"bans", BansFile, openBans, ban.Repair, "bans may have been lifted or restored"},
		{"users", users.FileName, n.openUsers, users.Repair, "users may be missing, and recently revoked passwords may have returned"},
	} {
		if err := n.openList(l); err != nil {
			return fmt.Errorf("load %s: %w", l.name, err)
		}
	}
	return nil
}

// openList loads a list, and repairs its journal if that is allowed.
func (n *Node) openList(l storedList) error {
	path := filepath.Join(n.cfg.Store.DataDir, l.file)
	err := l.open(path)
	if kv.IsUnreadable(err) {
		err = fmt.Errorf("%w: %w: %w", store.ErrCorrupt, err, replica.ErrDamaged)
	}
	if !errors.Is(err, replica.ErrDamaged) || n.repairMode() == local.RepairNever {
		return err
	}
	file := kv.OpenWindow(vfs.Default, path)
	data := file.At(0, file.Size)
	if err := file.Close(); err != nil {
		return err
	}
	n.log.Warn("removing the damaged lines from a list", "file", path, "hint", "check the list, because "+l.loss)
	if n.embedded != nil {
		n.embedded.ReportDamage(l.file, l.loss, 1)
	}
	if err := l.repair(path, data); err != nil {
		return err
	}
	return l.open(path)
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
	if err := n.markBridges(ctx); err != nil {
		n.log.Warn("failed to notify the bridges of damage", "err", err)
	}
}
