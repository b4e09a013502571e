package channel

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// writeBackoff is how long a broker that has denied a write gets no frames.
const writeBackoff = 10 * time.Second

// queue is what a Channel knows about its queue on one broker. Channel.mu guards it.
type queue struct {
	*cluster.Queue
	readErr     error     // of the last read, or notes.ErrUnread
	writeErr    error     // with which the broker has refused the last frame
	avoidUntil  time.Time // until then, the queue gets only the frames that no other one takes
	deniedUntil time.Time // until then, it gets none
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

// avoidLocked steers frames away from a queue that is new or has just failed. The other nodes need
// a route refresh to find such a queue or its new master, and then a moment to follow it.
func (c *Channel) avoidLocked(q *queue) {
	q.avoidUntil = time.Now().Add(2*c.opts.RouteInterval + maintainInterval)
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
		c.avoidLocked(q)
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
		q.writeErr = nil
		c.avoidLocked(q)
	case outcome == remoting.Forbidden:
		q.writeErr, q.deniedUntil = err, time.Now().Add(writeBackoff)
	default:
		q.writeErr = err
		c.avoidLocked(q)
	}
}
