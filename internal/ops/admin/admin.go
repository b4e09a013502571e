// Package admin answers an operator's questions about a running node, and acts for him. It knows nothing of HTTP: packages api and console ask it, and commands by way of the first.
//
// Each answer is of one moment and bounded in size; lists go on behind the last name that the caller saw. Nothing is counted or kept while nobody asks, but for what History
// has. Types have the names that they have in JSON.
package admin

import (
	"context"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/trace"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Options configure an Admin. All are demanded but Brokers, Queues, Locate and Others. Functions may be called on any goroutine.
type Options struct {
	Node     string // name of this node
	Started  time.Time
	Sessions *session.Manager
	Store    Store
	Router   *router.Router
	History  *History
	Follow   *trace.Follower
	Settings []Setting
	Bans     *ban.List

	// ShareBans sends changes of Bans to the other nodes; nil if there are none.
	ShareBans func(context.Context) error

	Snapshot  func() *metrics.Snapshot // how the node is; nil while there is nothing to say
	Ready     func() error             // why it serves no clients, or takes no messages; nil: it does
	Accepting func() error             // why the store takes no messages; nil: it does
	Warnings  func() []string          // what needs a look: the cause, and behind a semicolon what to do
	Promise   func() (powerLoss bool, text string)
	Brokers   func() []Broker                          // of RocketMQ; nil: messages are in the embedded log
	Locate    func(store.Position) []mqtt.UserProperty // session.Options.Locate; nil: a message's offset is all
	Queues    func() []Queue                           // of the RocketMQ topics that this node reads; nil as Brokers
	Others    func() []Node                            // the other nodes that share the store; nil: there are none
}

// Store is what is asked of the store.
type Store interface {
	store.Log
	store.Retained
	store.Directory
	Load(client string) (*store.Session, error)
	Groups() ([]store.Group, error)
}

// Admin answers questions and acts. Its methods may be called on any goroutine.
type Admin struct {
	opts Options

	walking sync.Mutex // held while all clients are looked at, by one at a time
	walk    walk       // guarded by walking

	looking sync.Mutex // held while the whole node is
	looks   looks      // guarded by looking

	watches watches
}

// New returns an Admin for a node that runs. Close ends what it does.
func New(o Options) *Admin { return &Admin{opts: o} }

// Close ends the watches, before the router and the store are closed.
func (a *Admin) Close() {
	a.watches.close()
	a.forgetWalk()
}
