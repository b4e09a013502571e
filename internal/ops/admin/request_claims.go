package admin

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/session/receipt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// MaxRequestTimeout is the maximum of Request.Timeout.
	MaxRequestTimeout = 300 * time.Second
	// maxClaimAge is how far back the log can hold a valid claim, in milliseconds.
	maxClaimAge = int64((MaxRequestTimeout+claimTimeout)/time.Millisecond) + store.ClockSkew
	// maxClaims limits the claims of other nodes. Further ones are ignored with a warning.
	maxClaims = 1 << 15
)

// claim is the payload of a message on store.ClaimsTopic, with its fields in big-endian order.
type claim struct {
	Node, ID      uint64 // random
	Topic, Client uint64 // see hashName
	Expires       int64  // in Unix milliseconds; this ends the claims of a node that has died
	Released      bool
}

type storedClaim struct {
	claim
	at store.Position
}

// blocks reports whether c keeps another request from being sent. Claims in different queues, as
// during a failover, have no order, so each of them blocks the other.
func (c *storedClaim) blocks(other *storedClaim) bool {
	return !c.Released && c.Topic == other.Topic && (c.Client == 0 || other.Client == 0 || c.Client == other.Client) &&
		(c.at.Queue != other.at.Queue || c.at.Offset < other.at.Offset)
}

// hashName returns 0 for an empty name.
func hashName(name string) uint64 {
	if name == "" {
		return 0
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(name)) // never fails
	return h.Sum64()
}

// claimLog extends reservations to a cluster. A node appends its claim and then reads the log to
// its end, so the later of two rivals always sees the earlier one. A node reads each claim at most
// once, and reads nothing while it has no such requests.
type claimLog struct {
	store store.Log
	log   *throttle.Logger
	node  uint64
	now   func() time.Time // the store time

	reader *semaphore.Weighted // admits one request to the fields below
	next   map[store.Queue]int64
	readAt int64                  // when next was advanced, in Unix milliseconds
	others map[uint64]storedClaim // by ID
}

func newClaimLog(o *Options, now func() time.Time) *claimLog {
	return &claimLog{
		store: o.Store, log: throttle.New(o.Log, time.Minute, time.Now), node: rand.Uint64(), now: now,
		reader: semaphore.NewWeighted(1), next: map[store.Queue]int64{}, others: map[uint64]storedClaim{},
	}
}

func (l *claimLog) newClaim(c *call) claim {
	return claim{
		Node: l.node, ID: rand.Uint64(), Topic: hashName(c.ResponseTopic), Client: hashName(c.Client),
		Expires: l.now().Add(claimTimeout + c.Timeout).UnixMilli(),
	}
}

// acquire stores a claim, and returns errClaimed if another node holds the topic. The claim must be
// released in any case.
func (l *claimLog) acquire(ctx context.Context, c claim, responseTopic string) error {
	if _, err := l.store.Watch(responseTopic); err != nil {
		return err
	}
	defer l.store.Unwatch(responseTopic)
	err := l.contend(ctx, c)
	if errors.Is(err, errClaimed) {
		return err
	}
	// The reply that the previous holder has taken may not have reached this node yet.
	return cmp.Or(err, l.catchUp(ctx, responseTopic))
}

// contend writes a claim, and compares it with the other nodes' claims.
func (l *claimLog) contend(ctx context.Context, c claim) error {
	if _, err := l.store.Watch(store.ClaimsTopic); err != nil {
		return err
	}
	defer l.store.Unwatch(store.ClaimsTopic)
	at, err := l.write(c)
	if err != nil {
		return err
	}
	behind := l.catchUp(ctx, store.ClaimsTopic) // the queues that are available still count
	return cmp.Or(l.findRival(ctx, &storedClaim{c, at}), behind)
}

func (l *claimLog) release(c claim) error {
	c.Released = true
	_, err := l.write(c)
	return err
}

func (l *claimLog) write(c claim) (store.Position, error) {
	payload, _ := binary.Append(nil, binary.BigEndian, c) // cannot fail for a type of fixed size
	m := &store.Message{Topic: store.ClaimsTopic, Payload: payload, QoS: 1, Tag: receipt.Tag}
	return store.Await(func(done store.Completion) { l.store.Append(m, done, 0) })
}

// catchUp waits until this node has received the stored messages of a watched topic. It retries
// briefly, because the first attempt on a new RocketMQ topic fails.
func (l *claimLog) catchUp(ctx context.Context, name string) error {
	const attempts, pause = 3, 100 * time.Millisecond
	done := make(chan error, 1)
	for attempt := 1; ; attempt++ {
		l.store.AfterDelivery([]string{name}, func(err error) { done <- err })
		select {
		case err := <-done:
			if err == nil || attempt == attempts || !syncutil.Sleep(ctx, pause) {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// findRival reads the new claims, and returns errClaimed if any claim blocks the given one.
func (l *claimLog) findRival(ctx context.Context, mine *storedClaim) (err error) {
	if err := l.reader.Acquire(ctx, 1); err != nil {
		return err
	}
	defer l.reader.Release(1)
	now := l.now().UnixMilli()
	if now-l.readAt > maxClaimAge {
		clear(l.next)
	}
	l.readAt = now
	maps.DeleteFunc(l.others, func(_ uint64, c storedClaim) bool { return c.Expires < now })
	for _, q := range l.store.Queues(store.ClaimsTopic) {
		err = cmp.Or(l.readQueue(ctx, q), err)
	}
	for _, c := range l.others {
		if c.blocks(mine) {
			return errClaimed
		}
	}
	return err
}

// readQueue applies the new claims in q. After an incomplete scan it returns an error, because a
// rival may have gone unnoticed, and the next call reads the rest.
func (l *claimLog) readQueue(ctx context.Context, q store.Queue) (err error) {
	if _, known := l.next[q]; !known {
		start, err := l.store.At(q, l.readAt-maxClaimAge)
		if err != nil {
			return err
		}
		l.next[q] = start
	}

	query := &store.Query{Filters: []string{store.ClaimsTopic}, Match: func(name string) bool { return name == store.ClaimsTopic }}
	scan := store.Scan{Log: l.store, Query: query, From: store.Position{Queue: q, Offset: l.next[q]}, To: l.store.Next(q)}
	for rec, failed := range scan.Records(ctx) {
		if failed == nil {
			failed = l.apply(rec)
		}
		err = cmp.Or(failed, err)
	}
	l.next[q] = scan.From.Offset
	return err
}

// apply records a claim or its release. A release that has overtaken its claim stays in its place.
func (l *claimLog) apply(rec *store.Record) error {
	c := storedClaim{at: rec.Position}
	_, malformed := binary.Decode(rec.Payload, binary.BigEndian, &c.claim)
	switch old, known := l.others[c.ID]; {
	case malformed != nil, c.Node == l.node, c.Expires < l.readAt, c.Expires > l.readAt+maxClaimAge:
	case known && old.Released != c.Released:
		delete(l.others, c.ID)
	case known: // RocketMQ has stored it twice
	case len(l.others) >= maxClaims:
		return errors.New("too many such requests are waiting on other nodes")
	default:
		l.others[c.ID] = c
	}
	return nil
}
