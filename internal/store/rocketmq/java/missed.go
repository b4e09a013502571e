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
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/queuelog"
)

// A client of a Java proxy has an offset in the light queue of each of its filters, on each broker. It is one of the consumer group
// %LMQ%client (org.apache.rocketmq.mqtt.ds.store.LmqOffsetStoreManager). An entry of a light queue is a message in some queue of a topic, and the entries of one
// such queue are in its order. So of each queue the first entry from the client's offset on is where the client has missed something. From there it reads on
// as a client does that was away.

const (
	missedPatience = cluster.AskTimeout // for all that is asked for one filter
	missedMost     = 1024               // entries of a light queue that are read; queues not seen by then begin at the time of the last one
	missedRest     = 64                 // these queues at most, or they begin at the end
	missedPage     = 32                 // of one pull; brokers have no more by default
	missedPause    = 10 * time.Second   // that a broker which did not answer is not asked again
)

// FindMissed returns where the messages begin that a client has not had from Java proxies, of those that filter matches: a position in each queue that has any.
// filter may be store.P2P. It changes nothing on brokers, and waits for them for missedPatience at most. A broker that does not answer is logged once, until it answers.
func (p *Proxies) FindMissed(client, filter string) []store.Position {
	if p.opts.Dispatch == Never {
		return nil
	}
	group, lmq, ok := lightQueueOf(client, filter)
	if !ok {
		return nil
	}
	return p.askBrokers(client, p.findLogs(filter), func(ctx context.Context, queues []*queuelog.Log) ([]store.Position, error) {
		return p.findMissedOn(ctx, queues, group, lmq)
	})
}

// askBrokers asks brokers side by side what they have of a client of Java proxies. lists has the queues that matter of each broker. What a broker found before it failed counts too.
func (p *Proxies) askBrokers(client string, lists [][]*queuelog.Log, ask func(context.Context, []*queuelog.Log) ([]store.Position, error)) (all []store.Position) {
	now := time.Now()
	lists = slices.DeleteFunc(lists, func(queues []*queuelog.Log) bool { return !p.stateOf(queues[0].Broker).mayAsk(now) })
	if len(lists) == 0 { // mostly: it has no light queues, and each new session gets here
		return nil
	}
	ctx, cancel := context.WithTimeout(p.ctx, missedPatience)
	defer cancel()
	var mu sync.Mutex
	cluster.SideBySide(lists, func(queues []*queuelog.Log) {
		b := queues[0].Broker
		found, err := ask(ctx, queues)
		p.noteSilence(b, client, err)
		mu.Lock()
		defer mu.Unlock()
		all = append(all, found...)
	})
	return all
}

// noteSilence notes whether a broker has answered, and logs it when it did not for the first time.
func (p *Proxies) noteSilence(b *cluster.Broker, client string, err error) {
	if p.stateOf(b).noteAnswer(err, time.Now()) {
		p.log.Warn("a broker does not tell what clients have missed at Java proxies", "broker", b.Name, "client", client, "err", err, "hint", "they get nothing of that from here")
	}
}

// lightQueueOf returns a client's group, and the light queue of one of its filters. false: there is none, since Java proxies take no such filter, or a name might do harm.
func lightQueueOf(client, filter string) (group, lmq string, ok bool) {
	group = codec.LightQueuePrefix + client
	if !codec.IsHarmless([]byte(group)) {
		return "", "", false
	}
	if filter == store.P2P {
		filter = "/p2p/" + client
	} else if _, all := codec.FirstLevelOfFilter(filter); all {
		return "", "", false
	}
	name, ok := codec.AppendLightQueue(nil, filter)
	return group, string(name), ok
}

// findLogs returns the queues that can have messages which filter matches, those of one broker together.
func (p *Proxies) findLogs(filter string) [][]*queuelog.Log {
	var all []*queuelog.Log
	for _, key := range p.consumer.Queues(filter) {
		if q := p.logs.KnownLog(key); q != nil && q.Name.Topic != p.opts.DefaultTopic { // there is nothing for Java proxies in it
			all = append(all, q)
		}
	}
	return groupByBroker(all)
}

// groupByBroker puts the queues of one broker together.
func groupByBroker(all []*queuelog.Log) (lists [][]*queuelog.Log) {
	for _, q := range all {
		i := slices.IndexFunc(lists, func(list []*queuelog.Log) bool { return list[0].Broker == q.Broker })
		if i < 0 {
			i, lists = len(lists), append(lists, nil)
		}
		lists[i] = append(lists[i], q)
	}
	return lists
}

// findMissedOn is FindMissed of one broker. With an error the result is what was found before.
func (p *Proxies) findMissedOn(ctx context.Context, queues []*queuelog.Log, group, lmq string) ([]store.Position, error) {
	b := queues[0].Broker
	at, any, err := p.readOffset(ctx, b, group, lmq)
	if err != nil || !any {
		return nil, err
	}
	w := missedWalk{p: p, b: b, lmq: lmq, left: map[store.Queue]*queuelog.Log{}}
	for _, q := range queues {
		w.left[q.Key] = q
	}
	err = w.run(ctx, at)
	if err == nil && p.wildcards.Load() != nil && !p.stateOf(b).keepsEntries.Load() {
		err = w.addLostEntries(ctx, queues, at)
	}
	return w.found, err
}

// addLostEntries has queues begin where the last entry below at was stored, which the client has had: the broker may have lost entries of those behind it.
func (w *missedWalk) addLostEntries(ctx context.Context, queues []*queuelog.Log, at int64) error {
	if len(queues) > missedRest {
		return nil
	}
	for _, q := range queues {
		if err := w.p.logs.EnsureCurrent(ctx, q); err != nil {
			return err
		}
	}
	had := map[store.Queue]int64{} // behind the last ones that the client has had
	var last int64
	err := w.p.eachEntry(ctx, lightQueue{w.b, w.lmq}, max(0, at-missedPage), at, func(_ int64, m *message.Message) error {
		last = m.StoreTimestamp
		if p, ok := w.p.positionOf(w.b, m); ok {
			had[p.Queue] = p.Offset + 1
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
		p := store.Position{Queue: q.Key, Offset: max(q.Offsets.Logical(since), had[q.Key])}
		if i := slices.IndexFunc(w.found, func(f store.Position) bool { return f.Queue == q.Key }); i < 0 {
			w.found = append(w.found, p)
		} else {
			w.found[i].Offset = min(w.found[i].Offset, p.Offset)
		}
	}
	return nil
}

// readOffset returns the offset that a Java proxy has stored of a client's group; false: there is none.
func (p *Proxies) readOffset(ctx context.Context, b *cluster.Broker, group, lmq string) (at int64, any bool, err error) {
	at, err = p.client.ConsumerOffset(ctx, b.Addr(), group, lmq, 0)
	switch {
	case errors.Is(err, remoting.ErrNoOffset):
		return 0, false, nil
	case err != nil:
		return 0, false, err
	case at == math.MaxInt64: // a Java proxy's that had not asked yet (class QueueOffset)
		return 0, false, nil
	case at == 0 && !p.stateOf(b).tellsNone.Load(): // there may be none: what is kept is not for somebody who was never here
		return 0, false, nil
	}
	return at, true, nil
}

// missedWalk reads a light queue until it has the first entry of every queue.
type missedWalk struct {
	p    *Proxies
	b    *cluster.Broker
	lmq  string
	left map[store.Queue]*queuelog.Log // not seen yet

	found  []store.Position
	looked int
	last   int64 // when the last entry was stored, Unix milliseconds
}

// run reads from offset at on.
func (w *missedWalk) run(ctx context.Context, at int64) error {
	for len(w.left) > 0 && w.looked < missedMost {
		r := remoting.PullRequest{Group: cluster.PullGroup, Topic: w.lmq, Offset: at, MaxMsgs: missedPage}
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
			at = res.MinOffset // all of the queue had expired, and it has begun anew since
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

// noteEntry notes an entry, if it is the first one of its queue.
func (w *missedWalk) noteEntry(ctx context.Context, m *message.Message) error {
	w.looked++
	w.last = m.StoreTimestamp
	name := cluster.QueueName{Topic: string(m.Topic), Broker: w.b.Name, ID: m.QueueID}
	q := w.left[name.Key()]
	if q == nil {
		return nil // seen, or not among those that are followed
	}
	if err := w.p.logs.EnsureCurrent(ctx, q); err != nil {
		return err
	}
	delete(w.left, q.Key)
	w.found = append(w.found, store.Position{Queue: q.Key, Offset: q.Offsets.Logical(m.QueueOffset)})
	return nil
}

// addUnseen has the queues that were not seen among missedMost entries begin when the last of these entries was stored, if they are not too many.
func (w *missedWalk) addUnseen(ctx context.Context) error {
	if len(w.left) > missedRest {
		w.p.log.Warn("a client has missed very many messages at Java proxies, and may lose some",
			"light queue", w.lmq, "read", missedMost, "queues", len(w.left), "hint", "those are lost to it that are in queues which have none among the first messages")
		return nil
	}
	for _, q := range w.left {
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

// brokerState is what is known of light queues on a broker. It is for any goroutine.
type brokerState struct {
	keepsEntries atomic.Bool // it loses no entries, for certain; see ChooseQueue
	none         atomic.Bool // it has none, for certain
	tellsNone    atomic.Bool // an offset of 0 is one: where there is none it says so. Brokers before 5.0 do not

	mu     sync.Mutex
	silent time.Time // when it did not answer; zero: it did
}

// stateOf returns what is known of a broker.
func (p *Proxies) stateOf(b *cluster.Broker) *brokerState {
	if known := p.brokers.Find(b.Number); known != nil {
		return known
	}
	return p.brokers.Add(b.Number, func() *brokerState { return new(brokerState) })
}

// mayAsk reports whether the broker is to be asked for a client's offset now.
func (l *brokerState) mayAsk(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.none.Load() && now.Sub(l.silent) >= missedPause
}

// noteAnswer notes whether the broker has answered, and reports whether that is to be logged.
func (l *brokerState) noteAnswer(err error, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	said := !l.silent.IsZero()
	l.silent = time.Time{}
	if err != nil {
		l.silent = now
	}
	return err != nil && !said
}
