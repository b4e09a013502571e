package nodelog

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/queuelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Log is a topic of RocketMQ that every node reads to its end, and on.
type Log struct {
	opts    Options
	cluster *cluster.Cluster
	view    View
	outages outages
	Queues  []*Queue // by number
}

// Queue is one queue of a Log.
type Queue struct {
	*queuelog.Log
	Number int // in the Log, from 0
	Reader *Reader
	Writer *Writer
}

// Options configure a Log. All fields are demanded, except Elapsed and TellEvery.
type Options struct {
	Cluster  *cluster.Cluster
	Registry *registry.Registry
	Logs     *queuelog.Logs
	Producer *produce.Producer
	IDs      *message.IDs

	Name  string // of the log, for people
	Waits string // for people: what waits while a broker does not answer

	Fail       func(error)                            // the view has failed, and the store ends
	Failed     <-chan struct{}                        // closed when the store has failed
	Truncated  func(q *cluster.Queue, messages int64) // a queue has lost its last messages
	Unwritable func(q *cluster.Queue, err error)      // the broker of q takes no records. Told once until it does, for all queues there
	Elapsed    func() time.Duration                   // the clock of Record.Due; nil: records are never given up while the store is open
	TellEvery  time.Duration                          // how often the operator is told how much is left to read at the start [10 s]
}

// View is what a node makes of a Log. Its errors are its own, and nothing but a new start helps against them.
type View interface {
	// Next returns the offset at which reading queue q goes on, and the note that came with the last Read.
	Next(q int) (next int64, note []byte)
	// Seek is told where queue q ends, before reading starts or resumes. Seek, Read and Begin may
	// change Next. Reading then goes on there, and Begin follows again.
	Seek(q int, end int64) error
	// Read takes what stands in queue q from Next on; next is where the log goes on behind it.
	Read(q int, entries []view.Entry, next int64, note []byte) error
	// Begin is told when queue q was read up to where it ended.
	Begin(q int) error
	// Rebuild is told that queue q is to be read again from its beginning: the queue has lost something of what was read, or is
	// another one. With a gap, records were dropped that had not been read. Begin follows.
	Rebuild(q int, from int64, gap bool) error
}

// New returns a Log in these queues. Its Writers are ready; Read starts its Readers.
func New(o Options, names []cluster.QueueName) *Log {
	l := &Log{opts: o, cluster: o.Cluster}
	for n, name := range names {
		name = o.Registry.Locate(name)
		cq := l.cluster.FindQueue(name.Key())
		if cq == nil { // its broker is away
			cq = l.cluster.NewQueue(name, l.cluster.BrokerNamed(name.Broker), nil)
		}
		q := &Queue{Log: o.Logs.LogOf(cq), Number: n}
		q.Reader = &Reader{log: l, q: q, began: make(chan struct{}), unread: errUnread}
		q.Writer = &Writer{log: l, q: q}
		l.Queues = append(l.Queues, q)
	}
	return l
}

// Read has v read the log, until the store closes. It returns when the log was read to its end. Queues whose broker does not answer are
// read when it does.
func (l *Log) Read(ctx context.Context, v View) {
	l.view = v
	var begun sync.WaitGroup
	for _, q := range l.Queues {
		l.cluster.Tasks.Go(q.Reader.follow)
		begun.Go(func() { q.Reader.wait(ctx) })
	}
	done := make(chan struct{})
	go func() {
		begun.Wait()
		close(done)
	}()
	tell := time.NewTicker(cmp.Or(l.opts.TellEvery, tellEvery))
	defer tell.Stop()
	for {
		select {
		case <-done:
			return
		case <-tell.C:
			l.cluster.Log.Info("clients are served when this log is read", "log", l.opts.Name, "messages", l.countUnread())
		}
	}
}

// tellEvery is Options.TellEvery, unless it is set.
const tellEvery = 10 * time.Second

// countUnread returns how many messages are to be read until clients are served.
func (l *Log) countUnread() int64 {
	var n int64
	for _, q := range l.Queues {
		n += max(q.Reader.left.Load(), 0)
	}
	return n
}
