package sessionlog

import (
	"maps"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// A fence releases all keys of its node, which takes seconds if the node had many clients. The
// queue would accept no CONNECT meanwhile, just when those clients return. A node that is serving
// the queue therefore releases only one chunk with the fence, and the others in later calls to
// Tick.
//
// The result is the same as if it had released them all at once, because each key is released with
// the time of the fence, and before any later record of that key is validated. To readers outside
// the log, a key that is still waiting looks as it did before the fence. An unfinished state never
// leaves the process: it is not written to a snapshot, and is stored without its bookmark.

const (
	// orphanChunk is the number of keys released per batch. It bounds the memory that a fence
	// needs, and the time for which it blocks its queue.
	orphanChunk = 250
	// chunksPerTick takes about as long as the time between two ticks. More would delay heartbeats
	// and takeovers.
	chunksPerTick = 8
)

// release is the progress in releasing the keys of a fenced node.
type release struct {
	pending bool
	from    string    // all lower keys have been released
	lastAt  time.Time // when the last chunk was released, by this process's clock
}

// beginRelease starts to release the keys of a node that the current record has fenced.
func (x *txn) beginRelease(node uint64, p *peer) error {
	p.release.pending = true
	for {
		if err := x.releaseChunk(node, p); err != nil || !p.release.pending || x.defersRelease {
			return err
		}
		// after a crash, the fence is replayed and handles the remaining keys
		if err := x.Apply(); err != nil {
			return err
		}
	}
}

// releaseChunk releases the next keys of a fenced node. After the last key, it deletes the node's
// checkpoint, which their sessions have needed.
func (x *txn) releaseChunk(node uint64, p *peer) error {
	keys, err := x.listOwned(node, p.release.from)
	if err != nil {
		return err
	}
	for _, key := range keys {
		prev, err := x.head(key)
		if err == nil && prev != nil {
			err = x.releaseKey(key, prev, p)
		}
		if err != nil {
			return err
		}
	}
	if len(keys) == x.chunk {
		p.release = release{pending: true, from: keys[len(keys)-1], lastAt: x.now}
		return nil
	}
	p.release = release{lastAt: x.now}
	return x.DeleteCheckpoint(int64(node))
}

// listOwned returns up to a chunk of the keys that a node owns, beginning at the given one.
func (x *txn) listOwned(node uint64, from string) (keys []string, err error) {
	end := kv.PrefixEnd(numberKey(keyOwned, x.q, node, ""))
	err = kv.Range(x.Batch(), numberKey(keyOwned, x.q, node, from), end, func(dbKey, _ []byte) error {
		if len(keys) == x.chunk {
			return kv.Stop
		}
		_, key := splitNumber(dbKey)
		keys = append(keys, key)
		return nil
	})
	return keys, err
}

// releaseKey ends the ownership of a key as of the fence of its owner, and stores the updated head.
func (x *txn) releaseKey(key string, prev *head, owner *peer) error {
	current := x.rec
	defer func() { x.rec = current }()
	x.rec = &view.Record{Time: owner.time}

	h := *prev
	if err := x.orphan(key, &h); err != nil {
		return err
	}
	return x.put(key, prev, &h)
}

// releasedHead is like head, but first releases the key if it is still waiting for that.
func (x *txn) releasedHead(key string) (*head, error) {
	h, err := x.head(key)
	if err != nil || h == nil {
		return h, err
	}
	owner := x.peers[h.owner]
	if owner == nil || !owner.release.pending {
		return h, nil
	}
	if err := x.releaseKey(key, h, owner); err != nil {
		return nil, err
	}
	return x.head(key) // it may now be an expired tombstone
}

// isReleasingLocked reports whether a fenced node still owns keys. readMu must be held.
func (qu *queue) isReleasingLocked() bool {
	for _, p := range qu.peers {
		if p.release.pending {
			return true
		}
	}
	return false
}

// releaseChunksLocked releases one chunk of each fenced node that still owns keys. readMu must be
// held.
func (qu *queue) releaseChunksLocked() error {
	x := qu.beginTxnLocked()
	defer x.Close()
	for _, node := range slices.Sorted(maps.Keys(qu.peers)) {
		if p := qu.peers[node]; p.release.pending {
			if err := x.releaseChunk(node, p); err != nil {
				return err
			}
		}
	}
	return qu.commit(x)
}

// finishReleasesLocked releases all keys that are waiting. readMu must be held.
func (qu *queue) finishReleasesLocked() error {
	for qu.isReleasingLocked() {
		if err := qu.releaseChunksLocked(); err != nil {
			return err
		}
	}
	return nil
}

// continueReleases finishes one queue after the other, so that the first wills need not wait long.
func (c *Core) continueReleases() {
	left := chunksPerTick
	for q := range c.queues {
		for left > 0 && c.queues[q].continueRelease() {
			left--
		}
	}
}

// continueRelease reports whether the queue had keys to release.
func (qu *queue) continueRelease() bool {
	qu.readMu.Lock()
	defer qu.readMu.Unlock()
	if !qu.isReleasingLocked() || qu.writer.isClosed() || qu.view.keeper.Failed() != nil {
		return false
	}
	if err := qu.releaseChunksLocked(); err != nil {
		qu.view.keeper.Fail(err)
	}
	return true
}
