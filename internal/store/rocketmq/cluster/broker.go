package cluster

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"
)

const (
	probeInterval   = time.Second     // interval between probes of failed brokers
	probeTimeout    = 2 * time.Second // timeout for the broker list while a broker is unresponsive
	maxProbeBackoff = time.Minute     // longest delay before probing a broker that keeps failing
)

// Broker represents the master that is registered in RocketMQ under one broker name. Slaves receive
// no requests. A Broker is created when its name first appears in a route or in the broker list,
// and is never removed. Its methods are safe for concurrent use.
type Broker struct {
	Name   string
	Number int                    // index of the broker in this process, from 0; see Table
	LogID  uint64                 // hash of Name; see store.Order
	master atomic.Pointer[string] // host:port of the master; nil until a master is known
	// whether the latest broker list includes this broker's master
	Listed         atomic.Bool
	everListed     atomic.Bool  // whether any broker list has included this broker's master
	failed         atomic.Bool  // see HasFailed
	unresponsive   atomic.Bool  // see IsUnresponsive
	down           atomic.Bool  // see IsDown
	maxMessageSize atomic.Int32 // the setting of that name; 0 if unknown
	probing        atomic.Bool  // whether probeUntilAnswered is running

	mu           sync.Mutex
	probeBackoff time.Duration // current delay before the failed broker is probed
	nextProbe    time.Time     // time of the next probe
	recoveredAt  time.Time     // time of the last recovery; zero if there was none
	returnedAt   time.Time     // see ReturnedWithin
}

// Addr returns the master's address from the latest route that had a master, or "" if there has
// been no such route.
func (b *Broker) Addr() string {
	if p := b.master.Load(); p != nil {
		return *p
	}
	return ""
}

// MaxMessageBytes returns a size above which the broker is certain to reject a message body. If its
// settings cannot be read, that is the size of a frame, less room for the header.
func (b *Broker) MaxMessageBytes() int {
	const frame = 16<<20 - 64<<10
	return int(min(cmp.Or(b.maxMessageSize.Load(), frame), frame))
}

// setMaster records the master's address. If the address changed, it ends the long polls at the old
// address so that readers switch to the new master, whose replica of the log may differ.
func (c *Cluster) setMaster(b *Broker, addr string) {
	if old := b.Addr(); addr != old {
		b.master.Store(&addr)
		c.setUp(b)
		if old != "" {
			c.Log.Info("broker address changed", "broker", b.Name, "address", addr, "before", old)
			c.Tasks.Go(func() { c.Client.EndPulls(old) })
		}
	}
}

// HasFailed reports whether the producer gave up on the broker and no probe has succeeded since.
func (b *Broker) HasFailed() bool { return b.failed.Load() }

// IsUnresponsive reports whether any request to the broker has gone unanswered since the node last
// checked for new masters.
func (b *Broker) IsUnresponsive() bool { return b.unresponsive.Load() }

// MarkFailed records that a broker accepted no messages for QueueFailover. Until the broker
// responds again, its topics use their queues on other brokers, if they have any. The caller must
// not hold a lock.
func (c *Cluster) MarkFailed(b *Broker) {
	if b.failed.Swap(true) {
		return
	}
	c.stats.BrokersFailed.Add(1)
	b.setFailed(time.Now(), c.opts.QueueFailover)
	if c.opts.NeverFailOver {
		c.Log.Warn("broker is not accepting messages; refusing publishes to its topics", "broker", b.Name, "address", b.Addr(),
			"hint", "check that it is running, has free disk space and is reachable; queueFailover=never keeps its topics there")
		return
	}
	c.Log.Warn("broker is not accepting messages; failing over to other brokers, if any", "broker", b.Name, "address", b.Addr(),
		"hint", "check that it is running, has free disk space and is reachable")
	c.updateWritable(true)
}

// setFailed schedules the next probe. A broker with a full disk responds to probes but still
// rejects messages, so the delay grows each time a broker fails again soon after recovering.
// Otherwise its topics would flap between brokers.
func (b *Broker) setFailed(now time.Time, failover time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.recoveredAt.IsZero() || now.Sub(b.recoveredAt) > 6*failover+b.probeBackoff:
		b.probeBackoff = probeInterval
	default:
		b.probeBackoff = min(4*b.probeBackoff, maxProbeBackoff)
	}
	b.nextProbe = now.Add(b.probeBackoff)
}

// ResetBackoff is called when the cause of a broker's failure has visibly ended. Its topics then
// return to it after one more second, which gives the readers a head start.
func (b *Broker) ResetBackoff() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.nextProbe = time.Now().Add(probeInterval)
}

func (b *Broker) isProbeDue(now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !now.Before(b.nextProbe)
}

func (b *Broker) setRecovered(now time.Time) {
	b.mu.Lock()
	b.recoveredAt = now
	b.mu.Unlock()
	b.failed.Store(false)
}

// watchBrokers probes failed brokers and updates the writable queues of topics that have lost a
// broker. It runs once per second until the store closes.
func (c *Cluster) watchBrokers() {
	tick := time.NewTicker(probeInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			c.refreshMasters()
			c.probeFailed(time.Now())
			c.updateWritable(false)
		case <-c.Context.Done():
			return
		}
	}
}

// probeFailed probes, in parallel, all failed brokers whose backoff has elapsed.
func (c *Cluster) probeFailed(now time.Time) {
	var toProbe []*Broker
	for _, b := range c.allBrokers() {
		if b.HasFailed() && !b.IsDown() && b.isProbeDue(now) {
			toProbe = append(toProbe, b)
		}
	}
	ForEachParallel(toProbe, func(b *Broker) {
		if !c.answers(b.Addr()) {
			return
		}
		b.setRecovered(time.Now())
		c.Log.Info("broker recovered; publishing to it again", "broker", b.Name, "address", b.Addr())
		c.updateWritable(true)
	})
}

// ForEachParallel calls f for each element of list with bounded concurrency, and waits for all
// calls to return.
func ForEachParallel[T any](list []T, f func(T)) {
	const concurrency = 8
	var (
		next atomic.Int64
		wg   sync.WaitGroup
	)
	for range min(concurrency, len(list)) {
		wg.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(list)); i = next.Add(1) - 1 {
				f(list[i])
			}
		})
	}
	wg.Wait()
}
