package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
	"github.com/rocketmqtt/rocketmqtt/internal/session/share"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

const (
	// importsDir is the directory in dataDir that holds the journals of imports.
	importsDir = "imports"
	// transferOpenTimeout is how long a transfer without a node waits for RocketMQ.
	transferOpenTimeout = 2 * time.Minute
)

func (n *Node) newTransfer(groups *share.Groups) *transfer.Transfer {
	c := n.cfg
	o := transfer.Options{
		Groups: groups, Dir: filepath.Join(c.Store.DataDir, importsDir), Retain: c.Meta.Enabled, P2P: c.Topics.P2P,
		MaxSessions: int64(c.Sessions.MaxPersistent), MaxSubscriptions: c.Sessions.MaxSubscriptions,
		MaxSessionExpiry: negativeIfNever(c.Sessions.MaxExpiry), MaxDelayed: delayedLimits(c),
	}
	if n.sessions != nil {
		o.Reserve, o.Stored = n.sessions.Reserve, n.sessions.Stored
	}
	if n.rocketmq == nil {
		o.Store, o.Now = n.embedded, n.embedded.Now
	} else {
		o.Store, o.Cluster, o.Now = n.rocketmq, n.rocketmq.SessionLog(), time.Now
	}
	switch {
	case !c.Store.Persistence: // the journals would outlive the store
		o.Dir, o.NoJournal = ScratchDir(c), true
	case n.rocketmq != nil: // dataDir may also hold a standalone store, with its own journals
		o.Dir += "-rocketmq"
	}
	return transfer.New(o)
}

// CheckExportable returns an error if cfg refers to an embedded store that does not exist. Opening
// it would create an empty one, and the export would be empty too.
func CheckExportable(cfg *config.Config) error {
	if cfg.Store.Type != config.StoreEmbedded || hasEmbeddedStore(cfg.Store.DataDir) {
		return nil
	}
	return fmt.Errorf("no broker is running with this configuration, and %s holds no store that can be read\n"+
		"run this command as the broker's user, with the same --conf and --data-dir", cfg.Store.DataDir)
}

// WithTransfer opens the store of a node that is not running, and calls f. It serves no clients,
// publishes no wills and expires no sessions.
func WithTransfer(ctx context.Context, cfg *config.Config, log *slog.Logger, f func(*transfer.Transfer) error) (err error) {
	if !cfg.Store.Persistence {
		return errors.New("no broker is running with this configuration, and without persistence a stopped broker has no data")
	}
	n := &Node{cfg: cfg, log: log, troubles: cluster.NewProblems(log)}
	if n.client, err = newClient(cfg, n.troubles, nil); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer func() { err = errors.Join(err, n.Stop()) }()
	timeout := time.AfterFunc(transferOpenTimeout, cancel)
	err = n.openStore(ctx)
	if timeout.Stop(); err != nil {
		return err
	}
	groups, err := transfer.StartWithoutNode(n.store, log)
	if err != nil {
		return err
	}
	return f(n.newTransfer(groups))
}
