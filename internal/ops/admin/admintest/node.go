// Package admintest runs a node inside a test process, with an in-memory embedded store, a session
// manager, and clients that send individual packets. It opens no listening socket.
//
// It is for tests that replace a part of the node, such as its store or its list of problems. Other
// tests use package nodetest.
package admintest

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/loglevel"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/topictree"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/server"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/session/trace"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Node is a running node. On the fake clock, its accessors wait until it is idle; see
// testutil.Settle.
type Node struct {
	admin    *admin.Admin
	sessions *session.Manager
	store    *local.Store
	history  *admin.History
	t        testing.TB
	server   *server.Server
}

// Options configure a Node. The zero value is valid.
type Options struct {
	Session func(*session.Options) // modifies the session manager's options
	Admin   func(*admin.Options)   // modifies the Admin's options

	TopicTreeBytes int64 // by default, the smallest size
}

type acceptAll struct{}

// Authenticate implements auth.Authenticator. It accepts any user name as the principal.
func (acceptAll) Authenticate(r *auth.Request) (auth.Identity, auth.Result) {
	return auth.Identity{Principal: r.Username}, auth.Allowed
}

// Start runs a node until the test ends.
func Start(t testing.TB, o Options) *Node {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	n := &Node{t: t}
	var err error
	n.store, err = local.Open(local.Options{
		Dir: "data", FS: vfs.NewMem(), DiskReserve: -1, RetentionTime: -1, Logger: log,
	})
	if err != nil {
		t.Fatal(err)
	}
	n.history = admin.NewHistory()
	bans, err := ban.Open(filepath.Join(t.TempDir(), "bans"), time.Now)
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, bans.Close()) })
	so := session.Options{
		Store: n.store, Router: router.New(), Event: n.history.OnEvent, Report: n.history.OnReport,
		Tracer: trace.New(time.Now, func(*trace.Step) {}), Auth: acceptAll{},
		Log: log, Capabilities: session.Capabilities{Retain: true, Will: true},
		Bans: bans, Limits: session.Limits{ProgressInterval: 10 * time.Millisecond},
	}
	topics := topictree.Attach(so.Router, max(o.TopicTreeBytes, topictree.MinBytes))
	if o.Session != nil {
		o.Session(&so)
	}
	n.sessions, err = session.New(so)
	if err != nil {
		t.Fatal(err)
	}
	n.server, err = server.New(server.Options{
		Handler: handler{n.sessions}, Log: log,
		Stopping: func(ctx context.Context) { n.sessions.Disconnect(ctx, 0) },
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := n.server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.stop)
	list, err := users.Open(users.Options{})
	testutil.Must(t, err)
	ao := admin.Options{
		Users: list, AcceptsUsers: func() bool { return true }, ShadowOf: func(string) string { return "" },
		RankOf: func(string) admin.UserRank { return admin.UserRank{Decides: true} },

		Node: "node-1", Started: time.Now(), Sessions: n.sessions, Store: n.store, Router: so.Router, History: n.history, Tracer: so.Tracer,
		Bans: bans, Topics: topics, Log: log, LogLevel: new(loglevel.Override), RequestBytes: 1000 * admin.RequestSize,
		Settings: func() []admin.Setting { return []admin.Setting{{Key: "mqttPort", Value: "1883", Source: "default"}} },
		Snapshot: n.snapshot, Ready: func() error { return nil }, Accepting: n.store.Accepting, Backlogs: n.store.Backlogs,
		Problems:   health.NewTracker(nil),
		Durability: func() (bool, string) { return true, "acknowledged messages survive a power loss" },
	}
	if o.Admin != nil {
		o.Admin(&ao)
	}
	n.admin = admin.New(ao)
	return n
}

// Admin returns the node's Admin.
func (n *Node) Admin() *admin.Admin {
	testutil.Settle(n.t)
	return n.admin
}

// Sessions returns the node's session manager.
func (n *Node) Sessions() *session.Manager {
	testutil.Settle(n.t)
	return n.sessions
}

// Store returns the node's store.
func (n *Node) Store() *local.Store {
	testutil.Settle(n.t)
	return n.store
}

// History returns the node's history of events and metrics.
func (n *Node) History() *admin.History {
	testutil.Settle(n.t)
	return n.history
}

// snapshot returns the subset of the metrics that tests use.
func (n *Node) snapshot() *metrics.Snapshot {
	return metrics.Sources{
		Store: &local.Stats{}, Sessions: n.sessions.Stats(), Clients: n.sessions.Snapshot(), StoredSessions: n.store.CountSessions(),
	}.Snapshot()
}

func (n *Node) stop() {
	n.admin.Close()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	if err := n.server.Shutdown(ctx); err != nil {
		n.t.Error(err)
	}
	if err := n.sessions.Close(ctx); err != nil {
		n.t.Error(err)
	}
	if err := n.store.Close(); err != nil {
		n.t.Error(err)
	}
}

type handler struct{ m *session.Manager }

// Accept implements server.Handler.
func (h handler) Accept(conn session.Conn, peer session.Peer) server.Client {
	return h.m.Accept(conn, peer)
}

// Lender returns a lender of the given number of connections, for api.Server.AllowRequests.
func (n *Node) Lender(limit int) server.Lender { return n.server.Lender(limit) }

// Pipe returns a raw connection to the node, for tests that bring their own client.
func (n *Node) Pipe() (net.Conn, error) { return n.server.Dial() }

// Dial returns a client that has not sent CONNECT yet.
func (n *Node) Dial() *mqtttest.Client {
	n.t.Helper()
	return n.dial(mqtt.V5)
}

func (n *Node) dial(v mqtt.Version) *mqtttest.Client {
	n.t.Helper()
	nc, err := n.server.Dial()
	if err != nil {
		n.t.Fatal(err)
	}
	c := mqtttest.New(n.t, nc, v)
	c.Lenient = true
	return c
}

// Connect connects a client with a session expiry of one hour. The change functions can modify its
// CONNECT.
func (n *Node) Connect(id string, change ...func(*mqtt.Connect)) *mqtttest.Client {
	n.t.Helper()
	hello := &mqtt.Connect{Version: mqtt.V5, ClientID: []byte(id), ReceiveMaximum: 100, SessionExpiry: 3600, RequestProblem: true}
	for _, f := range change {
		f(hello)
	}
	c := n.dial(hello.Version)
	c.Handshake(hello)
	return c
}

// AwaitEnd waits until a client's disconnect has been recorded as an event. DISCONNECT has no
// response, so the client itself cannot tell when the node has processed it.
func (n *Node) AwaitEnd(id string) {
	n.t.Helper()
	testutil.Eventually(n.t, id+" has disconnected", func() bool {
		return n.sessions.Client(id) == nil && len(Events(n.t, n.admin, admin.EventQuery{Client: id, What: "disconnected"}).Events) > 0
	})
}

// Cluster returns the entrance to the operations whose result depends on the node.
func (n *Node) Cluster() *admin.Cluster { return n.Admin().Cluster() }

// Overview returns the node's state.
func (n *Node) Overview() admin.Overview {
	o, _ := n.Cluster().Overview()
	return o
}

// Events returns a page of one node's events.
func Events(t testing.TB, a *admin.Admin, q admin.EventQuery) admin.EventPage {
	t.Helper()
	p, err := a.Cluster().Events(context.Background(), admin.ClusterEventQuery{EventQuery: q})
	testutil.Must(t, err)
	return p
}

// JoinCluster makes a node the member of a cluster with the given ID. others are the nodes that its
// session log lists.
func JoinCluster(o *admin.Options, channel store.Channel, id uint64, others ...store.NodeRecord) {
	o.Cluster = &admin.ClusterOptions{
		Channel:        channel,
		PeerID:         func() uint64 { return id },
		Peers:          func() ([]store.NodeRecord, bool) { return others, true },
		IsLogCurrent:   func() bool { return true },
		CaughtUpAt:     func(string) time.Time { return time.Now() },
		Brokers:        func() []admin.Broker { return nil },
		Queues:         func() []admin.Queue { return nil },
		ReadDelays:     func() []store.ReadDelay { return nil },
		SharedSettings: func() admin.SharedSettings { return admin.SharedSettings{} },
		ShareBans:      func(context.Context) error { return nil },
		Retire: func(context.Context, *admin.Retire) (admin.Retirement, error) {
			return admin.Retirement{State: "waiting", Waiting: []admin.Waiter{{Kind: "session", Name: "dev-4"}}}, nil
		},
	}
}
