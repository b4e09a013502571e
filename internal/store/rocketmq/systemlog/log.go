package systemlog

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Log is a RocketMQ system topic that every node reads completely and then keeps tailing.
type Log struct {
	opts    Options
	cluster *cluster.Cluster
	topic   string // the topic of the original queues
	view    View
	outages outages
	Queues  []*Queue // indexed by Queue.Number
}

// Queue is one queue of a Log.
type Queue struct {
	Number int // index of the queue within the Log, from 0
	Reader *Reader
	Writer *Writer

	log     *Log
	chain   atomic.Pointer[chain]
	chainMu sync.Mutex // held while chain is replaced
	starts  starts
}

// Options configures a Log. The fields from TooLarge on are optional.
type Options struct {
	Cluster  *cluster.Cluster
	Registry *registry.Registry
	Logs     *logical.Logs
	Producer *produce.Producer
	IDs      *message.IDs

	Name   string // human-readable name of the log
	Impact string // describes the effect of a broker outage, for use in log messages

	// Fail is called when the view has failed. It stops the store.
	Fail   func(error)
	Failed <-chan struct{} // Failed is closed when the store has failed.
	// Truncated is called when a queue has lost its last messages.
	Truncated func(q *cluster.Queue, messages int64)
	// Unwritable is called when q's broker stops accepting records. It is called once per outage,
	// not once for each queue on that broker.
	Unwritable func(q *cluster.Queue, err error)
	// TooLarge is called, on its own goroutine, for a record that exceeds the broker's size limit.
	// Such a record is not retried.
	TooLarge func(q int, record []byte)
	// Elapsed is the clock for Record.Deadline. If it is nil, records are retried for as long as
	// the store is open.
	Elapsed func() time.Duration
	// SkipAhead gives the log starting points (start.go). It offers one to a view that is behind
	// it, and may change the result of View.Next.
	SkipAhead func(q int, offset, origin int64) error
	// HasHeartbeats means that every queue gets a record about once per second.
	HasHeartbeats bool
	// ProgressInterval is how often the remaining backlog is logged at startup. The default is 10
	// s.
	ProgressInterval time.Duration
}

// View is the state that a node derives from a Log. Its errors are local failures from which only a
// restart recovers.
type View interface {
	// Next returns the offset at which to continue reading queue q, and the bookmark that
	// was passed to the last Read.
	Next(q int) (next int64, bookmark []byte)
	// Seek receives the end offset of queue q before reading starts or resumes. Seek, Read and
	// Begin may change the result of Next. Reading then continues at the new offset, and Begin is
	// called again.
	Seek(q int, end int64) error
	// Read applies entries of queue q, starting at the offset that Next returns. The argument next
	// is the offset that follows the entries.
	Read(q int, entries []view.Entry, next int64, bookmark []byte) error
	// Begin is called when the reader has caught up with the end of queue q.
	Begin(q int) error
	// Rebuild is called when queue q must be read again from its first offset, because it was
	// truncated or replaced. gap is true if the broker deleted records that had not been read yet.
	// Begin is called afterward.
	Rebuild(q int, from int64, gap bool) error
}

// LookAheadView is a View that may send the reader ahead of the records that it has applied.
type LookAheadView interface {
	View
	// CancelLookAhead is called before the bookmark of queue q is verified. Until the next Seek,
	// Next must then describe the last record that was applied.
	CancelLookAhead(q int) error
}

// New returns a Log that consists of the given queues. Its Writers are ready to use, and Read
// starts its Readers.
func New(o Options, names []cluster.QueueName) *Log {
	l := &Log{opts: o, cluster: o.Cluster, topic: names[0].Topic}
	for n, name := range names {
		q, first := &Queue{Number: n, log: l}, &segment{Log: l.logOf(name)}
		q.chain.Store(newChain([]*segment{first}, nil))
		q.Reader = &Reader{log: l, q: q, ready: make(chan struct{}), moved: make(chan struct{}, 1), catchUpErr: errCatchingUp}
		q.Reader.limit.resume = make(chan struct{}, 1)
		q.Writer = &Writer{log: l, queue: q, q: first, bodyLimit: maxBody}
		l.Queues = append(l.Queues, q)
	}
	o.Registry.WatchMoves(l.topic, l.followMoves)
	l.followMoves()
	return l
}

// Read starts applying the log to v, and continues in the background until the store closes. It
// returns once it has caught up with the end of the log. Queues on unresponsive brokers are read
// when the brokers recover.
func (l *Log) Read(ctx context.Context, v View) {
	l.view = v
	var begun sync.WaitGroup
	for _, q := range l.Queues {
		l.cluster.Tasks.Go(q.Reader.run)
		begun.Go(func() { q.Reader.wait(ctx) })
	}
	done := make(chan struct{})
	go func() {
		begun.Wait()
		close(done)
	}()
	progress := time.NewTicker(cmp.Or(l.opts.ProgressInterval, defaultProgressInterval))
	defer progress.Stop()
	for {
		select {
		case <-done:
			return
		case <-progress.C:
			l.cluster.Log.Info("reading a system log before serving clients", "log", l.opts.Name, "messages", l.countUnread())
		}
	}
}

// defaultProgressInterval is the default of Options.ProgressInterval.
const defaultProgressInterval = 10 * time.Second

// countUnread returns the number of messages that must still be read before clients are served.
func (l *Log) countUnread() int64 {
	var n int64
	for _, q := range l.Queues {
		n += max(q.Reader.remaining.Load(), 0)
	}
	return n
}
