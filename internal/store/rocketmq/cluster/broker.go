package cluster

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"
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
	isVersion4     atomic.Bool  // according to the last ping
	maxMessageSize atomic.Int32 // the setting of that name; 0 if unknown
	storeWait      atomic.Int64 // see storeWaitOf

	mu          sync.Mutex // a leaf
	judge       judge
	state       atomic.Int32  // the judge's verdict, which each request reads without the lock
	rescheduled chan struct{} // wakes runProbes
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
	old := b.Addr()
	if addr == old {
		return
	}

	b.master.Store(&addr)
	before, _ := b.update(func(j *judge, now time.Time) { j.noteNewMaster(old == "", now) })
	if before.isDown() {
		c.refreshSoon()
	}
	if old != "" {
		c.Log.Info("broker address changed", "broker", b.Name, "address", addr, "before", old)
		c.Tasks.Go(func() { c.Client.EndPulls(old) })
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
