package registry

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// The state that nodes share (notes, sessions and retained messages) is stored in RocketMQ topics.
// Brokers delete messages after fileReservedTime, or earlier if their disk is nearly full. Running
// nodes therefore rewrite every record that is still needed once it is halfway through the
// retention period, or immediately if it is lost. A broker has a single commit log for all topics
// and deletes the oldest messages first, so one cutoff time per broker determines which records
// must be rewritten.
const (
	// Interval between checks of each broker's oldest message. Up to 50% jitter is added.
	retentionCheckInterval = 2 * time.Second
	renewRetryDelay        = 10 * time.Second // delay before a failed rewrite is retried
	// Interval between requests for fileReservedTime, which can change at run time.
	retentionConfigInterval = 10 * time.Minute
)

// renewal holds the state of Registry.Renew.
type renewal struct {
	lost    chan struct{} // signals that lost records must be rewritten now; capacity 1
	retryAt atomic.Int64  // when to retry failed rewrites, in Unix milliseconds; 0 if none failed
	// This node starts a rewrite when records stored at the previous cutoff time have less than
	// this fraction of the retention period left. Each node picks a random fraction, so usually one
	// node starts first and does the work for all.
	fraction float64
	queues   int // number of registry queues when extend last copied the layouts

	mu      sync.Mutex
	brokers map[string]*retention // keyed by broker name
}

// retention tracks how long one broker keeps messages. Times are in Unix milliseconds, by the
// broker's clock where the broker supplies them.
type retention struct {
	reserved time.Duration // the broker's fileReservedTime; written under renewal.mu
	asked    time.Time     // when fileReservedTime was last requested
	first    int64         // last seen minimum offset of the queue that retentionProbeQueue returns
	// store time of the broker's oldest message; 0 if it has deleted none; written under renewal.mu
	oldestAt int64
	cutoff   view.RefreshCutoff // cutoff of the current or last rewrite; guarded by renewal.mu
}

func (r *renewal) init() {
	r.lost = make(chan struct{}, 1)
	r.fraction = 0.25 + rand.Float64()/8
	r.brokers = map[string]*retention{}
}

// RenewNow wakes Renew so that it rewrites lost records immediately.
func (r *Registry) RenewNow() {
	syncutil.Wake(r.renewal.lost)
}

// RenewLater schedules Renew to retry failed rewrites after a delay.
func (r *Registry) RenewLater() { r.renewal.retryAt.Store(r.now() + renewRetryDelay.Milliseconds()) }

// Renew rewrites notes that brokers are about to delete or have lost, until the store closes. After
// each round, it invokes the callback to rewrite the records of the other system topics. The
// callback's argument is true if brokers are about to delete messages, and false if records were
// only lost or a rewrite is being retried.
//
// Renew starts once the store is open, but waits briefly before its first check. This gives nodes
// that start together time to discover each other, so that only one of them rewrites the records.
func (r *Registry) Renew(others func(expiring bool)) {
	for r.cluster.Context.Err() == nil {
		wait := time.NewTimer(retentionCheckInterval + rand.N(retentionCheckInterval/2))
		lost := false
		select {
		case <-r.renewal.lost:
			lost = true
		case <-wait.C:
		case <-r.cluster.Context.Done():
			return
		}
		wait.Stop()
		r.extend(r.cluster.Context)
		r.restoreMarks(r.cluster.Context)
		expiring, retryAt := r.checkRetention(r.cluster.Context, r.now()), r.renewal.retryAt.Load()
		if !expiring && !lost && (retryAt == 0 || r.now() < retryAt) {
			continue
		}
		r.renewal.retryAt.Store(0)
		r.renewLayouts(r.cluster.Context)
		r.renewFirstTopics(r.cluster.Context)
		others(expiring)
	}
}

// checkRetention fetches the retention of all brokers and reports whether any records need to be
// rewritten.
func (r *Registry) checkRetention(ctx context.Context, now int64) (expiring bool) {
	for _, b := range r.cluster.Masters() {
		t := r.fetchRetention(ctx, b)
		// Messages older than this are already deleted, or may be at any moment.
		horizon := max(now-t.reserved.Milliseconds(), t.oldestAt)
		left := float64(now - horizon)
		r.renewal.mu.Lock()
		// A cutoff in the future comes from a fast clock, and would postpone the next renewal.
		wasSetBack := horizon <= now && t.cutoff.Before > now
		if wasSetBack || horizon+int64(r.renewal.fraction*left) > t.cutoff.Before {
			t.cutoff = view.RefreshCutoff{Before: horizon + int64(left/2), Dropped: t.oldestAt}
			expiring = true
		}
		r.renewal.mu.Unlock()
	}
	return expiring
}

// ShortestRetention returns the lowest fileReservedTime among the brokers, as far as it is known.
// If a broker has deleted younger messages, it returns the age of that broker's oldest one.
func (r *Registry) ShortestRetention() time.Duration {
	masters := r.cluster.Masters()
	r.renewal.mu.Lock()
	defer r.renewal.mu.Unlock()
	var known []time.Duration
	for _, b := range masters {
		if t := r.renewal.brokers[b.Name]; t != nil {
			known = append(known, min(t.reserved, time.Duration(r.now()-t.oldestAt)*time.Millisecond))
		}
	}
	if known == nil {
		return cluster.DefaultRetention
	}
	return max(slices.Min(known), retentionCheckInterval)
}

// fetchRetention updates and returns the retention of one broker. If the broker does not provide a
// value, the previous value is kept.
func (r *Registry) fetchRetention(ctx context.Context, b *cluster.Broker) *retention {
	r.renewal.mu.Lock()
	t := r.renewal.brokers[b.Name]
	if t == nil {
		t = &retention{reserved: cluster.DefaultRetention}
		r.renewal.brokers[b.Name] = t
	}
	r.renewal.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, cluster.QueryTimeout)
	defer cancel()
	if time.Since(t.asked) > retentionConfigInterval {
		if conf, err := r.cluster.Client.BrokerConfig(ctx, b.Addr()); err == nil {
			r.renewal.mu.Lock()
			t.reserved = cluster.RetentionOf(conf)
			r.renewal.mu.Unlock()
		}
		// If access control denies the request, only the age of the oldest message is available.
		t.asked = time.Now()
	}
	if q := r.retentionProbeQueue(b); q != nil {
		if first, err := r.cluster.Client.MinOffset(ctx, b.Addr(), q.Name.Topic, q.Name.ID); err == nil && first != t.first {
			if oldestAt, err := r.storedAt(ctx, q, first); err == nil {
				r.renewal.mu.Lock()
				t.first, t.oldestAt = first, oldestAt
				r.renewal.mu.Unlock()
			}
		}
	}
	return t
}

// retentionProbeQueue returns the queue whose oldest message shows where a broker's commit log
// begins. It prefers a queue that is written to constantly.
func (r *Registry) retentionProbeQueue(b *cluster.Broker) *cluster.Queue {
	if q := r.opts.BusyQueue(b); q != nil {
		return q
	}
	return r.Notes.QueueOn(b)
}

// storedAt returns the store time of the first message of q at or after a broker offset, or the
// current time if there is no such message. For offset 0 it returns 0, because the broker has not
// deleted anything yet.
func (r *Registry) storedAt(ctx context.Context, q *cluster.Queue, offset int64) (at int64, err error) {
	if offset == 0 {
		return 0, nil
	}
	res, err := r.cluster.AwaitPull(ctx, q, r.cluster.StartPull(q, offset, 1))
	if err != nil {
		return 0, err
	}
	at = r.now()
	err = cluster.EachMessage(res.Body, func(m *message.Message) error {
		at = min(at, m.StoreTimestamp)
		return nil
	})
	return at, err
}

// IsOld reports whether a message that was stored in queue q at the given time, in Unix
// milliseconds, needs to be rewritten.
func (r *Registry) IsOld(q store.Queue, at int64) bool {
	qu := r.cluster.FindQueue(q)
	return qu != nil && at < r.RenewalCutoff(qu.Broker).Before
}

// RenewalCutoff returns the cutoff that determines which records on a broker need to be rewritten.
func (r *Registry) RenewalCutoff(b *cluster.Broker) view.RefreshCutoff {
	r.renewal.mu.Lock()
	defer r.renewal.mu.Unlock()
	if t := r.renewal.brokers[b.Name]; t != nil {
		return t.cutoff
	}
	return view.RefreshCutoff{}
}
