package channel

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// writeBackoff is how long a broker is the last resort after a failed write. If it has denied the
// write, it gets no frames at all for that time.
const writeBackoff = 10 * time.Second

// queue is what a Channel knows about its queue on one broker. Channel.mu guards it.
type queue struct {
	*cluster.Queue
	readErr  error     // of the last read, or notes.ErrUnread
	writeErr error     // with which the broker has refused the last frame
	failedAt time.Time // when a write last failed
	newUntil time.Time // until then, other nodes may not be following the queue
}

// checkUsable returns the reason why it is pointless to write to q, or nil.
func (q *queue) checkUsable() error {
	switch {
	case q.readErr != nil:
		return q.readErr
	case !q.IsWritable(), q.Broker.IsRetired():
		return fmt.Errorf("broker %s does not accept messages for it", q.Broker.Name)
	}
	return nil
}

// markNewLocked steers frames away from a queue that is new or was unreadable. The other nodes need
// a route refresh to find such a queue or its new master, and then a moment to follow it.
func (c *Channel) markNewLocked(q *queue) {
	q.newUntil = time.Now().Add(2*c.opts.RouteInterval + maintainInterval)
}

func (c *Channel) findLocked(wanted *cluster.Queue) *queue {
	for _, q := range c.queues {
		if q.Queue == wanted {
			return q
		}
	}
	return nil
}

// noteRead implements notes.Options.AfterRead.
func (c *Channel) noteRead(read *cluster.Queue, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	q := c.findLocked(read)
	if err != nil {
		c.markNewLocked(q)
	} else if q.readErr != nil {
		time.AfterFunc(brokerTimeout, c.markTried) // One queue is enough if other brokers hang.
	}
	q.readErr = err
	c.checkTriedLocked()
}

func (c *Channel) noteWrite(q *queue, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	switch outcome, answered := cluster.OutcomeOf(err); {
	case err == nil:
		q.writeErr = nil
	case outcome == remoting.TooLarge, errors.Is(err, context.Canceled): // not the broker's fault
	case !answered, outcome == remoting.Busy: // The next frame may well succeed.
		q.writeErr, q.failedAt = nil, time.Now()
	default:
		q.writeErr, q.failedAt = err, time.Now()
	}
}
