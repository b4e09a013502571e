// Package node assembles a broker from its components: the store, the router, the sessions and the
// listeners. It loads the files that the configuration refers to, and defines the order of startup
// and shutdown. It also implements the checks of `rocketmqtt check` and `rocketmqtt doctor`.
package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/access/hook"
	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/base/descriptors"
	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/loglevel"
	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/server"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/events"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
)

// Node is a running broker.
type Node struct {
	cfg        *config.Config
	log        *slog.Logger
	control    Control
	status     status
	problems   *health.Tracker
	pressure   memory.Pressure
	shares     fair.Switch // see updateShares
	dataDir    dataDir
	database   string // the mosquitto.db that a provisional store has to import, or ""
	auth       *authenticators
	bans       *ban.List
	users      *users.List
	authorizer *hook.Permissions  // nil unless httpAclUrl is set
	client     *remoting.Client   // RocketMQ client; nil when standalone
	embedded   *local.Store       // nil on RocketMQ
	rocketmq   *rocketmq.Store    // nil when standalone
	steady     *store.SteadyClock // nil when standalone
	store      storage            // either embedded or rocketmq
	events     *events.Log        // nil if client events are disabled
	tracing    *tracing
	router     *router.Router
	sessions   *session.Manager
	consumers  *consumer.Set
	program    *programPublisher
	server     *server.Server
	// same as the field server, but safe for the store to read, because the store starts earlier
	serving  atomic.Pointer[server.Server]
	exporter *metrics.Server // nil if metrics are disabled
	console  console
	addrs    map[string]net.Addr // by listener name
	metrics  net.Addr            // address of the exporter
	late     lateAddrs
	started  atomic.Bool // all fields above are set and no longer change

	certificates certificates
	stopRenewals context.CancelFunc // nil when standalone

	reloaded    atomic.Pointer[config.Config] // the latest configuration, or nil if that is cfg
	settings    settings
	unwritable  atomic.Pointer[health.Error] // set once the node waits for its disk
	reopenDelay time.Duration
}

func newNode(cfg *config.Config, log *slog.Logger, control Control) *Node {
	n := &Node{
		cfg: cfg, log: log, control: control, problems: health.NewTracker(log), auth: newAuthenticators(), addrs: map[string]net.Addr{},
	}
	n.auth.host, n.pressure.Shares = control.Host, &n.shares
	if control.Memory != nil {
		n.auth.limitedBy = cfg
	}
	return n
}

// Run serves clients until ctx is done, and then shuts down gracefully. It returns an error if the
// broker fails to start or the store fails, except as described at Control.AwaitDisk. Canceling ctx
// while the node is waiting for RocketMQ or for its disk is not an error.
func Run(ctx context.Context, cfg *config.Config, log *slog.Logger, control Control) (err error) {
	control.logLevel = new(loglevel.Override)
	for n := newNode(cfg, control.logLevel.Wrap(log), control); n != nil; n, err = n.reopen(ctx, err) {
		err = n.serve(ctx)
		if !n.outlives(err) {
			return errors.Join(err, n.Stop())
		}
	}
	return err
}

// serve starts the node, and returns when it should be stopped.
func (n *Node) serve(ctx context.Context) error {
	switch err := n.start(ctx); {
	case err != nil && ctx.Err() != nil && errors.Is(err, ctx.Err()):
		n.log.Info("shutdown requested during startup", "error", err)
		return nil
	case err != nil:
		return err
	}
	n.log.Info("ready", n.readyAttrs()...)
	n.control.ready(n)
	defer n.watchMemory()()
	n.maintain(ctx, n.control.Reload)
	if ctx.Err() == nil {
		return fmt.Errorf("the store failed and no longer accepts messages: %w", n.store.Err())
	}
	return nil
}

// start opens the store, binds all listeners and starts serving. The metrics port opens first, so
// that a supervisor can check the node's health while the node recovers a long log or waits for
// RocketMQ. It stops waiting for RocketMQ when ctx is done. After an error, the caller must call
// Stop to release whatever has started.
func (n *Node) start(ctx context.Context) (err error) {
	ctx = listen.WithOpener(ctx, n.control.Host.Listen)
	n.client, err = NewClient(n.cfg, n.problems, n.control.Host.Dial)
	if err != nil {
		return err
	}
	if err := n.openExporter(ctx); err != nil {
		return err
	}
	if err := n.openConsole(ctx); err != nil {
		return err
	}
	if n.store == nil { // or reopen has opened it
		if err := n.openStore(ctx); err != nil {
			return err
		}
	}
	n.console.step.Store(new("start authentication and the listeners"))
	if n.embedded != nil {
		n.bans.UseStoreClock(n.clock())
	}
	if err := n.openEvents(); err != nil {
		return err
	}
	n.auth.users, n.auth.shared[auth.LoginFunction] = n.usersMethod(), n.control.Login
	if err := n.auth.open(n.cfg, n.log); err != nil {
		return err
	}
	n.openTracing()
	n.router = router.New()
	n.attachTopicTree()
	options := n.sessionOptions()
	options.Auth, options.Chains = n.auth.all, map[string]*auth.Chain{}
	for listener, a := range n.auth.access {
		options.Chains[listener] = a.chain
	}
	if err := n.watchACLs(&options); err != nil {
		return err
	}
	if n.control.Authorizer != nil {
		options.Authorizer, options.ReauthorizeInterval = n.control.Authorizer, time.Minute
	} else if n.cfg.HTTP.ACL.URL != "" {
		o := hookOptions(n.cfg, n.log)
		o.Dial = n.control.Host.Dial
		n.authorizer, err = hook.NewPermissions(o)
		if err != nil {
			return err
		}
		options.Authorizer, options.ReauthorizeInterval, options.CheckDeliveries = n.authorizer, n.cfg.HTTP.ACL.Cache,
			n.authorizer.ChecksDeliveries()
	}
	n.sessions, err = session.New(options)
	if err != nil {
		return fmt.Errorf("load sessions: %w", err)
	}
	n.users.OnRevoked(func(name string) {
		n.sessions.RecheckUser(name)
		syncutil.Wake(n.auth.usersChanged)
	})
	n.updateShares()
	n.server, err = server.New(n.serverOptions())
	if err != nil {
		return err
	}
	n.serving.Store(n.server)
	if err := n.listen(ctx); err != nil {
		return err
	}
	if err := n.finishSwap(ctx, n.importAtStartup); err != nil {
		return err
	}
	n.startBridges(ctx)
	n.stopRenewals = startRenewals(n)
	if err := n.server.Start(); err != nil {
		return err
	}
	n.reviewCertificates()
	n.addProblemSources()
	n.started.Store(true)
	n.status.publishValues(n)
	n.activateConsole(ctx)
	n.awaitAddresses(ctx)
	return nil
}

func (n *Node) sessionOptions() session.Options {
	c := n.cfg
	perAddress, perUser := c.ConnectionQuotas()
	o := session.Options{
		Event:    n.onClientEvent,
		Report:   n.console.history.OnReport,
		Tracer:   n.tracing.Tracer,
		Reserved: c.Topics.ClientEvents,
		P2P:      c.Topics.P2P,
		Locate:   n.locator(),

		AwaitEvents:       n.events != nil && n.store.Clustered(),
		ControlCharacters: c.Topics.AllowControlCharacters,
		Store:             n.store,
		Router:            n.router,
		NoAuth:            !c.AnyListenerAuthenticates(),
		NoBridges:         len(c.Bridges)+len(c.Webhooks) == 0,
		TokenInUsername:   c.JWT.In == config.TokenInUsername,
		Validator:         n.control.Validator,
		CloseDenied:       c.ACL.DeniedPublish == config.DeniedClose,
		DropDeniedWill:    c.ACL.DeniedWill == config.DeniedDrop,
		ShowPublishersTo:  c.ACL.ShowPublishersTo,
		Listeners:         sessionListeners(c),
		Log:               n.log,
		// Sessions learn whether the meta module is enabled only through Capabilities.
		Capabilities: session.Capabilities{Retain: c.Meta.Enabled && c.Meta.RetainAvailable, Will: c.Meta.Enabled},
		WillGrace:    c.Meta.WillGrace,

		Binding:     auth.Binding(c.Auth.BindClientID),
		Users:       n.users,
		Bans:        n.bans,
		Flapping:    ban.NewFlapping(n.bans, c.Quotas.FlappingLimit, c.Quotas.FlappingBanTime),
		RecheckTick: recheckTick(c),

		Policy: session.Policy{
			ClientIDPrefix: c.Sessions.ClientIDPrefix, MaxPayload: c.Sessions.MaxPayload, MaxMessageExpiry: c.Sessions.MaxMessageExpiry,
		},
		LogSubscriptions: c.Log.Subscriptions,

		OrderedGroups: c.Prefixes.OrderedGroups,
		QueuePrefix:   c.Prefixes.Queue, DelayedPublish: c.Prefixes.Delayed, DelayedLimits: delayedLimits(c),

		Memory: &n.pressure, HasRoomFor: n.hasRoomFor, IsolateUsers: c.Quotas.IsolateUsers, Shares: &n.shares,

		ServerReference: func() string { return n.latestConfig().Shutdown.ServerReference },
		Limits: session.Limits{
			ClosesAboveMaxPacket: c.Connections.MaxPacketIsDirective,

			MaxPacket:       c.Connections.MaxPacket,
			ReceiveMaximum:  c.Sessions.ReceiveMaximum,
			SendWindow:      c.Sessions.MaxInflight,
			OldSendWindow:   c.Sessions.MaxInflightQoS2,
			TopicAliases:    cmp.Or(c.Sessions.TopicAliases, -1), // -1 disables aliases
			Subscriptions:   c.Sessions.MaxSubscriptions,
			Sessions:        int64(c.Sessions.MaxPersistent),
			SessionExpiry:   config.NegativeIfNever(c.Sessions.MaxExpiry),
			KeepAlive:       c.Sessions.MaxKeepAlive,
			Address:         limit.Quota{Connections: perAddress, ConnectRate: c.Quotas.AddressConnectRate},
			User:            limit.Quota{Connections: perUser, ConnectRate: c.Quotas.UserConnectRate},
			FailedLogins:    c.Quotas.FailedLogins,
			FleetUser:       configuredUser(c),
			QueuedMessages:  c.Quotas.QueuedMessages,
			CatchUpBytes:    c.Store.MaxCatchUpBytes,
			ConsumerBytes:   c.MemoryBudget().Consumers,
			HeldQoS0Bytes:   c.MemoryBudget().HeldQoS0,
			BatchBytes:      c.MemoryBudget().Batch,
			Readers:         readers(c),
			PendingConnects: c.Quotas.PendingConnects,
			PublishRate:     c.Quotas.PublishRate,
			PublishBytes:    c.Quotas.PublishBytes,
		},
	}
	if n.events != nil {
		o.EventWills, o.Directory = n.events, n.store
	}
	if n.embedded != nil {
		o.DiskSpeed, o.DisconnectLag = n.embedded.DiskSpeed, 50*time.Millisecond
		o.Now, o.Clock = n.embedded.Now, n.clock()
	}
	if n.rocketmq != nil {
		o.Now, o.DisconnectLag = n.steady.Now, 500*time.Millisecond
		o.AllSupport = n.rocketmq.SessionLog().AllSupport
		proxies := n.rocketmq.Java() // clients can move between this node and Java proxies
		o.Missed, o.Unacknowledged, o.SavePositions = proxies.FindMissed, proxies.FindUnacknowledged, proxies.MoveOffsets
	}
	return o
}

func (n *Node) serverOptions() server.Options {
	c := n.cfg
	var batcher server.Batcher
	// The gate blocks work after the process has been paused; see package pulse. It is nil when
	// standalone, because no other node can take over the clients during a pause.
	var gate *pulse.Pulse
	if n.rocketmq != nil {
		gate = n.rocketmq.Pulse()
	} else {
		batcher = n.embedded
	}
	budget, files := c.MemoryBudget(), descriptors.Current()
	if n.client != nil && n.client.IsProxied() {
		files.RocketMQ += proxyPulls(c)
	}
	return server.Options{
		Memory: &n.pressure, MaxQueued: budget.Output, MaxPartial: budget.Input, MaxPacket: budget.Packet, MaxReadAhead: budget.ReadAhead,
		MaxUnsent: int(budget.Unsent), Workers: workers(c), MaxWorkers: maxWorkers(c), MaxHandshakes: budget.Workers, MaxQUIC: budget.QUIC,
		ReservedFiles: reservedFiles(c, files), MaxRefusing: files.Refusing,

		NoLoops:        n.control.Host.Listen != nil,
		Batcher:        batcher,
		DialListener:   c.InProcessListener().Name,
		Handler:        handler{n.sessions},
		Log:            n.log,
		MaxConn:        c.Connections.Max,
		Shares:         &n.shares,
		ConnectTimeout: c.Connections.ConnectTimeout,
		WebSocketPing:  config.NegativeIfNever(c.Connections.WebSocketPing),
		ExplainWait:    func(e *mqtt.Error) *mqtt.Error { return n.sessions.ExplainWait(e) },
		HighWater:      c.Connections.HighWater,
		LowWater:       c.Connections.LowWater,
		Pulse:          gate,
		Refused:        n.console.history.OnRefusal,
		Stopping:       func(ctx context.Context) { n.sessions.Disconnect(ctx, n.latestConfig().Shutdown.DrainTime) },
	}
}

func (n *Node) beforeStoreWaits() {
	if s := n.serving.Load(); s != nil {
		s.BeforeWait()
	}
}

// handler adapts a session.Manager to server.Handler.
type handler struct{ m *session.Manager }

// Accept implements server.Handler.
func (h handler) Accept(conn session.Conn, peer session.Peer) server.Client {
	return h.m.Accept(conn, peer)
}

// Dial returns an in-memory client connection. See server.Server.Dial.
func (n *Node) Dial() (net.Conn, error) { return n.server.Dial() }
