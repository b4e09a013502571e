package sessions

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/changelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/nodelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/queuelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
)

// Changelog keeps the sessions; see package changelog for the methods about wills.
type Changelog interface {
	store.Sessions
	store.Shares
	Start(e store.Events) // as store.Store.Start, of which Records and Readers are not set
	Owing(client string, id uint64) (claim changelog.Claim, mine, ok bool, err error)
	ClaimWill(client string, id uint64, before, claim changelog.Claim, done store.Completion)
	WillSent(client string, id uint64, done store.Completion)
	ReleaseWill(client string, id uint64, claim changelog.Claim, done store.Completion)
	Note(q store.Queue) ([]byte, error)
	Failed() <-chan struct{}
	Err() error
	Close() error
}

// kept is the part of a Changelog that a Keeper has nothing to add to.
type kept interface {
	store.Sessions
	store.Shares
	Start(e store.Events)
	Failed() <-chan struct{}
	Err() error
	Close() error
}

// Keeper keeps the sessions, and sends the messages that need one. What is not said here, its changelog does.
type Keeper struct {
	kept                 // the changelog; nil until Open
	changelog Changelog  // the same
	shared    *sharedLog // the same, when it is on RocketMQ; else nil

	opts     Options
	cluster  *cluster.Cluster
	registry *registry.Registry
	logs     *queuelog.Logs
	producer *produce.Producer
	log      *throttle.Logger
	ctx      context.Context // ends with the store

	receipts receipts
	pulse    *pulse.Pulse // whether what the changelog says can be relied on; nil: the sessions are this node's own
}

// Options configure a Keeper. All fields are demanded, except Changelog.
type Options struct {
	Cluster  *cluster.Cluster
	Registry *registry.Registry
	Logs     *queuelog.Logs
	Producer *produce.Producer
	Stats    *Stats
	Logger   *slog.Logger

	Clock     func() time.Time
	Monotonic func() time.Time // by which this process finds out that it was stopped

	Topic string // in which the changelog is
	Dir   string // has this node's view of it
	// NewLog returns a log that all nodes read, in these queues. o has what is special to it.
	NewLog func(o nodelog.Options, names []cluster.QueueName) *nodelog.Log
	// Changelog keeps the sessions instead: they are this node's own then. The Keeper closes it [none].
	Changelog Changelog

	Timers          changelog.Timers // none of them zero
	FinalizeUpgrade bool             // see changelog.Options.Finalize
	QueueFailover   time.Duration    // as Options of the store has it
	MaxMessageBytes int              // largest payload
}

// Stats are the counters of a Keeper; they only grow.
type Stats struct {
	Paused atomic.Int64 // times that this process was stopped, and then served nobody until it knew what had happened meanwhile
}

// New returns a Keeper that has to be opened.
func New(o Options) *Keeper {
	c := o.Cluster
	k := &Keeper{kept: o.Changelog, changelog: o.Changelog, opts: o, cluster: c, registry: o.Registry, logs: o.Logs, producer: o.Producer, log: c.Log, ctx: c.Context}
	k.receipts.init(k)
	return k
}

// now returns the time of this process's clock, Unix milliseconds.
func (k *Keeper) now() int64 { return k.opts.Clock().UnixMilli() }

// Open opens the changelog on RocketMQ, unless Options.Changelog is set. After an error it may be called again.
func (k *Keeper) Open(ctx context.Context) error {
	if k.changelog != nil {
		return nil
	}
	l, err := k.openShared(ctx)
	if err != nil {
		return err
	}
	k.kept, k.changelog, k.shared = l, l, l
	return nil
}

// LoadNote returns the note about a queue of messages that SaveNote saved last.
func (k *Keeper) LoadNote(q store.Queue) ([]byte, error) { return k.changelog.Note(q) }

// SaveNote saves a note about a queue of messages.
func (k *Keeper) SaveNote(q store.Queue, note []byte) {
	k.changelog.Change(&store.Change{Kind: store.Note, Cursor: []store.Position{{Queue: q}}, Value: note}, nil, 0)
}

// Append sends a message of a client that has a session: a will, or one of QoS 2. retain: it is to be retained.
func (k *Keeper) Append(m *store.Message, retain produce.Recorder, done store.Completion, token uint64) {
	if m.Will {
		k.appendWill(m, retain, done, token)
	} else {
		k.receipts.append(m, retain, done, token)
	}
}

// SharedLog returns the changelog that is on RocketMQ, where other nodes read it; nil: the sessions are this node's own.
func (k *Keeper) SharedLog() *changelog.Changelog {
	if k.shared == nil {
		return nil
	}
	return k.shared.Changelog
}

// BusyQueue returns a queue of the changelog on a broker; nil: there is none.
func (k *Keeper) BusyQueue(b *cluster.Broker) *cluster.Queue {
	if k.shared != nil {
		for _, q := range k.shared.queues {
			if q.Broker == b {
				return q.Queue
			}
		}
	}
	return nil
}

// RenewOld writes again what brokers are about to drop of the changelog. due: more of it is about to be dropped than at the last call.
func (k *Keeper) RenewOld(due bool) { k.shared.renewOld(due) }

// FailView ends the store, since the view of a log failed that is in dir: without its views the store cannot tell what counts. log is its name, for people.
func (k *Keeper) FailView(log, dir string, err error) { k.shared.failView(log, dir, err) }

// LeavePatience is how long Leave usually needs at most.
const LeavePatience = 3 * time.Second

// Leave says that this node's clients have gone, and ends writing to RocketMQ, after patience at the latest.
func (k *Keeper) Leave(patience time.Duration) {
	if k.shared == nil {
		return
	}
	if err := k.shared.leave(patience); err != nil {
		k.log.Warn("leaving the sessions' changelog", "err", err)
	}
}

// CloseShared closes the changelog that is on RocketMQ, if it was opened. It is for a store that could not be opened; otherwise Close is called.
func (k *Keeper) CloseShared() error {
	if k.shared == nil {
		return nil
	}
	return k.shared.Close()
}
