package java

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
)

// For each of its filters, a Java proxy client has an offset in the filter's LMQ on each broker.
// The offsets belong to the consumer group %LMQ%client
// (org.apache.rocketmq.mqtt.ds.store.LmqOffsetStoreManager).
//
// An LMQ entry refers to a message in one of the topic's queues, and the entries for each queue are
// in that queue's order. For each queue, the first entry at or after the client's offset is
// therefore the first message that the client has missed. From there, the session catches up like
// any session that was offline.

const (
	missedTimeout = cluster.QueryTimeout // timeout of all requests for one filter
	// Limit on LMQ entries read. Queues that do not appear among them are read starting at the
	// store time of the last entry.
	maxMissedEntries = 1024
	// Limit on queues that are searched by time. If there are more, the session starts at the end
	// of each of them.
	maxSearchedQueues = 64
	// Entries per pull; equals the brokers' default limit.
	lmqPageSize    = 32
	failureBackoff = 10 * time.Second // how long a broker is skipped after a failed request
)

// FindMissed finds the messages that match filter and that a client has not received from Java
// proxies. For each queue that has such messages, it returns the position of the first one. The
// filter may be store.P2P.
//
// FindMissed changes nothing on the brokers and blocks for at most missedTimeout. An unresponsive
// broker is logged once per outage.
func (p *Proxies) FindMissed(client, filter string) []store.Position {
	if p.opts.Dispatch == Never {
		return nil
	}
	group, lmq, ok := lmqOf(client, filter)
	if !ok {
		return nil
	}
	return p.queryBrokers(client, p.findLogs(filter), func(ctx context.Context, queues []*logical.Log) ([]store.Position, error) {
		return p.findMissedOn(ctx, queues, group, lmq)
	})
}

// queryBrokers calls query for each broker in parallel to look up the state of a Java proxy client,
// and returns the combined positions. lists holds the relevant queues, grouped by broker. Partial
// results from a broker that fails are included.
func (p *Proxies) queryBrokers(
	client string, lists [][]*logical.Log, query func(context.Context, []*logical.Log) ([]store.Position, error),
) (all []store.Position) {
	now := time.Now()
	lists = slices.DeleteFunc(lists, func(queues []*logical.Log) bool { return !p.stateOf(queues[0].Broker).mayQuery(now) })
	// This is the common case and must be cheap: every new session gets here, and most brokers have
	// no LMQs.
	if len(lists) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(p.ctx, missedTimeout)
	defer cancel()
	var mu sync.Mutex
	cluster.ForEachParallel(lists, func(queues []*logical.Log) {
		b := queues[0].Broker
		found, err := query(ctx, queues)
		p.noteResult(b, client, err)
		mu.Lock()
		defer mu.Unlock()
		all = append(all, found...)
	})
	return all
}

// noteResult records whether a broker responded, and logs the first failure of an outage.
func (p *Proxies) noteResult(b *cluster.Broker, client string, err error) {
	if p.stateOf(b).noteResult(err, time.Now()) {
		p.log.Warn("failed to look up messages that clients missed on Java proxies", "broker", b.Name,
			"client", client, "err", err, "hint", "this node will not deliver those messages")
	}
}

// lmqOf returns a client's consumer group and the LMQ of one of its filters. It returns false if
// there is no such LMQ, because Java proxies do not accept the filter or because a name would be
// unsafe.
func lmqOf(client, filter string) (group, lmq string, ok bool) {
	group = codec.LMQPrefix + client
	if !codec.IsSafeLMQName([]byte(group)) {
		return "", "", false
	}
	if filter == store.P2P {
		filter = "/p2p/" + client
	} else if _, all := codec.FirstLevelOfFilter(filter); all {
		return "", "", false
	}
	name, ok := codec.AppendLMQName(nil, filter)
	return group, string(name), ok
}

// findLogs returns the queues that may contain messages matching filter, grouped by broker.
func (p *Proxies) findLogs(filter string) [][]*logical.Log {
	var all []*logical.Log
	for _, key := range p.source.Queues(filter) {
		// The default topic contains nothing for Java proxies.
		if q := p.logs.KnownLog(key); q != nil && q.Name.Topic != p.opts.DefaultTopic {
			all = append(all, q)
		}
	}
	return groupByBroker(all)
}

// groupByBroker groups queues by their broker.
func groupByBroker(all []*logical.Log) (lists [][]*logical.Log) {
	for _, q := range all {
		i := slices.IndexFunc(lists, func(list []*logical.Log) bool { return list[0].Broker == q.Broker })
		if i < 0 {
			i, lists = len(lists), append(lists, nil)
		}
		lists[i] = append(lists[i], q)
	}
	return lists
}

// findMissedOn implements FindMissed for one broker. After an error it returns the positions found
// so far.
func (p *Proxies) findMissedOn(ctx context.Context, queues []*logical.Log, group, lmq string) ([]store.Position, error) {
	b := queues[0].Broker
	at, hasOffset, err := p.readOffset(ctx, b, group, lmq)
	if err != nil || !hasOffset {
		return nil, err
	}
	w := missedWalk{p: p, b: b, lmq: lmq, unseen: map[store.Queue]*logical.Log{}}
	for _, q := range queues {
		w.unseen[q.Key] = q
	}
	err = w.run(ctx, at)
	if err == nil && p.wildcards.Load() != nil && !p.stateOf(b).keepsEntries.Load() {
		err = w.addLostEntries(ctx, queues, at)
	}
	return w.found, err
}

// addLostEntries compensates for a broker that may have lost LMQ entries. It moves the start
// position in each queue back to the store time of the last entry that the client received, unless
// the position is already earlier. That entry is the one just before the given LMQ offset.
func (w *missedWalk) addLostEntries(ctx context.Context, queues []*logical.Log, at int64) error {
	if len(queues) > maxSearchedQueues {
		return nil
	}
	for _, q := range queues {
		if err := w.p.logs.EnsureCurrent(ctx, q); err != nil {
			return err
		}
	}
	// For each queue, the offset just after the last message that the client received.
	received := map[store.Queue]int64{}
	var last int64
	err := w.p.eachEntry(ctx, lmqRef{w.b, w.lmq}, max(0, at-lmqPageSize), at, func(_ int64, m *message.Message) error {
		last = m.StoreTimestamp
		if p, ok := w.p.positionOf(w.b, m); ok {
			received[p.Queue] = p.Offset + 1
		}
		return nil
	})
	if err != nil || last == 0 {
		return err
	}
	for _, q := range queues {
		since, err := w.p.logs.FindByTime(ctx, q, last)
		if err != nil {
			return err
		}
		p := store.Position{Queue: q.Key, Offset: max(q.Offsets.Logical(since), received[q.Key])}
		if i := slices.IndexFunc(w.found, func(f store.Position) bool { return f.Queue == q.Key }); i < 0 {
			w.found = append(w.found, p)
		} else {
			w.found[i].Offset = min(w.found[i].Offset, p.Offset)
		}
	}
	return nil
}

// readOffset returns the LMQ offset that a Java proxy has stored for a client's consumer group.
// hasOffset is false if there is none.
func (p *Proxies) readOffset(ctx context.Context, b *cluster.Broker, group, lmq string) (at int64, hasOffset bool, err error) {
	at, err = p.client.ConsumerOffset(ctx, b.Addr(), group, lmq, 0)
	switch {
	case errors.Is(err, remoting.ErrNoOffset):
		return 0, false, nil
	case err != nil:
		return 0, false, err
	// The Java proxy stores this placeholder before it has looked up an offset (class QueueOffset).
	case at == math.MaxInt64:
		return 0, false, nil
	// On this broker 0 may mean that there is no offset, and a new client must not receive the
	// backlog.
	case at == 0 && !p.stateOf(b).reportsMissingOffset.Load():
		return 0, false, nil
	}
	return at, true, nil
}

// missedWalk scans an LMQ until it has found the first entry of every queue.
type missedWalk struct {
	p      *Proxies
	b      *cluster.Broker
	lmq    string
	unseen map[store.Queue]*logical.Log // queues that have not been seen yet

	found    []store.Position
	examined int
	last     int64 // store time of the last entry, in Unix milliseconds
}

// run scans the LMQ, starting at the given offset.
func (w *missedWalk) run(ctx context.Context, at int64) error {
	for len(w.unseen) > 0 && w.examined < maxMissedEntries {
		r := remoting.PullRequest{Group: w.p.cluster.Group(), Topic: w.lmq, Offset: at, MaxMsgs: lmqPageSize}
		res, err := w.p.client.PullSync(ctx, w.b.Addr(), &r)
		if err != nil {
			return err
		}
		outcome, next := res.Outcome(at)
		switch {
		case outcome == remoting.Missing:
			at = next
			continue
		case outcome == remoting.Truncated && res.MinOffset < res.MaxOffset:
			at = res.MinOffset // The whole LMQ expired, and its offsets then started over.
			continue
		case outcome != remoting.Messages:
			return nil
		}
		if err := cluster.EachMessage(res.Body, func(m *message.Message) error { return w.noteEntry(ctx, m) }); err != nil {
			return err
		}
		at = next
	}
	return w.addUnseen(ctx)
}

// noteEntry records the position of an entry if it is the first one of its queue.
func (w *missedWalk) noteEntry(ctx context.Context, m *message.Message) error {
	w.examined++
	w.last = m.StoreTimestamp
	name := cluster.QueueName{Topic: string(m.Topic), Broker: w.b.Name, ID: m.QueueID}
	q := w.unseen[name.Key()]
	if q == nil {
		return nil // The queue was already seen, or is not being tailed.
	}
	if err := w.p.logs.EnsureCurrent(ctx, q); err != nil {
		return err
	}
	delete(w.unseen, q.Key)
	w.found = append(w.found, store.Position{Queue: q.Key, Offset: q.Offsets.Logical(m.QueueOffset)})
	return nil
}

// addUnseen adds start positions for the queues that did not appear among the first
// maxMissedEntries entries. It searches each of them for the store time of the last entry read. If
// there are more than maxSearchedQueues such queues, it only logs a warning.
func (w *missedWalk) addUnseen(ctx context.Context) error {
	if len(w.unseen) > maxSearchedQueues {
		w.p.log.Warn("a client missed too many messages on Java proxies and may lose some",
			"light queue", w.lmq, "read", maxMissedEntries, "queues", len(w.unseen),
			"hint", "only the start of its LMQ was read, so it skips the backlog of some queues")
		return nil
	}
	for _, q := range w.unseen {
		if err := w.p.logs.EnsureCurrent(ctx, q); err != nil {
			return err
		}
		at, err := w.p.logs.FindByTime(ctx, q, w.last)
		if err != nil {
			return err
		}
		w.found = append(w.found, store.Position{Queue: q.Key, Offset: q.Offsets.Logical(at)})
	}
	return nil
}

// brokerState holds what is known about a broker's LMQ support. It is safe for concurrent use.
type brokerState struct {
	keepsEntries atomic.Bool // the broker is known not to lose LMQ entries; see ChooseQueue
	lmqDisabled  atomic.Bool // the broker is known to have LMQs disabled
	// The broker distinguishes a missing offset from offset 0, which versions before 5.0 do not.
	reportsMissingOffset atomic.Bool

	mu       sync.Mutex
	failedAt time.Time // time of the last request if it failed; zero if it succeeded
}

// stateOf returns the state of a broker.
func (p *Proxies) stateOf(b *cluster.Broker) *brokerState {
	if known := p.brokers.Find(b.Number); known != nil {
		return known
	}
	return p.brokers.Add(b.Number, func() *brokerState { return new(brokerState) })
}

// mayQuery reports whether the broker should be asked for client offsets now.
func (l *brokerState) mayQuery(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.lmqDisabled.Load() && now.Sub(l.failedAt) >= failureBackoff
}

// noteResult records whether a request to the broker succeeded. It returns true for the first
// failure of an outage, which the caller should log.
func (l *brokerState) noteResult(err error, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	logged := !l.failedAt.IsZero()
	l.failedAt = time.Time{}
	if err != nil {
		l.failedAt = now
	}
	return err != nil && !logged
}
