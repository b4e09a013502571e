// Package admin inspects and manages a running node. It is independent of HTTP: packages api and
// console call it, and the command line reaches it through the API.
//
// Every result is a point-in-time copy of bounded size, and lists are paginated by the last key
// that the caller saw. Apart from History, the topic tree and the lags of groups, nothing is
// counted or stored until someone asks for it.
//
// Every method that changes something or hands out a download writes its own audit record, whether
// or not it succeeds. It takes the caller from its context; see operator.WithCaller.
//
// The names of the result types are also the schema names in the OpenAPI document, so renaming one
// changes the API.
package admin

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/loglevel"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/topictree"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/session/trace"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Options configure an Admin. A field is required unless its comment says otherwise. The
// functions must be safe for concurrent use.
type Options struct {
	Node     string // name of this node
	Started  time.Time
	Sessions *session.Manager
	Store    Store
	Queued   store.QueuedTopics
	Router   *router.Router
	History  *History
	Topics   *topictree.Tree
	Tracer   *trace.Tracer
	Settings func() []Setting
	Bans     *ban.List
	Log      *slog.Logger

	Listeners []Listener        // may be nil
	Endpoints func() []Endpoint // may be nil

	LogLevel *loglevel.Override // applies to Log

	Users *users.List
	// AcceptsUsers reports whether a listener authenticates clients against Users.
	AcceptsUsers func() bool
	// ShadowOf names the file or the setting that now decides about a user name instead of a stored
	// user, on at least one listener, or returns "".
	ShadowOf func(name string) string
	// RankOf says where a stored user with this name would decide, whether or not it exists.
	RankOf func(name string) UserRank

	// Transfer exports and imports sessions and retained messages. It may be nil in tests.
	Transfer Transfer

	// Cluster is nil on a standalone node.
	Cluster *ClusterOptions

	// RequestBytes limits the memory of the requests that wait for a reply.
	RequestBytes int64
	// BodyBytes limits the memory of other API requests in flight, and WatchBytes limits the
	// messages that all watches copy. With 0, each has its largest size.
	BodyBytes, WatchBytes int64

	// Backup writes an archive of the data directory. It is nil on RocketMQ.
	Backup func(io.Writer) error

	// Backlogs is local.Store.Backlogs. It is nil on RocketMQ.
	Backlogs func(limit int, deadline time.Time) (largest []store.Backlog, complete bool, err error)

	// Snapshot returns the current metrics, or nil until they are available.
	Snapshot func() *metrics.Snapshot
	// Ready returns an error if the node cannot serve clients or accept messages.
	Ready func() error
	// Accepting returns an error if the store cannot accept messages.
	Accepting func() error
	// Problems is the node's tracker. Admin adds the problems of clients to it until Close.
	Problems *health.Tracker
	// Durability describes which failures an acknowledged message survives.
	Durability func() (powerLoss bool, text string)
	// Locate is session.Options.Locate. If it is nil, a position is shown as just an offset.
	Locate func(store.Position) []mqtt.UserProperty
	// Bridges lists the outgoing bridges. It may be nil.
	Bridges func() []Bridge
	// DiscardSetAside is consumer.Set.Discard. It may be nil if Bridges is nil.
	DiscardSetAside func(ctx context.Context, bridge, filter string) (count int, running bool)
}

// Store is the part of the store that Admin uses.
type Store interface {
	store.Log
	store.Retained
	store.Directory
	store.Delays
	Load(client string) (*store.Session, error)
	Revision(client string) (uint64, error)
	Groups() ([]store.Group, error)
}

// Admin inspects and manages one node. It is safe for concurrent use.
type Admin struct {
	opts       Options
	publishLog *throttle.Logger // see auditPublish

	scanMu sync.Mutex // serializes scans of all clients
	scan   scan       // guarded by scanMu

	snapshotMu sync.Mutex // held while a metrics snapshot is taken
	snapshot   sample     // the latest one; guarded by snapshotMu

	overdue atomic.Int64 // see maxOverdue

	cluster  Cluster
	listings clientListings
	watches  watches
	merger   retainedMerger
	purger   purger
	replies  *replies
	reserved reservations
	claims   *claimLog
}

// New returns an Admin for a running node. The caller must call Close.
func New(o Options) *Admin {
	o.Problems = o.Problems.Scope()
	a := &Admin{opts: o, publishLog: throttle.New(o.Log, time.Minute, time.Now), replies: newReplies(&o)}
	a.claims = newClaimLog(&o, o.Sessions.Now)
	a.reserved.clients = map[string]map[string]bool{}
	a.addProblemSources()
	a.startPurging()
	a.cluster.start(a)
	return a
}

// Close stops all topic watches, requests and purges. It must be called before the router and the
// store are closed.
func (a *Admin) Close() {
	a.cluster.Close(context.Background())
	a.BeginStop()
}

// BeginStop is like Close, but keeps announcing this node and answering the others while its
// clients are disconnected. The caller must then call Cluster.Close instead of Close.
func (a *Admin) BeginStop() {
	a.cluster.announceStop()
	a.opts.Problems.Close()
	a.purger.cancel()
	a.cluster.groups.stop()
	a.replies.close()
	a.watches.close()
	a.merger.close()
	a.discardScan()
}

// BodyBytes returns Options.BodyBytes. a may be nil.
func (a *Admin) BodyBytes() int64 {
	if a == nil {
		return 0
	}
	return a.opts.BodyBytes
}
