package node

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/filewatch"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
	pages "github.com/rocketmqtt/rocketmqtt/internal/ops/console"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/topictree"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
	"github.com/rocketmqtt/rocketmqtt/internal/server"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// console holds the node's web console and HTTP API.
type console struct {
	started  time.Time
	history  *admin.History
	topics   *topictree.Tree
	accounts *operator.Accounts // nil if the console requires no authentication
	access   *api.AccessControl
	server   *api.Server
	addr     net.Addr // nil if no port is open
	admin    *admin.Admin
	active   atomic.Pointer[admin.Admin] // admin, while it is open
	identity *server.Identity            // nil without TLS

	loadUsers func(*config.Config) (*operator.Users, error) // for accounts

	cluster atomic.Pointer[admin.Cluster] // for the metrics, which outlast active

	socket string                 // the path of the API socket, or "" if none is open
	step   atomic.Pointer[string] // see noteStep
}

// maxWaitingRequests limits the calls to POST /request on a node with plenty of memory.
const maxWaitingRequests = 10_000

// socketName is the name of the Unix socket in dataDir that local commands connect to.
const socketName = "api.sock"

// openConsole opens the console port. It runs before the node accepts clients, so that the console
// can show an operator what the node is waiting for during startup.
func (n *Node) openConsole(ctx context.Context) error {
	c := &n.console
	c.started, c.history = time.Now(), admin.NewHistory()
	c.history.LimitEvents(cmp.Or(n.control.Host.MaxEvents, n.cfg.MemoryBudget().History))
	if n.cfg.Console.UsersFile != "" || n.cfg.Console.Password != "" {
		c.loadUsers = consoleUsersLoader(n.cfg.Console.Password)
		users, err := c.loadUsers(n.cfg)
		if err != nil {
			return err
		}
		c.accounts = operator.NewAccounts(users)
	}
	c.access = api.NewAccessControl(c.accounts)
	if c.accounts != nil {
		c.access.Forwarders = n.cfg.Listeners.Forwarders
	}
	c.server = api.NewServer(c.access, pages.Waiting(n.checkReadiness),
		throttle.New(n.log, 10*time.Second, time.Now).Handler("HTTP, console"))
	c.server.Debug = makeHandlerOnDemand(func() http.Handler { return api.Debug(metrics.Handler(n.exporterOptions()), n.log) })
	if n.cfg.Console.Port == config.Off {
		n.logConsoleOff()
		return nil
	}
	var err error
	c.server.TLS, err = n.watchConsoleTLS()
	if err != nil {
		return err
	}
	c.addr, err = n.bind(ctx, "consolePort", false, listen.NewPort(n.cfg.Console.Address, n.cfg.Console.Port.String(),
		func(addr string) (net.Addr, error) { return c.server.Listen(ctx, addr) }, n.log))
	if err != nil { // serving clients matters more, so a busy console port is not fatal
		n.log.Warn("failed to open the console port; running without a console", "err", err,
			"hint", "set consolePort to a free port, or to off")
	}
	return nil
}

// attachTopicTree must be called before the first message is published or delivered.
func (n *Node) attachTopicTree() {
	n.console.topics = topictree.Attach(n.router, n.cfg.Console.TopicTreeBytes)
	if n.rocketmq != nil { // often only RocketMQ applications read what the devices publish
		n.rocketmq.ObserveUnconsumed(n.console.topics.ObserveMessage)
	}
}

// activateConsole replaces the startup page with the real console and API. It must be called after
// all other components have started.
func (n *Node) activateConsole(ctx context.Context) {
	c := &n.console
	o := admin.Options{
		Node: nodeName(n.cfg.Cluster.LocalAddress), Started: c.started, Sessions: n.sessions, Store: n.store,
		Router: n.router, History: c.history, Tracer: n.tracing.Tracer, Locate: n.locator(),
		Snapshot: n.snapshot, Ready: n.checkReadiness, Accepting: n.checkAccepting, Bans: n.bans, Log: n.log,
		Problems: n.problems, Durability: n.describeDurability, Topics: c.topics,
		Backup: n.backupWriter(), Users: n.users, AcceptsUsers: n.acceptsUsers, ShadowOf: n.shadowOf, RankOf: n.rankOf,
		Queued: store.NewQueuedTopics(n.cfg.Sessions.QueueQoS0),
	}
	o.LogLevel, o.Listeners = n.control.logLevel, n.describeListeners()
	o.Endpoints = func() []admin.Endpoint { return n.describeEndpoints(o.Listeners) }
	o.Bridges, o.DiscardSetAside = n.describeBridges, n.discardSetAside
	if n.embedded != nil {
		o.Backlogs = n.embedded.Backlogs
	}
	n.settings.set(n.cfg.Settings, nil)
	o.Settings = n.settings.list
	if n.rocketmq != nil {
		n.shareSettings()
		o.Cluster = n.clusterOptions()
	}
	o.Transfer = n.newTransfer(n.sessions.SharedGroups())
	// Waiting requests are connections, so they use the half of the heap that has no other share.
	o.RequestBytes = min(n.cfg.MemoryBudget().Heap/4, maxWaitingRequests*admin.RequestSize)
	o.BodyBytes, o.WatchBytes = n.cfg.MemoryBudget().Bodies, n.cfg.MemoryBudget().Watches
	c.server.AllowRequests(n.server.Lender(int(o.RequestBytes / admin.RequestSize)))
	c.admin = admin.New(o)
	c.active.Store(c.admin)
	c.cluster.Store(c.admin.Cluster())
	mux := http.NewServeMux()
	mux.Handle(api.Prefix+"/", makeHandlerOnDemand(func() http.Handler { return api.New(c.admin, n.log) }))
	mux.Handle("/", makeHandlerOnDemand(func() http.Handler {
		return pages.New(pages.Options{
			Admin: c.admin, Access: c.access, Node: o.Node, Dial: n.Dial, Log: n.log,
			DescribeKey: keyDescriptions(),
		})
	}))
	c.server.Use(mux)
	if c.accounts != nil && n.cfg.Console.UsersFile != "" {
		if err := watch(n.auth.files, n.cfg.Console.UsersFile, n.cfg, c.loadUsers, c.accounts.Reload); err != nil {
			n.applyFiles([]filewatch.Result{{Err: err}})
		}
	}
	n.openSocket(ctx)
}

// clusterOptions returns the parts of a node on RocketMQ that the console and the API use.
func (n *Node) clusterOptions() *admin.ClusterOptions {
	log := n.rocketmq.SessionLog()
	o := &admin.ClusterOptions{
		Brokers: n.brokers, Queues: n.queues, ReadDelays: n.rocketmq.ReadDelays, Retire: n.retireBroker,
		Peers: log.Members, PeerID: log.Self, IsLogCurrent: log.IsCurrent, CaughtUpAt: log.CaughtUpWith,
		Channel: n.rocketmq.Channel(), SharedSettings: n.settings.shared.get, ShareBans: n.rocketmq.Bans().Share,
	}
	o.Console, o.ConsoleLocal = n.announcedConsole()
	if !n.cfg.Meta.Enabled {
		o.HasUnreadRetained = n.rocketmq.HasRetainedLog
	}
	return o
}

// openSocket opens the API socket, and logs if it cannot be in its usual place.
func (n *Node) openSocket(ctx context.Context) {
	switch failures := n.listenOnSocket(ctx); {
	case failures == nil:
	case n.console.socket == "":
		n.log.Info("failed to open the API socket; local commands cannot query this node", "err", errors.Join(failures...),
			"hint", "set TMPDIR to a writable directory that can hold a Unix socket, also for the commands, or use --console")
	case n.cfg.Store.Persistence:
		n.log.Info("dataDir cannot hold the API socket; using another directory", "socket", n.console.socket, "err", failures[0])
	}
}

// listenOnSocket opens the API socket at the first path that works, and returns why the earlier
// ones do not. A further call tries those again, because a full disk may have room by then.
func (n *Node) listenOnSocket(ctx context.Context) (failures []error) {
	c := &n.console
	if n.control.Host.Listen != nil || c.server == nil {
		return nil
	}
	for _, path := range socketPaths(n.cfg) {
		if path == c.socket {
			break
		}
		err := c.server.ListenOnSocket(ctx, path)
		if err == nil {
			c.socket = path
			break
		}
		failures = append(failures, err)
	}
	return failures
}

// makeHandlerOnDemand defers creating a handler until its first request. The schemas of the API
// would otherwise make up much of a new node's heap, and the garbage collector would scan them in
// every cycle.
func makeHandlerOnDemand(newHandler func() http.Handler) http.Handler {
	handler := sync.OnceValue(newHandler)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handler().ServeHTTP(w, r) })
}

func (n *Node) brokers() []admin.Broker {
	all := []admin.Broker{}
	for _, b := range n.rocketmq.Brokers() {
		state := "takes messages"
		switch {
		case b.Full:
			state = "disk full"
		case b.Unavailable:
			state = "away"
		}
		all = append(all, admin.Broker{Name: b.Name, Address: b.Address, State: state})
	}
	return all
}

// queues lists the queues of the topics that this node consumes.
func (n *Node) queues() (all []admin.Queue) {
	for _, q := range n.rocketmq.Queues("#") {
		if at, known := n.rocketmq.Locate(store.Position{Queue: q, Offset: n.rocketmq.Next(q)}); known && n.rocketmq.Consumes(at.Topic) {
			all = append(all, admin.Queue{Topic: at.Topic, Broker: at.Broker, Queue: int(at.Queue), Offset: at.Offset})
		}
	}
	return all
}

// deactivateConsole disconnects the console from the components that are about to be closed.
func (n *Node) deactivateConsole() {
	if n.console.admin != nil {
		n.console.server.Use(pages.Waiting(n.checkReadiness))
		n.console.active.Store(nil)
		n.console.admin.BeginStop()
	}
}

// leaveCluster stops answering the other nodes. It must be called before the store is closed.
func (n *Node) leaveCluster(ctx context.Context) {
	if c := n.console.cluster.Load(); c != nil {
		c.Close(ctx)
	}
}

func (n *Node) closeConsole(ctx context.Context) error {
	if n.console.server == nil {
		return nil
	}
	return n.console.server.Shutdown(ctx)
}
