package retained

import (
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/retaindb"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// txn is a transaction on one queue of the view. The queue's readMu is held while it is open.
//
// Transactions on different queues run concurrently. Each topic belongs to one queue, and each key
// of an entry, a publisher or an index belongs to one topic. Only the counts are shared.
type txn struct {
	*view.Txn
	v  *View
	q  int
	qu queue // the queue's state as of this transaction

	counts map[string]int64 // by first-level topic, the uncommitted change in its message count
	quota  retaindb.Update
}

// write runs f in a transaction on queue q, and commits it if f succeeds.
func (v *View) write(q int, f func(t *txn) error) error {
	done, err := v.keeper.Use()
	if err != nil {
		return err
	}
	defer done()
	if err := v.keeper.Failed(); err != nil {
		return err
	}

	v.readMu[q].Lock()
	defer v.readMu[q].Unlock()
	t := &txn{Txn: view.Begin(v.db), v: v, q: q, qu: v.queues[q], counts: map[string]int64{}}
	defer t.Close()
	t.quota.Begin(&v.quota)
	defer t.quota.End()
	if err := f(t); err != nil {
		return err
	}
	if err := t.commit(&t.qu); err != nil {
		return err
	}

	prev := &v.queues[q]
	v.stats.Messages.Add(t.qu.count - prev.count)
	v.stats.Bytes.Add(t.qu.bytes - prev.bytes)
	*prev = t.qu
	return v.keeper.Failed()
}

// commit atomically commits the changes so far, with qu as the stored state of the queue. The
// transaction remains usable.
func (t *txn) commit(qu *queue) error {
	if err := errors.Join(t.Set(queueKey(t.q), qu.encode()), t.Set(historyKey(t.q), qu.history.encode(qu.next))); err != nil {
		return err
	}
	if len(t.counts) == 0 {
		return t.Apply()
	}

	t.v.countsMu.Lock()
	defer t.v.countsMu.Unlock()
	for first, n := range t.counts {
		if err := t.Count(countKey(first), n); err != nil {
			return err
		}
	}
	clear(t.counts)
	return t.Apply()
}

// get returns a topic's entry, or nil if it has none.
func (t *txn) get(name string) (*entry, error) {
	for _, kind := range []byte{keyRetained, keyTombstone} {
		value, err := kv.Get(t.Batch(), retaindb.TopicKey(kind, name))
		if err != nil || value != nil {
			e := new(entry)
			if err == nil {
				err = e.decode(value)
			}
			return e, err
		}
	}
	return nil, nil
}

// put replaces the entry prev, which may be nil, with e, and updates the indexes and counters.
// annotation is nil unless e comes from a record that has one.
func (t *txn) put(prev, e *entry, annotation []byte) error {
	return errors.Join(t.charge(prev, -1), t.putEntry(prev, e), t.putPublisher(prev, e, annotation), t.charge(e, 1))
}

func (t *txn) putEntry(prev, e *entry) error {
	name, value := e.rec.Topic, e.value()
	if prev != nil && prev.kind() == e.kind() && e.kind() == keyRetained {
		return t.replace(prev, e, value)
	}
	if prev != nil {
		if err := t.drop(prev); err != nil {
			return err
		}
	}
	if err := t.Set(retaindb.TopicKey(e.kind(), name), value); err != nil {
		return err
	}
	if e.kind() == keyTombstone {
		return t.indexTombstone(e)
	}
	t.tally(name, 1, int64(len(value)))
	return t.Set(positionKey(e.rec.Position), []byte(name))
}

// replace implements put when both entries are retained messages, so the message counts do not
// change.
func (t *txn) replace(prev, e *entry, value []byte) error {
	name := e.rec.Topic
	if err := t.Set(retaindb.TopicKey(keyRetained, name), value); err != nil {
		return err
	}
	t.qu.bytes += int64(len(value)) - prev.size()
	if prev.rec.Position == e.rec.Position {
		return nil
	}
	if err := t.Delete(positionKey(prev.rec.Position)); err != nil {
		return err
	}
	return t.Set(positionKey(e.rec.Position), []byte(name))
}

// drop removes e, and updates the indexes and counters.
func (t *txn) drop(e *entry) error {
	name := e.rec.Topic
	if err := t.Delete(retaindb.TopicKey(e.kind(), name)); err != nil {
		return err
	}
	if e.kind() == keyTombstone {
		return t.Delete(tombstoneTimeKey(e.stored, name))
	}
	t.tally(name, -1, -e.size())
	return errors.Join(t.Delete(positionKey(e.rec.Position)), t.Delete(publisherKey(name)))
}

// tally adds n to the message count and size to the byte count for a topic.
func (t *txn) tally(name string, n, size int64) {
	t.qu.count += n
	t.qu.bytes += size
	t.counts[topic.First(name)] += n
}
