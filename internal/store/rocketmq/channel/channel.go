// Package channel implements store.Channel on a system topic with one queue on every broker. A node
// follows all queues from their ends, and writes each frame to one of them.
//
// No client depends on the topic, and an account may lack the rights to it. Its failures therefore
// show only in Channel.Err and in one warning. See cluster.Options.OptionalTopic.
package channel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/notes"
)

const (
	// tag marks the frames in the topic.
	tag = "MQTT_SYS_NODES"
	// brokerTimeout is the least that a frame waits for one broker if there is another. An operator
	// is waiting, and the worst result of moving on too early is a duplicate.
	brokerTimeout = 200 * time.Millisecond
)

var errNotListening = errors.New("this node is not listening to the other nodes yet")

// Options configure a Channel. All fields are required.
type Options struct {
	Cluster       *cluster.Cluster
	IDs           *message.IDs
	Topic         string
	RouteInterval time.Duration // how often nodes refresh their routes
	Skipped       *atomic.Int64 // counts the messages that are not valid frames
}

// Channel implements store.Channel.
type Channel struct {
	opts    Options
	cluster *cluster.Cluster
	notes   *notes.Topic
	receive atomic.Pointer[func([]byte) bool]
	latency atomic.Int64 // of the last successful write, in nanoseconds

	tried     <-chan struct{} // closed when the first attempt to listen has ended
	markTried func()          // idempotent

	mu      sync.Mutex
	queues  []*queue // at most one per broker, the least recently used first
	absence error    // the cause if there are no queues; nil during the first search
}

// Start returns a Channel, and finds or creates its topic in the background.
func Start(o Options) *Channel {
	attempt, endAttempt := context.WithCancel(o.Cluster.Context)
	c := &Channel{opts: o, cluster: o.Cluster, tried: attempt.Done(), markTried: endAttempt}
	c.notes = notes.New(notes.Options{
		Cluster: o.Cluster, IDs: o.IDs, Name: o.Topic, Skipped: o.Skipped,
		SkipHistory: true, DeniedBackoff: createBackoff, AfterRead: c.noteRead,
	})
	c.notes.OnNote(tag, func(n notes.Note) bool {
		receive := c.receive.Load()
		return receive == nil || (*receive)(n.Body)
	})
	c.cluster.Tasks.Go(c.maintain)
	return c
}

// Listen implements store.Channel.
func (c *Channel) Listen(receive func(frame []byte) bool) { c.receive.Store(&receive) }

// Send implements store.Channel.
func (c *Channel) Send(ctx context.Context, frame []byte) error {
	if c.receive.Load() == nil {
		return errNotListening
	}
	select {
	case <-c.tried:
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", errNotListening, ctx.Err())
	}

	queues, err := c.chooseQueues()
	for i, q := range queues {
		// If all brokers are slow, a fixed timeout would store every frame on each of them.
		timeout := max(brokerTimeout, 2*time.Duration(c.latency.Load()))
		if i == len(queues)-1 {
			timeout = cluster.MaxWriteTimeout
		}
		err = c.write(ctx, q, frame, timeout)
		if err == nil || ctx.Err() != nil {
			break
		}
	}
	return c.explain(err)
}

// chooseQueues returns the queues to try for a frame, in order, or the reason why there are none.
// The brokers take turns, so a repeated frame bypasses a broker that its recipient cannot read.
func (c *Channel) chooseQueues() ([]*queue, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	var preferred, recent, failed []*queue
	for _, q := range c.queues {
		switch hasFailed := time.Since(q.failedAt) < writeBackoff; {
		case q.checkUsable() != nil, hasFailed && cluster.IsForbidden(q.writeErr):
		case hasFailed:
			failed = append(failed, q)
		case time.Now().Before(q.newUntil):
			recent = append(recent, q)
		default:
			preferred = append(preferred, q)
		}
	}
	chosen := slices.Concat(preferred, recent, failed)
	if len(chosen) == 0 {
		return nil, cmp.Or(c.causeLocked(), errNotListening)
	}

	c.queues = slices.DeleteFunc(c.queues, func(q *queue) bool { return q == chosen[0] })
	c.queues = append(c.queues, chosen[0])
	return chosen, nil
}

func (c *Channel) write(ctx context.Context, q *queue, frame []byte, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	began := time.Now()
	_, err := c.notes.Write(ctx, q.Queue, tag, frame)
	if err == nil {
		c.latency.Store(int64(time.Since(began)))
	}
	c.noteWrite(q, err)
	return err
}
