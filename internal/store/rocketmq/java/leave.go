package java

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
)

// While LMQs are being written, a client may reconnect to a Java proxy at any time, and the Java
// proxy resumes from the client's LMQ offsets (see missed.go). When a session's connection ends,
// this node therefore advances those offsets to the first entry that the session has not finished
// with, that is, not yet sent or still unacknowledged. An offset never moves backward.
//
// For example, suppose that c1 received entries 0 to 41 of the LMQ of t1/a from a Java proxy and
// entries 42 to 50 from this node, and has not acknowledged 49. Its offset moves from 42 to 49, so
// it will receive entry 50 twice.

const (
	// Limit on queued sessions; the offsets of further sessions are not moved.
	maxQueuedMoves   = 4096
	moveWorkers      = 8                // number of sessions that are processed concurrently
	moveTimeout      = 10 * time.Second // timeout for moving all offsets of one session
	moveDrainTimeout = 5 * time.Second  // how long shutdown waits for the queued sessions
	// Maximum number of pages of an LMQ that are scanned backward.
	maxScanPages = 32
)

// moveQueue holds the sessions whose offsets are waiting to be moved.
type moveQueue struct {
	mu      sync.Mutex
	waiting []departure
	running int
	idle    chan struct{} // closed when no worker is running anymore; nil if there is no waiter
}

// departure is a session whose connection has ended, together with its progress.
type departure struct {
	client  string
	filters []string
	// The session has finished with all messages below these positions, except for those listed in
	// the open field.
	cursor []store.Position
	open   []store.Position // messages that the client has not acknowledged
}

// redeliveryHint describes the consequence of offsets that could not be moved.
const redeliveryHint = "these clients will receive duplicates if they reconnect to a Java proxy"

// MoveOffsets schedules the LMQ offsets of a session to be advanced after its connection has ended.
// filters holds the session's non-shared filters and store.P2P. The session has finished with all
// messages below the cursor positions, except for the unacknowledged messages that the last
// argument lists.
//
// MoveOffsets does not block, and does nothing unless LMQs are being written. It retains the
// slices.
func (p *Proxies) MoveOffsets(client string, filters []string, cursor, open []store.Position) {
	l := &p.moves
	if p.wildcards.Load() == nil || p.ctx.Err() != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting) >= maxQueuedMoves {
		p.stats.LMQNotMoved.Add(1)
		p.log.Warn("too many disconnects at once; LMQ offsets are not being updated", "waiting", maxQueuedMoves, "hint", redeliveryHint)
		return
	}
	l.waiting = append(l.waiting, departure{client, filters, cursor, open})
	if l.running < moveWorkers {
		l.running++
		p.cluster.Tasks.Go(p.moveWaiting)
	}
}

// moveWaiting processes queued sessions until the queue is empty.
func (p *Proxies) moveWaiting() {
	l := &p.moves
	for {
		l.mu.Lock()
		if len(l.waiting) == 0 || p.ctx.Err() != nil {
			l.running--
			if l.running == 0 && l.idle != nil {
				close(l.idle)
				l.idle = nil
			}
			l.mu.Unlock()
			return
		}
		one := l.waiting[0]
		l.waiting = l.waiting[1:]
		l.mu.Unlock()
		p.moveSession(&one)
	}
}

// FinishMoves waits until all queued offsets have been moved, for at most moveDrainTimeout.
func (p *Proxies) FinishMoves() {
	l := &p.moves
	l.mu.Lock()
	idle := make(chan struct{})
	if l.running == 0 {
		close(idle)
	} else {
		l.idle = idle
	}
	l.mu.Unlock()
	t := time.NewTimer(moveDrainTimeout)
	defer t.Stop()
	select {
	case <-idle:
	case <-t.C:
	}
}

// moveSession moves the offsets of one session: one for each of its filters, and one for its retry
// LMQ. The retry LMQ holds the messages that Java proxies sent and the client did not acknowledge.
func (p *Proxies) moveSession(one *departure) {
	ctx, cancel := context.WithTimeout(p.ctx, moveTimeout)
	defer cancel()
	oldest := map[*cluster.Broker]int64{}
	for _, filter := range one.filters {
		group, lmq, ok := lmqOf(one.client, filter)
		if !ok || !p.isRegistered(filter, lmq) {
			continue
		}
		p.moveOnEachBroker(ctx, one, p.findLogs(filter), group, lmq, func(l lmqRef) (at int64, move bool, err error) {
			if _, known := oldest[l.b]; !known {
				// A failure must not be cached, because 0 means that nothing is unfinished.
				stored, err := p.findOldestUnfinished(ctx, one, l.b)
				if err != nil {
					return 0, false, err
				}
				oldest[l.b] = stored
			}
			return p.findFirstPending(ctx, one, filter, group, l, oldest[l.b])
		})
	}
	group, lmq, ok := lmqOf(one.client, "/retry/"+one.client)
	if r := p.cluster.KnownTopic(p.opts.RetryTopic); ok && r != nil {
		p.moveOnEachBroker(ctx, one, groupByBroker(p.logs.LogsOf(r)), group, lmq,
			func(l lmqRef) (int64, bool, error) { return p.findFirstUnacknowledged(ctx, one, group, l) })
	}
}

// moveOnEachBroker moves the offset of one LMQ on each broker to the value that the find callback
// returns for that broker.
func (p *Proxies) moveOnEachBroker(
	ctx context.Context, one *departure, lists [][]*logical.Log, group, lmq string, find func(lmqRef) (at int64, move bool, err error),
) {
	for _, queues := range lists {
		b := queues[0].Broker
		if !p.stateOf(b).mayQuery(time.Now()) {
			continue
		}
		at, move, err := find(lmqRef{b, lmq})
		if err == nil && move {
			if !p.moved.add(xxhash.Sum64String(group+"\x00"+lmq), time.Now()) {
				// Limit the number of offsets, because brokers keep each one in memory forever and
				// clients control the names.
				p.stats.LMQNotMoved.Add(1)
				continue
			}
			err = p.client.UpdateConsumerOffset(ctx, b.Addr(), group, lmq, 0, at)
		}
		if err != nil {
			p.stats.LMQNotMoved.Add(1)
		}
		if p.stateOf(b).noteResult(err, time.Now()) {
			p.log.Warn("failed to update LMQ offsets on a broker", "broker", b.Name, "client", one.client,
				"err", err, "hint", redeliveryHint)
		}
	}
}

// isRegistered reports whether Java proxies read the LMQ of a filter. They do so for filters
// without wildcards, and for wildcard filters that are registered.
func (p *Proxies) isRegistered(filter, lmq string) bool {
	if w, ok := codec.ParseWildcard(filter); ok {
		table := p.wildcards.Load()
		return table != nil && slices.ContainsFunc((*table)[codec.FirstLevel(w.Filter)],
			func(is codec.Wildcard) bool { return is.Queue == lmq })
	}
	return true
}

// lmqRef identifies one LMQ on one broker.
type lmqRef struct {
	b    *cluster.Broker
	name string
}

// eachEntry calls f with the offset and message of each existing LMQ entry in [from, to), until f
// returns cluster.ErrStop.
func (p *Proxies) eachEntry(ctx context.Context, l lmqRef, from, to int64, f func(at int64, m *message.Message) error) error {
	for from < to {
		res, err := p.client.PullSync(ctx, l.b.Addr(),
			&remoting.PullRequest{Group: p.cluster.Group(), Topic: l.name, Offset: from, MaxMsgs: lmqPageSize})
		if err != nil {
			return err
		}
		outcome, next := res.Outcome(from)
		if outcome == remoting.Missing {
			from = next
			continue
		}
		if outcome != remoting.Messages || next <= from {
			return nil
		}
		at := from
		err = cluster.EachMessage(res.Body, func(m *message.Message) error {
			at++
			if at > to {
				return cluster.ErrStop
			}
			return f(at-1, m)
		})
		if errors.Is(err, cluster.ErrStop) {
			return nil
		}
		if err != nil {
			return err
		}
		from = next
	}
	return nil
}

// findFirstPending returns the first entry in a filter's LMQ that the client still has to receive
// if it reconnects to a Java proxy. The second result is false if the stored offset should not
// change, either because it is already correct or because the entry could not be determined. The
// last argument is the result of findOldestUnfinished.
func (p *Proxies) findFirstPending(
	ctx context.Context, one *departure, filter, group string, l lmqRef, oldest int64,
) (at int64, move bool, err error) {
	old, hasOffset, err := p.readOffset(ctx, l.b, group, l.name)
	if err != nil {
		return 0, false, err
	}
	end, err := p.client.MaxOffset(ctx, l.b.Addr(), l.name, 0)
	if err != nil || end == 0 {
		return 0, false, err
	}
	at, known, err := p.findFirstUnfinished(ctx, one, l, end)
	if err == nil && oldest != 0 {
		var before int64
		before, err = p.findEntrySince(ctx, l, oldest)
		at, known = min(at, before), true
	}
	if err == nil && known && hasOffset && old < at {
		at, err = p.findOtherSpelling(ctx, filter, l, old, at)
	}
	return at, known && (!hasOffset || old < at || old > end), err
}

// findOtherSpelling returns the first entry in [from, to) whose topic matches filter on a Java
// proxy but not on this node, as t1/a/ does for the filter t1/a. The client has not received such
// an entry from this node. If there is none, it returns the end of the range. It checks only the
// first page of entries, or up to maxScanPages pages if this node has seen topics with a trailing
// slash.
func (p *Proxies) findOtherSpelling(ctx context.Context, filter string, l lmqRef, from, to int64) (int64, error) {
	if filter == store.P2P {
		return to, nil
	}
	left := lmqPageSize
	if p.source.HasTrailingSlashes() {
		left *= maxScanPages
	}
	d := p.source.GetDecoder()
	defer p.source.PutDecoder(d)
	first := to
	err := p.eachEntry(ctx, l, from, to, func(at int64, m *message.Message) error {
		if !d.Matches(filter, m) {
			first = at
			return cluster.ErrStop
		}
		left--
		if left == 0 {
			return cluster.ErrStop
		}
		return nil
	})
	return first, err
}

// findFirstUnacknowledged is the equivalent of findFirstPending for the client's retry LMQ. A
// session takes over at most maxRetries of its entries; see FindUnacknowledged.
func (p *Proxies) findFirstUnacknowledged(ctx context.Context, one *departure, group string, l lmqRef) (at int64, move bool, err error) {
	old, hasOffset, err := p.readOffset(ctx, l.b, group, l.name)
	if err != nil || !hasOffset {
		return 0, false, err
	}
	at = old
	err = p.eachEntry(ctx, l, old, old+maxRetries, func(n int64, m *message.Message) error {
		if at, ok := p.positionOf(l.b, m); ok && slices.Contains(one.open, at) {
			return cluster.ErrStop
		}
		at = n + 1
		return nil
	})
	return at, at > old, err
}

// findFirstUnfinished returns the first entry that the session has not finished with, or the end
// offset of the LMQ if there is none. It scans backward, page by page, until it reaches a page with
// no unfinished entries. The second result is false if it gave up before reaching such a page.
// Unfinished messages that are further back are handled by findOldestUnfinished.
func (p *Proxies) findFirstUnfinished(ctx context.Context, one *departure, l lmqRef, end int64) (first int64, known bool, err error) {
	first = end
	for range maxScanPages {
		from, more := max(0, end-lmqPageSize), false
		err := p.eachEntry(ctx, l, from, end, func(at int64, m *message.Message) error {
			if !p.isFinished(one, l.b, m) {
				first, more = min(first, at), true
			}
			return nil
		})
		if err != nil || !more || from == 0 {
			return first, err == nil, err
		}
		end = from
	}
	return first, false, nil
}

// isFinished reports whether the session has finished with a message.
func (p *Proxies) isFinished(one *departure, b *cluster.Broker, m *message.Message) bool {
	at, ok := p.positionOf(b, m)
	return ok && slices.ContainsFunc(one.cursor, func(c store.Position) bool { return c.Queue == at.Queue && at.Offset < c.Offset }) &&
		!slices.Contains(one.open, at)
}

// positionOf returns the position of a message that was read from an LMQ on b. It returns false if
// this node does not know the message's queue.
func (p *Proxies) positionOf(b *cluster.Broker, m *message.Message) (store.Position, bool) {
	q := p.logs.KnownLog(cluster.QueueName{Topic: string(m.Topic), Broker: b.Name, ID: m.QueueID}.Key())
	if q == nil {
		return store.Position{}, false
	}
	return store.Position{Queue: q.Key, Offset: q.Offsets.Logical(m.QueueOffset)}, true
}

// findOldestUnfinished returns the store time, in Unix milliseconds, of the oldest message on b
// that this node has read but the session has not finished with. It returns 0 if there is none.
func (p *Proxies) findOldestUnfinished(ctx context.Context, one *departure, b *cluster.Broker) (oldest int64, err error) {
	// The oldest unfinished message of a queue is either unacknowledged or the one at the cursor.
	unfinished := slices.Clone(one.open)
	for _, at := range one.cursor {
		if at.Offset < p.source.Next(at.Queue) {
			unfinished = append(unfinished, at)
		}
	}

	for _, at := range unfinished {
		q := p.logs.KnownLog(at.Queue)
		// The retry topic has its own LMQ, which is handled separately.
		if q == nil || q.Broker != b || q.Name.Topic == p.opts.RetryTopic {
			continue
		}
		stored, found, err := p.findStoreTime(ctx, q, at.Offset)
		if err != nil {
			return 0, err
		}
		if found && (oldest == 0 || stored < oldest) {
			oldest = stored
		}
	}
	return oldest, nil
}

// findStoreTime returns the store time, in Unix milliseconds, of the message at a logical offset.
// found is false if the broker returns no message, as it does after retention has deleted it.
func (p *Proxies) findStoreTime(ctx context.Context, q *logical.Log, offset int64) (ms int64, found bool, err error) {
	res, err := p.logs.PullOnce(ctx, q, q.Offsets.Broker(offset), 1)
	if err != nil {
		return 0, false, err
	}
	err = cluster.EachMessage(res.Body, func(m *message.Message) error {
		ms = m.StoreTimestamp
		return cluster.ErrStop
	})
	if errors.Is(err, cluster.ErrStop) {
		return ms, true, nil
	}
	return 0, false, err
}

// findEntrySince returns the offset of the first LMQ entry that was stored at or after the given
// time, in Unix milliseconds.
func (p *Proxies) findEntrySince(ctx context.Context, l lmqRef, ms int64) (int64, error) {
	first, err := p.client.MinOffset(ctx, l.b.Addr(), l.name, 0)
	if err != nil {
		return 0, err
	}
	near, err := p.client.SearchOffset(ctx, l.b.Addr(), l.name, 0, time.UnixMilli(ms))
	if err != nil {
		return 0, err
	}
	return logical.FirstSince(ms, first, near, func(at int64) (remoting.PullResult, error) {
		return p.client.PullSync(ctx, l.b.Addr(), &remoting.PullRequest{Group: p.cluster.Group(), Topic: l.name, Offset: at, MaxMsgs: 2})
	})
}
