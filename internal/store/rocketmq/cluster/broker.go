package cluster

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// probeInterval is the interval between probes of failed brokers. It delays the end of a
	// failover, but each write probe leaves a record in the registry.
	probeInterval = time.Second
	// probeTimeout is the timeout for the broker list while a broker is unresponsive. It is shorter
	// than LookupTimeout, because no failover ends while watchBrokers waits.
	probeTimeout = 2 * time.Second
	// failbackDelay is how long a failed broker has to work before its topics return to it. That
	// gives the readers a head start.
	failbackDelay = probeInterval
)

// masterID is the broker ID that RocketMQ gives to a master, and thus its key among the addresses.
const masterID = 0

const (
	maxFrameBytes = 16 << 20 // RocketMQ's default limit on a request
	// frameHeaderBytes is the room that a frame needs for the header, which includes the properties
	// of the message.
	frameHeaderBytes = 64 << 10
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
	retired        atomic.Bool  // see IsRetired
	everListed     atomic.Bool  // whether any broker list has included this broker's master
	failed         atomic.Bool  // see HasFailed
	unresponsive   atomic.Bool  // a request has timed out since the last refreshMasters
	down           atomic.Bool  // see IsDown
	maxMessageSize atomic.Int32 // the setting of that name; 0 if unknown
	probing        atomic.Bool  // whether probeUntilAnswered is running

	storeWait atomic.Int64 // see storeWaitOf
	health    brokerHealth

	mu         sync.Mutex
	movedAt    time.Time // when the address of the master last changed
	failedAt   time.Time // see MarkFailed
	returnedAt time.Time // see ReturnedWithin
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
	const frame = maxFrameBytes - frameHeaderBytes
	return int(min(cmp.Or(b.maxMessageSize.Load(), frame), frame))
}

// setMaster records the master's address. If the address changed, it ends the long polls at the old
// address so that readers switch to the new master, whose replica of the log may differ.
func (c *Cluster) setMaster(b *Broker, addr string) {
	if old := b.Addr(); addr != old {
		b.master.Store(&addr)
		c.setUp(b)
		if old != "" {
			b.mu.Lock()
			b.movedAt = time.Now()
			b.mu.Unlock()
			c.Log.Info("broker address changed", "broker", b.Name, "address", addr, "before", old)
			c.Tasks.Go(func() { c.Client.EndPulls(old) })
		}
	}
}

func (b *Broker) changedMasterWithin(d time.Duration) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Since(b.movedAt) < d
}

// HasFailed reports whether the producer gave up on the broker and no write has succeeded since.
func (b *Broker) HasFailed() bool { return b.failed.Load() }

// MarkFailed records that a broker accepted no messages for QueueFailover. Until the broker
// accepts a write, its topics use their queues on other brokers, if they have any. The caller must
// not hold a lock.
func (c *Cluster) MarkFailed(b *Broker) {
	b.mu.Lock()
	b.failedAt = time.Now()
	b.mu.Unlock()
	c.note(b, writes, errDown)
	if b.failed.Swap(true) {
		return
	}

	c.stats.BrokersFailed.Add(1)
	if c.opts.NeverFailOver {
		c.Log.Warn("broker is not accepting messages; refusing publishes to its topics", "broker", b.Name, "address", b.Addr(),
			"hint", "check that it is running, has free disk space and is reachable; queueFailover=never keeps its topics there")
		return
	}

	c.Log.Warn("broker is not accepting messages; failing over to other brokers, if any", "broker", b.Name, "address", b.Addr(),
		"hint", "check that it is running, has free disk space and is reachable")
	c.updateWritable(true)
}

// mayRecover reports whether a failed broker has been working again for failbackDelay.
func (b *Broker) mayRecover() bool {
	r := b.health.of(writes)
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.IsDown() || b.probing.Load() {
		return false
	}

	// A suspicion that no probe has confirmed may be due to one topic, so it is ignored if the
	// broker has accepted a write since it failed.
	isSuspected := !r.suspectedAt.IsZero()
	hasWrittenSince := r.probeErr == nil && r.succeededAt.After(b.failedAt)
	if isSuspected && !hasWrittenSince {
		return false
	}

	workingFor := min(time.Since(b.failedAt), time.Since(b.returnedAt), time.Since(r.recoveredAt))
	return workingFor >= failbackDelay
}

// watchBrokers ends failovers and updates the writable queues of topics that have lost a
// broker. It runs once per second until the store closes.
func (c *Cluster) watchBrokers() {
	tick := time.NewTicker(probeInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			c.refreshMasters()
			c.recoverFailed()
			c.updateWritable(false)
		case <-c.Context.Done():
			return
		}
	}
}

func (c *Cluster) recoverFailed() {
	for _, b := range c.allBrokers() {
		if b.HasFailed() && b.mayRecover() {
			b.failed.Store(false)
			c.Log.Info("broker recovered; publishing to it again", "broker", b.Name, "address", b.Addr())
			c.updateWritable(true)
		}
	}
}

// ForEachParallel calls f for each element of list with bounded concurrency, and waits for all
// calls to return.
func ForEachParallel[T any](list []T, f func(T)) {
	// A few slow brokers must not hold up the others, but a refresh of thousands of topics must not
	// flood the name servers either.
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
