package notes

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// List is this node's replica of a list. See package replica for the methods.
type List interface {
	Len() int
	Merge(broker string, note []byte, storedAt int64) bool
	Unshared(broker string, after int64) iter.Seq[[]byte]
	Lost(broker string)
}

// KeepOptions configure a Keeper.
type KeepOptions struct {
	Tag string
	// Each copy is compared with the list after Interval, plus a random time of up to Jitter.
	Interval, Jitter time.Duration
	// Cutoff returns the store time, in Unix milliseconds, up to which a broker's notes have to be
	// rewritten because it will delete them soon.
	Cutoff func(*cluster.Broker) int64
	// Failed, if set, is called after a failed renewal, unless another broker's copy is complete.
	Failed func(error)
}

// Keeper keeps a whole copy of a list on every broker. It merges all notes into the list, which
// thus knows what each broker holds, and writes the entries that a broker lacks or will delete
// soon. An entry counts as stored once it has been read back, but see Options.TrustWrites.
type Keeper struct {
	opts     KeepOptions
	topic    *Topic
	list     List
	renewing atomic.Bool

	mu   sync.Mutex
	errs map[*cluster.Queue]error // of the last renewal
}

// Keep returns the Keeper of a list, which works on the queues that are followed.
func (t *Topic) Keep(list List, o KeepOptions) *Keeper {
	k := &Keeper{opts: o, topic: t, list: list, errs: map[*cluster.Queue]error{}}
	t.OnNote(o.Tag, func(n Note) bool { return list.Merge(n.Queue.Broker.Name, n.Body, n.StoredAt) })
	t.OnLost(func(q *cluster.Queue) { list.Lost(q.Broker.Name) })
	t.keepers = append(t.keepers, k)
	return k
}

// StartRenewing starts the periodic renewal of the copies. It is idempotent.
func (k *Keeper) StartRenewing() { k.renewing.Store(true) }

// Write stores notes of the list in q, and returns once other nodes can read them.
func (k *Keeper) Write(ctx context.Context, q *cluster.Queue, notes iter.Seq[[]byte]) error {
	for note := range notes {
		offset, err := k.topic.Write(ctx, q, k.opts.Tag, note)
		if err != nil {
			return fmt.Errorf("write to %s on %w", q.Name.Topic, err)
		}

		if f := k.topic.Follow(q); k.topic.opts.TrustWrites && f.IsFailing() {
			k.list.Merge(q.Broker.Name, note, time.Now().UnixMilli())
		} else {
			f.readBack(ctx, offset)
		}
	}
	return nil
}

// Share writes to every registered broker the entries that it is not known to have, and succeeds if
// one broker then has them all. It does not read first, so that nothing delays an urgent change.
func (k *Keeper) Share(ctx context.Context) error {
	if k.list.Len() == 0 {
		return nil
	}
	results := OnAll(ctx, k.topic.LiveQueues(), Stragglers{}, func(ctx context.Context, q *cluster.Queue) error {
		return k.Write(ctx, q, k.list.Unshared(q.Broker.Name, 0))
	})
	return results.writeError(k.topic.opts.Name)
}

// CopyTo returns once q has the whole list.
func (k *Keeper) CopyTo(ctx context.Context, q *cluster.Queue) error {
	if k.list.Len() == 0 {
		return nil
	}
	return k.renew(ctx, q, 0)
}

// renew writes the entries that q has not stored after the given time. It reads first, because
// another node may have written them.
func (k *Keeper) renew(ctx context.Context, q *cluster.Queue, after int64) error {
	if err := k.topic.Follow(q).CatchUp(ctx); err != nil && !k.topic.opts.TrustWrites {
		return err
	}
	return k.Write(ctx, q, k.list.Unshared(q.Broker.Name, after))
}

// keepRenewing renews the copy in q until the store closes. A complete copy costs no requests.
func (k *Keeper) keepRenewing(q *cluster.Queue) {
	ctx := k.topic.cluster.Context
	var renewed int64 // the cutoff of the last complete renewal
	for syncutil.Sleep(ctx, k.opts.Interval+rand.N(k.opts.Jitter+1)) {
		if !k.renewing.Load() || q.Broker.IsRetired() {
			continue
		}

		// Each cutoff applies once. If this node's clock is far ahead, even new notes look old.
		cutoff := k.opts.Cutoff(q.Broker)
		after := cutoff
		if cutoff == renewed {
			after = 0
		}

		isRead := k.topic.Follow(q).Err() == nil
		var err error
		if k.lacksEntries(q, after) {
			err = k.renew(ctx, q, after)
		}
		k.mu.Lock()
		k.errs[q] = err
		k.mu.Unlock()

		if isRead { // Otherwise, the queue may have old entries that the list has yet to get.
			renewed = cutoff
		}
		if err != nil && ctx.Err() == nil {
			renewed = 0
			k.reportFailure()
		}
	}
}

func (k *Keeper) lacksEntries(q *cluster.Queue, after int64) bool {
	for range k.list.Unshared(q.Broker.Name, after) {
		return true
	}
	return false
}

// reportFailure calls KeepOptions.Failed if the last renewal has failed on all brokers in service.
func (k *Keeper) reportFailure() {
	var results Results
	for _, q := range k.topic.LiveQueues() {
		if !q.Broker.IsRetired() {
			results = append(results, k.RenewalError(q))
		}
	}
	if err := results.writeError(k.topic.opts.Name); err != nil && k.opts.Failed != nil {
		k.opts.Failed(err)
	}
}

// RenewalError returns the error of the last periodic renewal of the copy in q.
func (k *Keeper) RenewalError(q *cluster.Queue) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.errs[q]
}
