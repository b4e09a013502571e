package userlog

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

const (
	// pollInterval bounds the delay of a revocation. A long poll would not, because a broker can
	// miss a message that arrives together with the poll, and notices that only 5 s later.
	pollInterval = 250 * time.Millisecond
	// renewInterval is how often a copy is compared with the list. Up to as much jitter is added.
	renewInterval = time.Second
)

var errUnread = errors.New("it is still being read")

// brokerCopy is the copy of the list on one broker. One goroutine reads it and another renews it,
// so that neither a slow write nor another broker delays a revocation.
type brokerCopy struct {
	log  *Log
	q    *cluster.Queue
	wake chan struct{}

	mu       sync.Mutex
	upcoming *round // the next one that will begin
	last     *round
	renewErr error
}

// round is one read up to the end of the queue. All callers that wait for it share its requests.
type round struct {
	done chan struct{}
	end  int64 // the offset that it reached
	err  error
}

func (l *Log) startCopy(q *cluster.Queue) *brokerCopy {
	c := &brokerCopy{log: l, q: q, wake: make(chan struct{}, 1), upcoming: &round{done: make(chan struct{})}, last: &round{err: errUnread}}
	l.Cluster.Tasks.Go(c.keepReading)
	l.Cluster.Tasks.Go(c.keepRenewing)
	return c
}

func copyOn(copies []*brokerCopy, b *cluster.Broker) *brokerCopy {
	for _, c := range copies {
		if c.q.Broker == b {
			return c
		}
	}
	return nil
}

func (c *brokerCopy) keepReading() {
	ctx, reader, poll := c.log.Cluster.Context, reader{log: c.log, q: c.q}, time.Tick(pollInterval)
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		case <-poll:
			if !c.log.inUse() || c.q.Broker.IsRetired() {
				continue
			}
		}
		c.mu.Lock()
		r := c.upcoming
		c.upcoming = &round{done: make(chan struct{})}
		c.mu.Unlock()
		r.err = reader.readToEnd(ctx)
		c.mu.Lock()
		r.end, c.last = reader.next, r
		c.mu.Unlock()
		close(r.done)
	}
}

// catchUp merges all notes that were readable when it was called.
func (c *brokerCopy) catchUp(ctx context.Context) error {
	_, err := c.awaitRound(ctx)
	return err
}

func (c *brokerCopy) awaitRound(ctx context.Context) (end int64, err error) {
	c.mu.Lock()
	r := c.upcoming
	c.mu.Unlock()
	syncutil.Wake(c.wake)
	select {
	case <-r.done:
		return r.end, r.err
	case <-ctx.Done():
	case <-c.log.Cluster.Context.Done():
	}
	return 0, c.log.Cluster.ReadError(c.q, ctx.Err())
}

func (c *brokerCopy) lastError() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last.err
}

func (c *brokerCopy) isFailing() bool {
	err := c.lastError()
	return err != nil && !errors.Is(err, errUnread)
}

// write stores notes, and returns once other nodes can read them.
func (c *brokerCopy) write(ctx context.Context, notes iter.Seq[[]byte]) error {
	for note := range notes {
		props, err := codec.SystemProperties(c.log.IDs, tag)
		if err != nil {
			return err
		}
		offset, err := c.log.Cluster.WriteSync(ctx, c.q.Broker, &remoting.SendRequest{
			Topic: c.log.Topic, BrokerName: c.q.Name.Broker, Born: time.Now(), Properties: string(props), Body: note,
		})
		if err != nil {
			c.log.Cluster.RestoreIfMissing(c.q, err)
			return fmt.Errorf("write to %s on broker %s: %w", c.log.Topic, c.q.Name.Broker, err)
		}
		c.readBack(ctx, offset)
	}
	return nil
}

// readBack waits briefly for a note, because a broker indexes a message after acknowledging it. The
// note is stored in any case, so a failure here does not fail the write.
func (c *brokerCopy) readBack(ctx context.Context, offset int64) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for wait := time.Millisecond; ; wait *= 2 {
		if end, err := c.awaitRound(ctx); err != nil || end > offset {
			return
		}
		syncutil.Sleep(ctx, wait)
	}
}

// renew writes the entries that the broker has not stored after the given time.
func (c *brokerCopy) renew(ctx context.Context, after int64) error {
	if err := c.catchUp(ctx); err != nil {
		return err
	}
	return c.write(ctx, c.log.List.Unshared(c.q.Broker.Name, after))
}

func (c *brokerCopy) keepRenewing() {
	var renewed int64 // the cutoff of the last complete renewal
	for ctx := c.log.Cluster.Context; ctx.Err() == nil; {
		syncutil.Sleep(ctx, renewInterval+rand.N(renewInterval))
		if c.log.List.Len() == 0 || !c.log.complete.Load() || c.q.Broker.IsRetired() {
			continue
		}
		cutoff := c.log.Registry.RenewalCutoff(c.q.Broker).Before
		after := cutoff
		if cutoff == renewed { // if this node's clock is far ahead, even new notes look old
			after = 0
		}
		err := c.renew(ctx, after)
		renewed = cutoff
		if err != nil {
			renewed = 0
		}
		c.mu.Lock()
		c.renewErr = err
		c.mu.Unlock()
	}
}

func (c *brokerCopy) renewalError() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.renewErr
}
