package channel

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/notes"
)

const (
	// maintainInterval is how often the known route is checked for new queues, without a request.
	maintainInterval = time.Second
	// createBackoff applies after a broker has refused to create the topic. It is long, because
	// each attempt on RocketMQ 4.9 fetches the list of all topics.
	createBackoff = 30 * time.Second
)

// maintain follows the topic on all brokers, and logs if an operator has to help, until the store
// closes.
func (c *Channel) maintain() {
	ctx := c.cluster.Context
	c.startListening(ctx)

	extendedAt, warned := time.Now(), false
	for syncutil.Sleep(ctx, maintainInterval) {
		if time.Since(extendedAt) >= c.opts.RouteInterval {
			extendedAt = time.Now()
			c.setAbsence(cmp.Or(c.lookUp(ctx), c.extend(ctx)))
		}
		c.followQueues(true)
		warned = c.logChange(warned)
	}
}

// startListening makes the first attempt to find, create and follow the queues.
func (c *Channel) startListening(ctx context.Context) {
	err := c.lookUp(ctx)
	c.followQueues(false)

	// The name servers list a new queue a moment after its creation.
	for wait := cluster.MinBackoff; ; wait *= 2 {
		err = cmp.Or(c.extend(ctx), err)
		if err != nil || len(c.lackingBrokers()) == 0 || wait > cluster.MaxBackoff || !syncutil.Sleep(ctx, wait) {
			break
		}
	}
	c.setAbsence(err)
}

// checkTriedLocked ends the first attempt to listen once nothing is left to wait for.
func (c *Channel) checkTriedLocked() {
	isUnread := func(q *queue) bool { return errors.Is(q.readErr, notes.ErrUnread) }
	if c.absence != nil && !slices.ContainsFunc(c.queues, isUnread) {
		c.markTried()
	}
}

// lookUp fetches the route of the topic until it has one. From then on, the cluster refreshes it.
func (c *Channel) lookUp(ctx context.Context) error {
	if c.cluster.KnownTopic(c.opts.Topic) != nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.LookupTimeout)
	defer cancel()
	if _, err := c.cluster.FetchTopicOnce(ctx, c.opts.Topic); !errors.Is(err, remoting.ErrTopicNotExist) {
		return err
	}
	return nil
}

// extend creates and follows the missing queues. It returns a broker's refusal, if there is one.
func (c *Channel) extend(ctx context.Context) (denial error) {
	for _, b := range c.lackingBrokers() {
		c.notes.Extend(ctx, []*cluster.Broker{b})
		c.followQueues(true) // The next broker may hang.
		denial = cmp.Or(denial, c.notes.Denial(b))
	}
	return denial
}

// lackingBrokers returns the brokers that are in service, but have no queue of the topic.
func (c *Channel) lackingBrokers() (lacking []*cluster.Broker) {
	for _, b := range c.cluster.Masters() {
		if c.notes.QueueOn(b) == nil && b.MayRead() && !b.IsRetired() {
			lacking = append(lacking, b)
		}
	}
	return lacking
}

// followQueues follows the queues that the route has gained. If they are new, the other nodes may
// not know them yet.
func (c *Channel) followQueues(areNew bool) {
	t := c.cluster.KnownTopic(c.opts.Topic)
	if t == nil {
		return
	}

	for _, q := range t.Queues() {
		if q.Name.ID == 0 { // An operator may have created more.
			c.addQueue(q, areNew)
			c.notes.Follow(q)
		}
	}
}

func (c *Channel) addQueue(found *cluster.Queue, isNew bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.findLocked(found) != nil {
		return
	}

	q := &queue{Queue: found, readErr: notes.ErrUnread}
	if isNew {
		c.markNewLocked(q)
	}
	c.queues = append(c.queues, q)
}
