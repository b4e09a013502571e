package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/share"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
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
		MaxSessionExpiry: config.NegativeIfNever(c.Sessions.MaxExpiry), MaxDelayed: delayedLimits(c), Clock: n.clock(),
		BatchBytes: c.MemoryBudget().Batch,
		Users:      n.users, AcceptsUsers: func() bool { return slices.Contains(c.AllMethods(), auth.LoginUsers) },
	}
	if n.sessions != nil {
		o.Reserve, o.Stored = n.sessions.Reserve, n.sessions.Stored
		o.Imported, o.AcceptsUsers = n.finishImport, n.acceptsUsers
	} else {
		rules := n.loadPermissions()
		rules.Store = n.store
		o.Stored = session.StoredWithoutNode(rules)
		o.Stopped = n.rocketmq == nil || len(n.rocketmq.SessionLog().Nodes()) == 0
	}
	if n.rocketmq == nil {
		o.Store, o.BeginImport = n.embedded, n.embedded.BeginImport
	} else {
		o.Store, o.Cluster = n.rocketmq, n.rocketmq.SessionLog()
	}
	switch {
	case !c.Store.Persistence: // the journals would outlive the store
		o.Dir, o.NoJournal = ScratchDir(c), true
	case n.rocketmq != nil: // dataDir may also hold a standalone store, with its own journals
		o.Dir += "-rocketmq"
	default:
		o.WriteCopy, o.WriteJournal = n.embedded.Writer(space.Ordinary), n.embedded.Writer(space.Concluding)
	}
	return transfer.New(o)
}

// loadPermissions returns the options from which a node that serves no clients can tell what its
// sessions may read. They are empty if that is unknown, so that no message is left out by mistake.
func (n *Node) loadPermissions() session.Options {
	o := session.Options{Listeners: sessionListeners(n.cfg), Chains: map[string]*auth.Chain{}}
	n.auth = newAuthenticators()
	n.auth.users = n.usersMethod()
	err := n.watchACLs(&o)
	for _, l := range servedListeners(n.cfg) {
		// These methods bring permissions of their own, and would contact their servers.
		if slices.Contains(l.Methods, auth.LoginToken) || slices.Contains(l.Methods, auth.LoginHTTP) {
			o.Chains[l.Name] = auth.NewChain(auth.Method{Name: auth.LoginToken, Authenticator: new(auth.Token)})
			continue
		}
		methods, failed := n.auth.buildChain(l, new(atomic.Bool), n.cfg, n.log)
		o.Chains[l.Name], err = auth.NewChain(methods...), cmp.Or(err, failed)
	}
	n.auth.close()
	n.auth = nil
	if err != nil {
		n.log.Warn("failed to load the permissions; an export may include unreadable messages", "err", err)
		return session.Options{}
	}
	return o
}

// CheckExportable returns an error if cfg refers to an embedded store that does not exist. Opening
// it would create an empty one, and the export would be empty too.
func CheckExportable(cfg *config.Config) error {
	if cfg.Store.Type != config.StoreEmbedded {
		return nil
	}
	if hasEmbeddedStore(cfg.Store.DataDir) {
		return checkNotProvisional(cfg.Store.DataDir)
	}
	return fmt.Errorf("no broker is running with this configuration, and %s holds no store that can be read\n"+
		"run this command as the broker's user, with the same --conf and --data-dir", cfg.Store.DataDir)
}

// WithTransfer opens the store of a node that is not running, and calls f. It serves no clients,
// publishes no wills and expires no sessions. A new store then imports mosquitto's database, as it
// would at startup. That adds nothing if f has imported the same file.
func WithTransfer(ctx context.Context, cfg *config.Config, log *slog.Logger, f func(*transfer.Transfer) error) (err error) {
	if !cfg.Store.Persistence {
		return errors.New("no broker is running with this configuration, and without persistence a stopped broker has no data")
	}
	n := &Node{cfg: cfg, log: log, problems: health.NewTracker(log)}
	n.client, err = NewClient(cfg, n.problems, nil)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer func() { err = errors.Join(err, n.Stop()) }()
	timeout := time.AfterFunc(transferOpenTimeout, cancel)
	if n.client == nil { // the timeout is for RocketMQ, and would interrupt a repair
		timeout.Stop()
	}
	err = n.openStore(ctx)
	timeout.Stop()
	if err != nil {
		return err
	}
	groups, err := transfer.StartWithoutNode(n.store, log)
	if err != nil {
		return err
	}
	t := n.newTransfer(groups)
	if err := f(t); err != nil {
		return err
	}
	return n.finishSwap(ctx, func(ctx context.Context) error { return n.importDatabase(ctx, t) })
}
