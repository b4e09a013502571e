package node

import (
	"context"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/filewatch"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
	pages "github.com/rocketmqtt/rocketmqtt/internal/ops/console"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// console is what people and programs ask about this node.
type console struct {
	started  time.Time
	history  *admin.History
	accounts *operator.Accounts // nil: nobody has to log in
	gate     *api.Gate
	server   *api.Server
	addr     net.Addr // nil: there is no port
	admin    *admin.Admin
}

// socketName is that of the socket in dataDir for commands on this machine.
const socketName = "api.sock"

// openConsole opens the port of the console, before the node serves anybody: whoever starts it may see there what it waits for.
func (p *Node) openConsole(ctx context.Context) error {
	c := &p.console
	c.started, c.history = time.Now(), admin.NewHistory()
	if p.cfg.Console.UsersFile != "" || p.cfg.Console.Password != "" {
		users, err := loadConsoleUsers(p.cfg)
		if err != nil {
			return err
		}
		c.accounts = operator.NewAccounts(users)
	}
	c.gate = api.NewGate(c.accounts)
	if c.accounts != nil {
		c.gate.Forwarders = p.cfg.Listeners.Forwarders
	}
	c.server = api.NewServer(c.gate, pages.Waiting(p.isReady), throttle.New(p.log, 10*time.Second, time.Now).Handler("HTTP, console"))
	if p.cfg.Console.Port == config.Off {
		return nil
	}
	var err error
	c.addr, err = listen.Hosts(ctx, p.cfg.Console.Address, p.cfg.Console.Port.String(), func(addr string) (net.Addr, error) {
		return c.server.Listen(ctx, addr)
	}, p.log)
	if err != nil { // clients come first: a node that worked before there was a console goes on
		p.log.Warn("there is no console: its port cannot be used", "err", err, "hint", "set consolePort to a free port, or to off")
	}
	return nil
}

// useConsole has questions answered from now on: all parts of the node are there.
func (p *Node) useConsole(ctx context.Context) {
	c := &p.console
	o := admin.Options{
		Node: nodeName(p.cfg.Cluster.LocalAddress), Started: c.started, Sessions: p.sessions, Store: p.store, Router: p.router, History: c.history, Follow: p.following.Follower, Locate: p.locator(),
		Snapshot: p.snapshot, Ready: p.isReady, Accepting: p.store.Accepting, Bans: p.bans, Warnings: p.consoleWarnings, Promise: p.describeDurability,
	}
	for _, v := range p.control.Settings {
		o.Settings = append(o.Settings, admin.Setting(v))
	}
	if p.rocketmq != nil {
		o.Brokers, o.Queues, o.Others = p.brokers, p.queues, p.otherNodes
		o.ShareBans = p.rocketmq.ShareBans
	}
	c.admin = admin.New(o)
	mux := http.NewServeMux()
	mux.Handle(api.Prefix+"/", makeHandlerOnDemand(func() http.Handler { return api.New(c.admin, c.history, p.log) }))
	mux.Handle("/", makeHandlerOnDemand(func() http.Handler {
		return pages.New(pages.Options{Admin: c.admin, History: c.history, Gate: c.gate, Node: o.Node, Dial: p.Dial, Log: p.log})
	}))
	c.server.Use(mux)
	if c.accounts != nil && p.cfg.Console.UsersFile != "" {
		if err := watch(p.logins.files, p.cfg.Console.UsersFile, p.cfg, loadConsoleUsers, c.accounts.Renew); err != nil {
			p.applyFiles([]filewatch.Result{{Err: err}})
		}
	}
	if err := c.server.ListenOnSocket(ctx, filepath.Join(p.cfg.Store.DataDir, socketName)); err != nil {
		p.log.Info("commands on this machine cannot ask this node", "err", err)
	}
}

// consoleWarnings adds to warnings those about security, which /readyz must not tell strangers.
func (p *Node) consoleWarnings() []string {
	all := append(p.warnings(), p.cfg.Risks...)
	if keys := p.logins.keySet; keys != nil {
		if err := keys.Err(); err != nil {
			all = append(all, "jwtKeysUrl cannot be fetched: "+err.Error()+"; until it can, a key that the provider has withdrawn stays valid")
		}
	}
	return all
}

// makeHandlerOnDemand returns a handler that is made for its first request. Templates and schemas are three quarters of a fresh node's heap, and the garbage collector would go
// through them again and again while messages pass.
func makeHandlerOnDemand(newHandler func() http.Handler) http.Handler {
	handler := sync.OnceValue(newHandler)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handler().ServeHTTP(w, r) })
}

func (p *Node) brokers() []admin.Broker {
	all := []admin.Broker{}
	for _, b := range p.rocketmq.Brokers() {
		state := "takes messages"
		switch {
		case b.Full:
			state = "disk full"
		case b.Away:
			state = "away"
		}
		all = append(all, admin.Broker{Name: b.Name, Address: b.Address, State: state})
	}
	return all
}

// queues lists those of the topics that this node reads.
func (p *Node) queues() (all []admin.Queue) {
	for _, q := range p.rocketmq.Queues("#") {
		if at, known := p.rocketmq.Locate(store.Position{Queue: q, Offset: p.rocketmq.Next(q)}); known {
			all = append(all, admin.Queue{Topic: at.Topic, Broker: at.Broker, Queue: int(at.Queue), Offset: at.Offset})
		}
	}
	return all
}

func (p *Node) otherNodes() (all []admin.Node) {
	for _, n := range p.rocketmq.Nodes() {
		all = append(all, admin.Node{Name: strconv.FormatUint(n.ID, 16), Seen: &n.Seen})
	}
	return all
}

// leaveConsole ends what the console has to do with the parts that are about to be closed.
func (p *Node) leaveConsole() {
	if p.console.admin != nil {
		p.console.server.Use(pages.Waiting(p.isReady))
		p.console.admin.Close()
	}
}

func (p *Node) closeConsole(ctx context.Context) error {
	if p.console.server == nil {
		return nil
	}
	return p.console.server.Shutdown(ctx)
}
