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
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/queuelog"
)

// While light queues are written, clients may go to a Java proxy at any time. A Java proxy goes on from the client's offsets of light queues (missed.go). So when the connection of
// a session ends, its offsets are moved to the first entry that it has not dealt with here. An offset never moves back.
//
// Example: c1 has had entries 0 to 41 of the light queue of t1/a from a Java proxy, and 42 to 50 here, and has not acknowledged 49. Its offset moves from 42 to 49, so 50 comes twice.

const (
	leavingMost     = 4096             // sessions that wait; of more, offsets stay where they are
	leavingAtOnce   = 8                // of them at work
	leavingPatience = 10 * time.Second // for all offsets of one session
	leavingClose    = 5 * time.Second  // that Close waits for those that are left
	dealtPages      = 32               // of a light queue that are read backwards at most
)

// leaving has the sessions whose offsets are to be moved.
type leaving struct {
	mu      sync.Mutex
	waiting []leaver
	running int
	idle    chan struct{} // closed when nothing is running any more; nil: nobody waits
}

// leaver is a session whose connection has ended, and where it stands.
type leaver struct {
	client  string
	filters []string
	cursor  []store.Position // what is below was dealt with
	open    []store.Position // but for these
}

// againThere is what offsets that stay behind lead to.
const againThere = "at a Java proxy these clients get messages again"

// MoveOffsets has the offsets moved of a session whose connection has ended. filters are those of its subscriptions that are not shared, and store.P2P. The session has dealt with
// everything below cursor, except the messages at open. MoveOffsets does not block, and does nothing while light queues are not written. It keeps the slices.
func (p *Proxies) MoveOffsets(client string, filters []string, cursor, open []store.Position) {
	l := &p.leaving
	if p.wildcards.Load() == nil || p.ctx.Err() != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting) >= leavingMost {
		p.stats.LMQNotMoved.Add(1)
		p.log.Warn("offsets of light queues stay behind: very many connections ended at once", "waiting", leavingMost, "hint", againThere)
		return
	}
	l.waiting = append(l.waiting, leaver{client, filters, cursor, open})
	if l.running < leavingAtOnce {
		l.running++
		p.cluster.Tasks.Go(p.moveWaiting)
	}
}

// moveWaiting works until nothing waits.
func (p *Proxies) moveWaiting() {
	l := &p.leaving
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

// FinishMoves waits until all offsets are moved, for leavingClose at most.
func (p *Proxies) FinishMoves() {
	l := &p.leaving
	l.mu.Lock()
	idle := make(chan struct{})
	if l.running == 0 {
		close(idle)
	} else {
		l.idle = idle
	}
	l.mu.Unlock()
	t := time.NewTimer(leavingClose)
	defer t.Stop()
	select {
	case <-idle:
	case <-t.C:
	}
}

// moveSession moves the offsets of one session: those of its filters, and that of what it had not acknowledged at Java proxies.
func (p *Proxies) moveSession(one *leaver) {
	ctx, cancel := context.WithTimeout(p.ctx, leavingPatience)
	defer cancel()
	oldest := map[*cluster.Broker]int64{}
	for _, filter := range one.filters {
		group, lmq, ok := lightQueueOf(one.client, filter)
		if !ok || !p.isRegistered(filter, lmq) {
			continue
		}
		p.moveOnEachBroker(ctx, one, p.findLogs(filter), group, lmq, func(l lightQueue) (at int64, move bool, err error) {
			if _, known := oldest[l.b]; !known {
				oldest[l.b], err = p.findOldestLeft(ctx, one, l.b)
			}
			if err != nil {
				return 0, false, err
			}
			return p.findFirstOwed(ctx, one, filter, group, l, oldest[l.b])
		})
	}
	group, lmq, ok := lightQueueOf(one.client, "/retry/"+one.client)
	if r := p.cluster.KnownTopic(p.opts.RetryTopic); ok && r != nil {
		p.moveOnEachBroker(ctx, one, groupByBroker(p.logs.LogsOf(r)), group, lmq, func(l lightQueue) (int64, bool, error) { return p.findFirstUnacknowledged(ctx, one, group, l) })
	}
}

// moveOnEachBroker moves the offset of one light queue on each broker, to where find says.
func (p *Proxies) moveOnEachBroker(ctx context.Context, one *leaver, lists [][]*queuelog.Log, group, lmq string, find func(lightQueue) (at int64, move bool, err error)) {
	for _, queues := range lists {
		b := queues[0].Broker
		if !p.stateOf(b).mayAsk(time.Now()) {
			continue
		}
		at, move, err := find(lightQueue{b, lmq})
		if err == nil && move {
			if !p.moved.add(xxhash.Sum64String(group+"\x00"+lmq), time.Now()) {
				p.stats.LMQNotMoved.Add(1) // each is in the memory of a broker for ever, and clients choose the names
				continue
			}
			err = p.client.UpdateConsumerOffset(ctx, b.Addr(), group, lmq, 0, at)
		}
		if err != nil {
			p.stats.LMQNotMoved.Add(1)
		}
		if p.stateOf(b).noteAnswer(err, time.Now()) {
			p.log.Warn("a broker does not take offsets of light queues", "broker", b.Name, "client", one.client, "err", err, "hint", againThere)
		}
	}
}

// isRegistered reports whether Java proxies read a light queue: they do for topics, and for filters that are registered.
func (p *Proxies) isRegistered(filter, lmq string) bool {
	if w, ok := codec.ParseWildcard(filter); ok {
		table := p.wildcards.Load()
		return table != nil && slices.ContainsFunc((*table)[codec.FirstLevel(w.Filter)], func(is codec.Wildcard) bool { return is.Queue == lmq })
	}
	return true
}

// lightQueue is one light queue on one broker.
type lightQueue struct {
	b    *cluster.Broker
	name string
}

// eachEntry calls f for the entries in [from, to), as far as they are there, with their offsets, until it returns cluster.ErrEnough.
func (p *Proxies) eachEntry(ctx context.Context, l lightQueue, from, to int64, f func(at int64, m *message.Message) error) error {
	for from < to {
		res, err := p.client.PullSync(ctx, l.b.Addr(), &remoting.PullRequest{Group: cluster.PullGroup, Topic: l.name, Offset: from, MaxMsgs: missedPage})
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
			if at++; at > to {
				return cluster.ErrEnough
			}
			return f(at-1, m)
		})
		if errors.Is(err, cluster.ErrEnough) {
			return nil
		}
		if err != nil {
			return err
		}
		from = next
	}
	return nil
}

// findFirstOwed returns the first entry of a filter's light queue that the client is to have when it goes to a Java proxy. Without move its offset stays: it is right, or the entry
// is not known. oldest comes from findOldestLeft.
func (p *Proxies) findFirstOwed(ctx context.Context, one *leaver, filter, group string, l lightQueue, oldest int64) (at int64, move bool, err error) {
	old, any, err := p.readOffset(ctx, l.b, group, l.name)
	if err != nil {
		return 0, false, err
	}
	end, err := p.client.MaxOffset(ctx, l.b.Addr(), l.name, 0)
	if err != nil || end == 0 {
		return 0, false, err
	}
	at, known, err := p.findFirstLeft(ctx, one, l, end)
	if err == nil && oldest != 0 {
		var before int64
		before, err = p.findEntrySince(ctx, l, oldest)
		at, known = min(at, before), true
	}
	if err == nil && known && any && old < at {
		at, err = p.findOtherSpelling(ctx, filter, l, old, at)
	}
	return at, known && (!any || old < at || old > end), err
}

// findOtherSpelling returns the first entry in [from, to) of a topic that is the same for Java proxies, but not here, as t1/a and t1/a/ are; to: there is none. The client has not had
// it here. Only the first entries are looked at, and many of them where topics with a slash at the end are in use.
func (p *Proxies) findOtherSpelling(ctx context.Context, filter string, l lightQueue, from, to int64) (int64, error) {
	if filter == store.P2P {
		return to, nil
	}
	left := missedPage
	if p.consumer.HasTrailingSlashes() {
		left *= dealtPages
	}
	d := p.consumer.GetDecoder()
	defer p.consumer.PutDecoder(d)
	first := to
	err := p.eachEntry(ctx, l, from, to, func(at int64, m *message.Message) error {
		if !topic.Match(filter, d.TopicOf(m)) {
			first = at
			return cluster.ErrEnough
		}
		if left--; left == 0 {
			return cluster.ErrEnough
		}
		return nil
	})
	return first, err
}

// findFirstUnacknowledged is findFirstOwed of the light queue of what the client had not acknowledged at Java proxies. A session begins with retryMost of these at most (FindUnacknowledged).
func (p *Proxies) findFirstUnacknowledged(ctx context.Context, one *leaver, group string, l lightQueue) (at int64, move bool, err error) {
	old, any, err := p.readOffset(ctx, l.b, group, l.name)
	if err != nil || !any {
		return 0, false, err
	}
	at = old
	err = p.eachEntry(ctx, l, old, old+retryMost, func(n int64, m *message.Message) error {
		if at, ok := p.positionOf(l.b, m); ok && slices.Contains(one.open, at) {
			return cluster.ErrEnough
		}
		at = n + 1
		return nil
	})
	return at, at > old, err
}

// findFirstLeft returns the first entry that the session has not dealt with; end: there is none. It reads pages backwards, until the session has dealt with a whole one; not known: it
// did not come to one. findOldestLeft finds what is further back.
func (p *Proxies) findFirstLeft(ctx context.Context, one *leaver, l lightQueue, end int64) (first int64, known bool, err error) {
	first = end
	for range dealtPages {
		from, more := max(0, end-missedPage), false
		err := p.eachEntry(ctx, l, from, end, func(at int64, m *message.Message) error {
			if !p.hasDealtWith(one, l.b, m) {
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

// hasDealtWith reports whether the session has dealt with a message.
func (p *Proxies) hasDealtWith(one *leaver, b *cluster.Broker, m *message.Message) bool {
	at, ok := p.positionOf(b, m)
	return ok && slices.ContainsFunc(one.cursor, func(c store.Position) bool { return c.Queue == at.Queue && at.Offset < c.Offset }) && !slices.Contains(one.open, at)
}

// positionOf returns where a message stands that was read from a light queue on b; false: this node does not know its queue.
func (p *Proxies) positionOf(b *cluster.Broker, m *message.Message) (store.Position, bool) {
	q := p.logs.KnownLog(cluster.QueueName{Topic: string(m.Topic), Broker: b.Name, ID: m.QueueID}.Key())
	if q == nil {
		return store.Position{}, false
	}
	return store.Position{Queue: q.Key, Offset: q.Offsets.Logical(m.QueueOffset)}, true
}

// findOldestLeft returns when the oldest message on a broker was stored that this node has read, and the session has not dealt with. Unix milliseconds; 0: there is none.
func (p *Proxies) findOldestLeft(ctx context.Context, one *leaver, b *cluster.Broker) (oldest int64, err error) {
	behind := slices.Clone(one.open)
	for _, at := range one.cursor {
		if at.Offset < p.consumer.Next(at.Queue) {
			behind = append(behind, at)
		}
	}
	for _, at := range behind {
		q := p.logs.KnownLog(at.Queue)
		if q == nil || q.Broker != b || q.Name.Topic == p.opts.RetryTopic { // that has a light queue of its own
			continue
		}
		res, err := p.logs.PullOnce(ctx, q, q.Offsets.Broker(at.Offset), 1)
		if err != nil {
			return 0, err
		}
		err = cluster.EachMessage(res.Body, func(m *message.Message) error {
			if oldest == 0 || m.StoreTimestamp < oldest {
				oldest = m.StoreTimestamp
			}
			return cluster.ErrEnough
		})
		if err != nil && !errors.Is(err, cluster.ErrEnough) {
			return 0, err
		}
	}
	return oldest, nil
}

// findEntrySince returns the first entry that was stored at ms or later.
func (p *Proxies) findEntrySince(ctx context.Context, l lightQueue, ms int64) (int64, error) {
	first, err := p.client.MinOffset(ctx, l.b.Addr(), l.name, 0)
	if err != nil {
		return 0, err
	}
	near, err := p.client.SearchOffset(ctx, l.b.Addr(), l.name, 0, time.UnixMilli(ms))
	if err != nil {
		return 0, err
	}
	return queuelog.FirstSince(ms, first, near, func(at int64) (remoting.PullResult, error) {
		return p.client.PullSync(ctx, l.b.Addr(), &remoting.PullRequest{Group: cluster.PullGroup, Topic: l.name, Offset: at, MaxMsgs: 2})
	})
}
