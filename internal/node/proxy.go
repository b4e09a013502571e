// Package node puts the parts together: store, router, sessions, listeners. It holds no rule of its own but the order of
// starting and stopping.
package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/access/hook"
	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/server"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/events"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// Node is a running broker.
type Node struct {
	cfg       *config.Config
	log       *slog.Logger
	control   Control
	status    status
	identity  *identity // of TLS listeners; nil: there are none
	logins    *logins
	bans      *ban.List
	judge     *hook.Permissions // decides what clients may do, beside aclFile; nil: nobody does
	client    *remoting.Client  // of RocketMQ; nil: store=embedded
	embedded  *local.Store      // the store; nil: store=rocketmq
	rocketmq  *rocketmq.Store   // the store; nil: store=embedded
	troubles  *cluster.Troubles
	store     storage     // the one of them that is it
	events    *events.Log // what happens to clients; nil: nobody wants it
	following *following
	router    *router.Router
	sessions  *session.Manager
	server    *server.Server
	serving   atomic.Pointer[server.Server] // the same, for the store, which runs earlier
	exporter  *metrics.Server               // nil: nobody wants it
	console   console
	addrs     map[server.Kind]net.Addr
	metrics   net.Addr    // of the exporter
	complete  atomic.Bool // all of the above is there, and stays
}

// Run serves until ctx ends, then stops gracefully. It returns an error when the broker could not start, or could not
// go on because the store failed. That ctx ends while RocketMQ is waited for is no error.
func Run(ctx context.Context, cfg *config.Config, log *slog.Logger, control Control) error {
	p := &Node{cfg: cfg, log: log, control: control, logins: newLogins(), addrs: map[server.Kind]net.Addr{}}
	err := p.start(ctx)
	switch {
	case err != nil && ctx.Err() != nil && errors.Is(err, ctx.Err()):
		log.Info("asked to stop before it was ready", "error", err)
		return p.Stop()
	case err != nil:
		return errors.Join(err, p.Stop())
	}
	log.Info("ready", p.ready()...)
	control.ready(p)
	p.follow(ctx, control.Reload)
	var failed error
	if ctx.Err() == nil {
		failed = fmt.Errorf("the store failed, and nothing more is accepted: %w", p.store.Err())
	}
	return errors.Join(failed, p.Stop())
}

// start opens the store, binds every listener and serves. Metrics and health come first: whatever starts the process may ask while a long log is
// read, or RocketMQ is waited for, which it is until ctx ends. After an error Stop ends what had begun.
func (p *Node) start(ctx context.Context) (err error) {
	p.troubles = cluster.NewTroubles(p.log)
	if p.client, err = newClient(p.cfg, p.troubles); err != nil {
		return err
	}
	if err := p.export(ctx); err != nil {
		return err
	}
	if err := p.openConsole(ctx); err != nil {
		return err
	}
	if err := p.openStore(ctx); err != nil {
		return err
	}
	if err := p.openEvents(); err != nil {
		return err
	}
	if err := p.logins.open(p.cfg, p.log); err != nil {
		return err
	}
	p.openFollowing()
	p.router = router.New()
	options := p.sessionOptions()
	options.Auth = p.logins.all
	if options.Rules, err = p.loadRules(); err != nil {
		return err
	}
	if p.cfg.HTTP.ACL.URL != "" {
		if p.judge, err = hook.NewPermissions(hookOptions(p.cfg, p.log)); err != nil {
			return err
		}
		options.Judge, options.JudgeAgain, options.CheckDeliveries = p.judge, p.cfg.HTTP.ACL.Cache, p.judge.ChecksDeliveries()
	}
	if p.sessions, err = session.New(options); err != nil {
		return fmt.Errorf("load the sessions: %w", err)
	}
	if p.server, err = server.New(p.serverOptions()); err != nil {
		return err
	}
	p.serving.Store(p.server)
	if err := p.listen(ctx); err != nil {
		return err
	}
	if err := p.server.Start(); err != nil {
		return err
	}
	p.complete.Store(true)
	p.status.publishValues(p)
	p.useConsole(ctx)
	return nil
}

func (p *Node) sessionOptions() session.Options {
	c := p.cfg
	ofAddress, ofUser := c.ConnectionQuotas()
	o := session.Options{
		Event:    p.onClientEvent,
		Report:   p.console.history.OnReport,
		Sample:   p.console.history.OnPublish,
		Follow:   p.following.Follower,
		Reserved: c.Topics.ClientEvents,
		P2P:      c.Topics.P2P,
		Locate:   p.locator(),

		AwaitEvents:       p.events != nil && p.store.Clustered(),
		ControlCharacters: c.Topics.AllowControlCharacters,
		Store:             p.store,
		Router:            p.router,
		NoLogin:           !c.AnyLogin(),
		TokenNames:        c.JWT.In == config.TokenInUsername,
		CloseDenied:       c.ACL.DeniedPublish == config.DeniedClose,
		Log:               p.log,
		// The only place that asks whether the meta module is on.
		Capabilities: session.Capabilities{Retain: c.Meta.Enabled, Will: c.Meta.Enabled},
		WillGrace:    c.Meta.WillGrace,

		Binding:     auth.Binding(c.Auth.BindClientID),
		Bans:        p.bans,
		Flapping:    ban.NewFlapping(p.bans, c.Quotas.FlappingLimit, c.Quotas.FlappingBanTime),
		RecheckTick: recheckTick(c),

		ServerReference: c.Shutdown.ServerReference,
		Limits: session.Limits{
			MaxPacket:       c.Connections.MaxPacket,
			ReceiveMaximum:  c.Sessions.ReceiveMaximum,
			SendWindow:      c.Sessions.MaxInflight,
			OldSendWindow:   c.Sessions.MaxInflightQoS2,
			TopicAliases:    cmp.Or(c.Sessions.TopicAliases, -1), // none
			Subscriptions:   c.Sessions.MaxSubscriptions,
			Sessions:        int64(c.Sessions.MaxPersistent),
			SessionExpiry:   orNever(c.Sessions.MaxExpiry),
			KeepAlive:       c.Sessions.MaxKeepAlive,
			Address:         session.Quota{Connections: ofAddress, ConnectRate: c.Quotas.AddressConnectRate},
			User:            session.Quota{Connections: ofUser, ConnectRate: c.Quotas.UserConnectRate},
			FailedLogins:    c.Quotas.FailedLogins,
			QueuedMessages:  c.Quotas.QueuedMessages,
			CatchUpBytes:    c.Store.MaxCatchUpBytes,
			PendingConnects: c.Quotas.PendingConnects,
			PublishRate:     c.Quotas.PublishRate,
			PublishBytes:    c.Quotas.PublishBytes,
		},
	}
	if p.embedded != nil {
		o.Now, o.Wall = p.embedded.Now, time.Now
	}
	if p.rocketmq != nil { // clients come from Java proxies, and may go there
		proxies := p.rocketmq.Java()
		o.Missed, o.Unacknowledged, o.Left = proxies.FindMissed, proxies.FindUnacknowledged, proxies.MoveOffsets
	}
	return o
}

// orNever turns "no limit" into what the packages below take for it.
func orNever(d time.Duration) time.Duration {
	if d == config.Never {
		return -1
	}
	return d
}

func (p *Node) serverOptions() server.Options {
	c := p.cfg
	var batcher server.Batcher
	var gate *pulse.Pulse // with the embedded store there is nobody else who could serve its clients
	if p.rocketmq != nil {
		gate = p.rocketmq.Pulse()
	} else {
		batcher = p.embedded
	}
	return server.Options{
		Batcher:        batcher,
		Handler:        handler{p.sessions},
		Log:            p.log,
		MaxConn:        c.Connections.Max,
		ConnectTimeout: c.Connections.ConnectTimeout,
		HighWater:      c.Connections.HighWater,
		LowWater:       c.Connections.LowWater,
		Pulse:          gate,
		Stopping:       func(ctx context.Context) { p.sessions.Disconnect(ctx, p.cfg.Shutdown.DrainTime) },
	}
}

func (p *Node) beforeStoreWaits() {
	if s := p.serving.Load(); s != nil {
		s.BeforeWait()
	}
}

// handler lets the server make clients of the Manager's.
type handler struct{ m *session.Manager }

// Accept implements server.Handler.
func (h handler) Accept(conn session.Conn, peer session.Peer) server.Client {
	return h.m.Accept(conn, peer)
}

// Addr is where clients connect over TCP without TLS, after the start; nil: nowhere.
func (p *Node) Addr() net.Addr { return p.addrs[server.TCP] }

// Dial connects a client without a socket, see server.Server.
func (p *Node) Dial() (net.Conn, error) { return p.server.Dial() }

func (p *Node) listen(ctx context.Context) error {
	tls, err := p.openTLS()
	if err != nil {
		return err
	}
	hostname, _ := os.Hostname() // without it, only the configured names are this machine's
	for _, l := range []struct {
		kind server.Kind
		on   *config.Listener
	}{
		{server.TCP, &p.cfg.Listeners.TCP},
		{server.TLS, &p.cfg.Listeners.TLS},
		{server.WS, &p.cfg.Listeners.WS},
		{server.WSS, &p.cfg.Listeners.WSS},
	} {
		if l.on.Port == config.Off {
			continue
		}
		addr, err := listen.Hosts(ctx, l.on.BindAddress, l.on.Port.String(), func(addr string) (net.Addr, error) {
			return p.server.Listen(ctx, server.Listener{
				Kind: l.kind, Addr: addr, TLS: tls,
				Origins: p.cfg.Listeners.AllowedOrigins, GuardRebinding: p.cfg.AdmitsAnonymous(l.on),
				Hosts:     append([]string{hostname, hostname + ".local"}, l.on.BindAddress...),
				Balancers: l.on.Balancers, ProxyCertificates: p.cfg.Listeners.ProxyCertificates, Forwarders: p.cfg.Listeners.Forwarders,
			})
		}, p.log)
		if err != nil {
			return err
		}
		p.addrs[l.kind] = addr
	}
	return nil
}
