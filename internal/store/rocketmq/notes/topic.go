// Package notes reads and writes notes, the small tagged records that nodes store for each other in
// a system topic with a queue on every broker. The registry is such a topic, and the users and the
// channel between the nodes each have another.
//
// Each queue stands on its own: it may be unreachable, lack notes that the others have, or lose
// them. Nodes therefore follow all queues, and a Keeper writes whatever a queue lacks of a list.
package notes

import (
	"context"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// Never is a delay that does not end.
const Never time.Duration = math.MaxInt64

// Note is a record that a node has written.
type Note struct {
	Queue      *cluster.Queue // the queue that holds the note
	Body       []byte         // valid only until the handler returns
	StoredAt   int64          // Unix milliseconds
	Generation uint64         // generation of the connection on which the note was read
}

// Options configure a Topic.
type Options struct {
	Cluster *cluster.Cluster
	IDs     *message.IDs
	Name    string
	Skipped *atomic.Int64 // counts the messages that are not valid notes

	// PollInterval is how often each queue is read. Zero selects long polls, which are cheaper but
	// can be late: a broker can miss a message that arrives together with the poll, and notices
	// that only 5 s later.
	PollInterval time.Duration
	// InUse reports whether the topic is worth polling. It is required with PollInterval.
	InUse func() bool
	// AfterRead, if set, is called by the follower of q after each attempt to read to the end.
	AfterRead func(q *cluster.Queue, err error)

	// SkipHistory is for notes that matter only for a moment. A follower starts at the end of its
	// queue, and skips to the end after any interruption. OnLost and Keep do not apply.
	SkipHistory bool
	// TrustWrites is for a topic whose writers may rely on a note without having read it back, so
	// that it keeps working while reads fail. A broker that restarts can lose such a note and still
	// have all that were read, so a queue is treated as lost after each reconnect.
	TrustWrites bool
	// AcceptDamaged passes on notes with a wrong CRC, for handlers that can find the intact parts.
	AcceptDamaged bool
	// DeniedBackoff is how long Extend skips a broker that has refused to create the topic.
	DeniedBackoff time.Duration
}

// Topic is a system topic that holds notes. OnNote, OnLost and Keep must be called before its first
// read. After that, it is safe for concurrent use.
type Topic struct {
	opts    Options
	cluster *cluster.Cluster

	handlers map[string]func(Note) bool // by tag
	onLost   []func(*cluster.Queue)
	keepers  []*Keeper

	followers cluster.Table[Follower]    // by queue
	denials   map[*cluster.Broker]denial // belongs to the goroutine that calls Extend
}

// denial is a broker's refusal to create the topic.
type denial struct {
	at  time.Time
	err error
}

// New returns a Topic, without contacting RocketMQ.
func New(o Options) *Topic {
	return &Topic{opts: o, cluster: o.Cluster, handlers: map[string]func(Note) bool{}, denials: map[*cluster.Broker]denial{}}
}

// OnNote sets the handler for all notes with a tag, including this node's own. The handler returns
// false if the note is malformed. It is called concurrently, and may see a note more than once.
func (t *Topic) OnNote(tag string, handle func(Note) bool) { t.handlers[tag] = handle }

// OnLost adds a function that the follower of a queue calls if the queue may have lost notes. The
// handlers then see the remaining notes again.
func (t *Topic) OnLost(lost func(*cluster.Queue)) { t.onLost = append(t.onLost, lost) }

// QueueOn returns the topic's queue on a broker, or nil if it has none there.
func (t *Topic) QueueOn(b *cluster.Broker) *cluster.Queue {
	if known := t.cluster.KnownTopic(t.opts.Name); known != nil {
		for _, q := range known.Queues() {
			if q.Broker == b {
				return q
			}
		}
	}
	return nil
}

// LiveQueues returns the topic's queues on the registered brokers.
func (t *Topic) LiveQueues() (queues []*cluster.Queue) {
	for _, b := range t.cluster.Masters() {
		if q := t.QueueOn(b); q != nil {
			queues = append(queues, q)
		}
	}
	return queues
}

// Extend creates the topic on each of the brokers that lacks it. It is meant to be called
// periodically by one goroutine, so it leaves failures to the next call.
func (t *Topic) Extend(ctx context.Context, brokers []*cluster.Broker) {
	for _, b := range brokers {
		last, denied := t.denials[b]
		if t.QueueOn(b) != nil || (denied && time.Since(last.at) < t.opts.DeniedBackoff) {
			continue
		}

		switch err := t.cluster.CreateTopicOn(ctx, b, t.opts.Name, 1); {
		case err == nil:
			delete(t.denials, b)
			_, _ = t.cluster.FetchTopic(ctx, t.opts.Name)
		case cluster.IsDenied(err):
			t.denials[b] = denial{time.Now(), err}
		}
	}
}

// Denial returns the error with which b has refused to create the topic, or nil. Only the goroutine
// that calls Extend may call it.
func (t *Topic) Denial(b *cluster.Broker) error { return t.denials[b].err }

// Write stores a note in one queue, and returns its broker offset.
func (t *Topic) Write(ctx context.Context, q *cluster.Queue, tag string, body []byte) (offset int64, err error) {
	props, err := codec.SystemProperties(t.opts.IDs, tag)
	if err != nil {
		return 0, err
	}

	offset, err = t.cluster.WriteSync(ctx, q.Broker, &remoting.SendRequest{
		Topic: t.opts.Name, QueueID: q.Name.ID, BrokerName: q.Name.Broker, Born: time.Now(), Properties: string(props), Body: body,
	})
	if err != nil {
		t.cluster.RestoreIfMissing(q, err)
		return 0, fmt.Errorf("broker %s: %w", q.Name.Broker, err)
	}
	return offset, nil
}

// Broadcast writes a note to every registered broker, and succeeds if one of them stores it.
func (t *Topic) Broadcast(ctx context.Context, tag string, body []byte) error {
	results := OnAll(ctx, t.LiveQueues(), Stragglers{}, func(ctx context.Context, q *cluster.Queue) error {
		_, err := t.Write(ctx, q, tag, body)
		return err
	})
	return results.writeError(t.opts.Name)
}
