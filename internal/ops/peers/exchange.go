// Package peers lets the nodes of a cluster announce themselves and ask each other, over a
// store.Channel that may lose, repeat and reorder frames. It knows neither what an announcement
// says nor what an operation does. See docs/design/nodes.md.
package peers

import (
	"context"
	"encoding/json"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// closeTimeout is short, because it adds to a shutdown while RocketMQ is down.
const closeTimeout = 500 * time.Millisecond

// Options configure an Exchange. The functions must be safe for concurrent use.
type Options struct {
	Channel store.Channel
	Log     *slog.Logger
	// Name is the name of this node, for the audit records of the others.
	Name string
	// Self returns the ID under which the other nodes ask this one. It may change.
	Self func() uint64
	// Status returns the value to announce, which is encoded as JSON.
	Status func() any
	// Heard receives the announcements of the other nodes, in the order in which each sent them. It
	// must not block.
	Heard func(Announcement)
	// Operations is all that the nodes can ask each other, by name.
	Operations map[string]Operation
}

// Operation is something that one node does for another.
type Operation struct {
	Right operator.Right
	// Run returns a value that is encoded as JSON, or an error if the input is malformed. Its
	// context identifies the operator; see operator.CallerOf.
	Run func(ctx context.Context, input json.RawMessage) (any, error)
}

// Stats holds the counters of an Exchange.
type Stats struct {
	Answered   atomic.Int64 // this node's requests that got a result, counted per node asked
	Unanswered atomic.Int64 // the ones that did not
	Served     atomic.Int64 // the requests of other nodes that ran here
	Refused    atomic.Int64 // the ones that were late, not allowed or beyond a limit
	Dropped    atomic.Int64 // announcements and answers beyond a limit
}

// Exchange is one node's end of the channel. It is safe for concurrent use.
type Exchange struct {
	opts     Options
	instance uint64 // random, so that a restarted node is not mistaken for its predecessor
	clock    clock
	lastID   atomic.Uint64 // of the announcements and requests
	stats    Stats
	panicLog rate.Sometimes // package throttle would truncate the stack

	reads, actions *lane

	ctx      context.Context
	cancel   context.CancelFunc
	tasks    sync.WaitGroup
	announce chan struct{}

	heardMu sync.Mutex // orders the calls of Options.Heard; precedes mu

	mu    sync.Mutex
	peers map[uint64]*peer // by instance
	calls map[uint64]*call // by request ID
}

// New returns an Exchange that does nothing until Start.
func New(o Options) *Exchange {
	e := &Exchange{
		opts: o, instance: rand.Uint64(), clock: clock{readAt: time.Now()}, panicLog: rate.Sometimes{Interval: time.Minute},
		reads: newLane(ReadTimeout, maxReadTime), actions: newLane(ActionTimeout, maxActionTime),
		announce: make(chan struct{}, 1), peers: map[uint64]*peer{}, calls: map[uint64]*call{},
	}
	e.ctx, e.cancel = context.WithCancel(context.Background())
	return e
}

// Start begins to announce this node and to answer the others. It does not block.
func (e *Exchange) Start() {
	e.opts.Channel.Listen(e.receive)
	e.tasks.Go(e.keepAnnouncing)
}

// Close cancels the running operations, and tries to send a last announcement. It waits for both
// until ctx ends, and at most for closeTimeout. An operation that is stuck is left behind, as the
// handler of an HTTP request would be. Close is idempotent.
func (e *Exchange) Close(ctx context.Context) {
	e.heardMu.Lock()
	e.mu.Lock()
	wasOpen := e.ctx.Err() == nil
	e.cancel()
	e.mu.Unlock()
	e.heardMu.Unlock()
	e.tasks.Wait()

	if wasOpen {
		ctx, cancel := context.WithTimeout(ctx, closeTimeout)
		defer cancel()
		e.sendAnnouncement(ctx, true)
		e.actions.close(ctx)
		e.reads.close(ctx)
	}
}

// Stats returns the live counters.
func (e *Exchange) Stats() *Stats { return &e.stats }

func (e *Exchange) receive(frame []byte) bool {
	h, body, ok := parseFrame(frame)
	if !ok || h.From == e.instance {
		return ok
	}

	switch h.Kind {
	case kindAnnouncement:
		return e.receiveAnnouncement(h, body)
	case kindRequest:
		return e.receiveRequest(h, body)
	case kindAnswer:
		return h.To != e.instance || e.receiveAnswer(h, body)
	}
	return true // A later release may add kinds.
}
