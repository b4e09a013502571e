package node

import (
	"errors"
	"fmt"
	"io"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
	"github.com/rocketmqtt/rocketmqtt/internal/base/version"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/backup"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

var errNoPersistence = &admin.Error{
	Kind: admin.Invalid, Title: "a node with persistence=false has no data directory to back up",
	Hint: "rocketmqtt export saves the users, sessions, pending messages and retained messages of a running node to a file",
}

// backupWriter returns the function for admin.Options.Backup, which is nil on RocketMQ.
func (n *Node) backupWriter() func(io.Writer) error {
	if n.embedded == nil {
		return nil
	}
	if !n.cfg.Store.Persistence {
		return func(io.Writer) error { return errNoPersistence }
	}
	dir := n.cfg.Store.DataDir
	return func(w io.Writer) error {
		return explainBackupError(backup.WriteRunning(w, n.embedded, dir, version.String(), n.runningLists()...))
	}
}

func explainBackupError(err error) error {
	switch {
	case errors.Is(err, local.ErrSnapshotBusy):
		return &admin.Error{Kind: admin.Conflict, Title: err.Error(), Hint: "wait for it to finish; a stalled backup ends after a minute"}
	case errors.Is(err, local.ErrSnapshotSpace):
		return &admin.Error{
			Kind: admin.Unavailable, Title: "the backup was canceled", Detail: err.Error(),
			Hint: "write the backup to a faster destination, free disk space, or raise diskReserve",
		}
	case errors.Is(err, store.ErrClosed):
		return &admin.Error{Kind: admin.Unavailable, Title: "the node is stopping", Hint: "run the backup again when it has stopped"}
	}
	return err
}

// BackUpStopped writes an archive of the data directory of a node that is not running.
func BackUpStopped(w io.Writer, cfg *config.Config) error {
	dir := fsutil.Abs(cfg.Store.DataDir)
	var refusal *admin.Error
	switch was, _ := readStoreType(dir); {
	case !cfg.Store.Persistence:
		refusal = errNoPersistence
	case was == config.StoreRocketMQ || cfg.Store.Type == config.StoreRocketMQ:
		refusal = admin.ErrBackupOnRocketMQ
	case isProvisional(dir):
		return checkNotProvisional(dir)
	default:
		return backup.WriteStopped(w, dir, version.String(), StoppedLists()...)
	}
	return fmt.Errorf("%w\n%s", refusal, refusal.Hint)
}

// IsViewDamage reports whether Run failed because the embedded store found damage in its view while
// it was running. The next Run then rebuilds the view if the log allows it.
func IsViewDamage(cfg *config.Config, err error) bool {
	return cfg.Store.Type == config.StoreEmbedded && errors.Is(err, store.ErrFailed) && errors.Is(err, local.ErrViewDamaged) &&
		// otherwise the whole directory is gone, and a new store would hide that
		hasEmbeddedStore(cfg.Store.DataDir)
}
