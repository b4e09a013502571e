package registry

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// What nodes know together is in topics of RocketMQ: notes, sessions, retained messages. Brokers drop old messages
// (fileReservedTime), and younger ones when their disk is nearly full. So running nodes write again what is still
// needed, half way to its end, and at once what is lost. A broker has one log for all topics, and drops it from the
// beginning. So one time for each broker decides what is written again.
const (
	renewLook  = 2 * time.Second  // between looks at where the brokers' logs begin; up to half of it more
	renewRetry = 10 * time.Second // before a write that failed is tried again
	renewAsk   = 10 * time.Minute // between questions for fileReservedTime, which may change while a broker runs
)

// renewal is the state of Renew.
type renewal struct {
	lost chan struct{} // capacity 1: something is lost, and is written again now
	late atomic.Int64  // when writes that failed are tried again, Unix milliseconds; 0: none has
	part float64       // after this part of the time that a broker keeps messages, this node writes again. Nodes have different parts, so mostly one does it for all

	mu      sync.Mutex
	brokers map[string]*retention // by broker name
}

// retention is how long a broker keeps messages. Times are Unix milliseconds, of the broker's clock if it tells that.
type retention struct {
	reserved time.Duration // its fileReservedTime
	asked    time.Time     // when the broker was asked for reserved
	first    int64         // where the queue of oldestOn began, the last time
	begins   int64         // when the oldest message of the broker was stored; 0: it has dropped none
	due      view.Due      // what was written again last, or is now; guarded by renewal.mu
}

func (r *renewal) init() {
	r.lost = make(chan struct{}, 1)
	r.part = 0.25 + rand.Float64()/8
	r.brokers = map[string]*retention{}
}

// RenewNow has Renew write again what is lost.
func (r *Registry) RenewNow() {
	select {
	case r.renewal.lost <- struct{}{}:
	default:
	}
}

// RenewLater has Renew try again what could not be written.
func (r *Registry) RenewLater() { r.renewal.late.Store(r.now() + renewRetry.Milliseconds()) }

// Renew writes notes again that brokers are about to drop, or have lost, until the store closes. It calls others to do
// the same for other topics; due is true if brokers are about to drop messages, not only if some are lost. Renew begins
// when the store is open. The first look comes a moment later: of nodes that start together each then knows the others, and one writes for all.
func (r *Registry) Renew(others func(due bool)) {
	for r.cluster.Context.Err() == nil {
		wait := time.NewTimer(renewLook + rand.N(renewLook/2))
		lost := false
		select {
		case <-r.renewal.lost:
			lost = true
		case <-wait.C:
		case <-r.cluster.Context.Done():
			return
		}
		wait.Stop()
		due, late := r.checkRetention(r.cluster.Context, r.now()), r.renewal.late.Load()
		if !due && !lost && (late == 0 || r.now() < late) {
			continue
		}
		r.renewal.late.Store(0)
		r.renewLayouts(r.cluster.Context)
		r.renewFirstLevels(r.cluster.Context)
		others(due)
	}
}

// checkRetention asks all brokers how long they keep messages, and reports whether something is due to be written
// again.
func (r *Registry) checkRetention(ctx context.Context, now int64) (due bool) {
	for _, b := range r.cluster.Masters() {
		t := r.askRetention(ctx, b)
		ends := max(now-t.reserved.Milliseconds(), t.begins) // older messages are gone, or may be at any time
		left := float64(now - ends)
		r.renewal.mu.Lock()
		if ends+int64(r.renewal.part*left) > t.due.Before {
			t.due = view.Due{Before: ends + int64(left/2), Dropped: t.begins}
			due = true
		}
		r.renewal.mu.Unlock()
	}
	return due
}

// askRetention asks one broker. What the broker does not tell stays as it was.
func (r *Registry) askRetention(ctx context.Context, b *cluster.Broker) *retention {
	r.renewal.mu.Lock()
	t := r.renewal.brokers[b.Name]
	if t == nil {
		t = &retention{reserved: cluster.DefaultRetention}
		r.renewal.brokers[b.Name] = t
	}
	r.renewal.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, cluster.AskTimeout)
	defer cancel()
	if time.Since(t.asked) > renewAsk {
		if conf, err := r.cluster.Client.BrokerConfig(ctx, b.Addr()); err == nil {
			t.reserved, _ = cluster.RetentionOf(conf)
		}
		t.asked = time.Now() // access control may refuse that: then the beginning of the log has to do
	}
	if q := r.oldestOn(b); q != nil {
		if first, err := r.cluster.Client.MinOffset(ctx, b.Addr(), q.Name.Topic, q.Name.ID); err == nil && first != t.first {
			if begins, err := r.storedAt(ctx, q, first); err == nil {
				t.first, t.begins = first, begins
			}
		}
	}
	return t
}

// oldestOn returns the queue that tells where a broker's log begins: one that is written to all the time, if there is
// one.
func (r *Registry) oldestOn(b *cluster.Broker) *cluster.Queue {
	if q := r.opts.BusyQueue(b); q != nil {
		return q
	}
	return r.QueueOn(b)
}

// storedAt returns when the message at RocketMQ's offset of q was stored, or the next one. If there is none, it returns
// the present time. 0: the broker has dropped none yet.
func (r *Registry) storedAt(ctx context.Context, q *cluster.Queue, offset int64) (at int64, err error) {
	if offset == 0 {
		return 0, nil
	}
	res, err := r.cluster.AwaitPull(ctx, q, r.cluster.StartPull(q, offset, 1, 0))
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

// IsOld reports whether a message is due to be written again. It was stored in queue q at at, Unix milliseconds.
func (r *Registry) IsOld(q store.Queue, at int64) bool {
	qu := r.cluster.FindQueue(q)
	return qu != nil && at < r.DueOn(qu.Broker).Before
}

// DueOn returns which messages of a broker are due to be written again.
func (r *Registry) DueOn(b *cluster.Broker) view.Due {
	r.renewal.mu.Lock()
	defer r.renewal.mu.Unlock()
	if t := r.renewal.brokers[b.Name]; t != nil {
		return t.due
	}
	return view.Due{}
}
