package sessionlog

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// queue holds this node's read progress in one queue, and what it knows about the nodes that write
// to it.
type queue struct {
	*env
	view   *localView
	writer *writer
	watch  *groupWatch
	number int

	oldestVersion atomic.Int64 // a store.Version; see noteVersionsLocked

	// readMu guards the fields below, and must be held to write the queue's keys in the view. It is
	// locked before writer.mu. Code that needs more than one queue locks all of them with
	// lockAll.
	readMu sync.Mutex

	next int64 // next offset to read
	// offset at which this node started to read if it is migrating the queue, otherwise 0
	origin int64
	// firstTime is the store time of the first record that the queue's state is derived from, in
	// Unix milliseconds.
	firstTime int64
	clock     int64  // the log's clock: the highest store time so far, in Unix milliseconds
	lastPurge int64  // value of clock at the last complete purge of tombstones
	bookmark  []byte // opaque data that the reader passed to Read
	// the reader has reached the offset that was the queue's end when reading started
	atEnd      bool
	serving    bool // atEnd is true and this node serves the queue's sessions
	peers      map[uint64]*peer
	lostPeers  map[uint64]*peer // the node table from before the queue lost records
	heartbeats heartbeats
	grace      outageGrace
	snapshots  snapshots
	admission  admission

	brokerClock store.ClockReading // the store time of the last heartbeat, once atEnd is set

	requiredSnapshot int64 // see RequireSnapshot

	sessions int64
}

// update calls f with readMu held and the view open.
func (qu *queue) update(f func() error) error {
	done, err := qu.view.keeper.Use()
	if err != nil {
		return err
	}
	defer done()
	qu.readMu.Lock()
	defer qu.readMu.Unlock()
	return errors.Join(f(), qu.view.keeper.Failed())
}

// queueSet holds all queues, by number.
type queueSet []queue

// of returns the queue that holds the records of a key.
func (qs queueSet) of(key string) *queue { return &qs[QueueOf(key, len(qs))] }

// lockAll locks every queue's readMu, which gives the caller a consistent view across queues.
// The returned function unlocks them.
func (qs queueSet) lockAll() (done func()) {
	for q := range qs {
		qs[q].readMu.Lock()
	}
	return func() {
		for q := range qs {
			qs[q].readMu.Unlock()
		}
	}
}

// oldestHeartbeatLocked returns a time up to which the view contains everything that other nodes
// wrote to any queue. It is the minimum, over all queues, of the append time of this node's last
// accepted heartbeat. The result is the zero time if some queue has no such heartbeat yet. Every
// queue's readMu must be held.
func (qs queueSet) oldestHeartbeatLocked() time.Time {
	oldest := qs[0].heartbeats.lastAccepted
	for q := range qs {
		if !qs[q].serving {
			return time.Time{}
		}
		if h := qs[q].heartbeats.lastAccepted; h.Before(oldest) {
			oldest = h
		}
	}
	return oldest
}

// processesByNode maps the node IDs of all queues to the IDs that Nodes returns.
func (qs queueSet) processesByNode() map[uint64]uint64 {
	all := map[uint64]uint64{}
	for i := range qs {
		q := &qs[i]
		q.readMu.Lock()
		for id, p := range q.peers {
			all[id] = p.process
		}
		q.readMu.Unlock()
	}
	return all
}
