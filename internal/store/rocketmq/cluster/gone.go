package cluster

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Sessions, groups, intents and will claims store positions, and wait while the queue of a
// position is unavailable. That wait has to end if the queue will never return. A queue is gone if
// the operator has retired or replaced its broker, or if no route lists the queue and its broker
// confirms that it has no messages for it. A broker that does not answer proves nothing.

const (
	// goneTTL is how long the result of a check is reused. Sessions retry once per second, so they
	// share one check per retry, and none of them acts on an old result.
	goneTTL = time.Second
	// maxGoneChecks limits the cached results, because stored positions can name any number of
	// queues. All are dropped when it is reached, which only costs new checks.
	maxGoneChecks = 1 << 14
)

// goneChecks caches the results of IsGone, because all sessions ask about the same queues.
type goneChecks struct {
	mu  sync.Mutex
	all map[store.Queue]*goneCheck

	guesses    map[store.Queue]guessedBroker // see brokerOf
	anyRetired atomic.Bool                   // whether any broker was ever retired
}

// goneCheck is the last result for one queue. goneChecks.mu guards it.
type goneCheck struct {
	gone    bool
	running bool
	at      time.Time
}

// IsGone reports whether err, the error of a read from a queue, is permanent because the queue and
// its messages no longer exist. It may block on the network. While another goroutine is checking,
// it returns false, so the caller retries as it does for any unavailable queue.
func (c *Cluster) IsGone(key store.Queue, err error) bool {
	if !errors.Is(err, store.ErrUnavailable) {
		return false
	}
	if c.RetiredBrokerOf(key) != nil {
		return true
	}

	g := &c.gone
	g.mu.Lock()
	defer g.mu.Unlock()
	check := g.all[key]
	switch {
	case check == nil:
		if g.all == nil || len(g.all) >= maxGoneChecks {
			g.all = map[store.Queue]*goneCheck{}
		}
		check = new(goneCheck)
		g.all[key] = check
	case check.running:
		return false
	case time.Since(check.at) < goneTTL:
		return check.gone
	}

	// The check sends requests, so it runs without the lock.
	check.running = true
	was := check.gone
	g.mu.Unlock()
	name, found := c.findName(key)
	gone := found && c.confirmGone(name)
	if gone && !was {
		c.Log.Warn("a queue no longer exists; its undelivered messages are lost", "topic", name.Topic, "broker", name.Broker,
			"queue", name.ID, "hint", "its broker was replaced, or the topic was deleted from it")
	}

	g.mu.Lock()
	*check = goneCheck{gone: gone, at: time.Now()}
	return gone
}

func (c *Cluster) confirmGone(name QueueName) bool {
	b := c.BrokerNamed(name.Broker)
	if !b.Listed.Load() && c.IsReplaced(b) {
		return true
	}
	addr, err := b.LiveAddr()
	if err != nil {
		return false
	}

	ctx, cancel := c.QueryContext()
	defer cancel()
	route, err := c.Client.Route(ctx, name.Topic)
	if err != nil && !errors.Is(err, remoting.ErrTopicNotExist) {
		return false
	}
	listsQueue := func(d remoting.QueueData) bool { return d.Broker == b.Name && name.ID < d.ReadQueues }
	if slices.ContainsFunc(route.Queues, listsQueue) {
		return false
	}

	// The address of a broker that is not registered may belong to another broker by now.
	if c.FetchBrokers(ctx) != nil || c.isKnownUnlisted(b) || b.Addr() != addr {
		return false
	}

	has, err := c.hasMessages(ctx, addr, name.Topic, name.ID)
	return err == nil && !has
}

// IsReplaced reports whether the operator has retired or replaced a broker.
func (c *Cluster) IsReplaced(b *Broker) bool {
	return c.opts.ReplacedBrokers[b.Name] != "" || b.IsRetired()
}
