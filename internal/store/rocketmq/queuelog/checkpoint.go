package queuelog

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// Checkpoint is a place in a queue up to which this node has read. The message before it shows later whether the queue
// was truncated.
type Checkpoint struct {
	Offset int64        // RocketMQ's
	Time   int64        // when the message before Offset was stored, Unix milliseconds; 0: not known
	Key    string       // UNIQ_KEY of that message; "": it has none
	Bends  []truncation `json:",omitempty"`
	Spread bool         `json:",omitempty"` // others write to the topic; see cluster.Queue.HasOtherWriters
}

// CheckpointAfter returns the checkpoint behind message m.
func CheckpointAfter(m *message.Message) Checkpoint {
	key, _ := message.Property(m.Properties, codec.PropUniqKey)
	return Checkpoint{Offset: m.QueueOffset + 1, Time: m.StoreTimestamp, Key: string(key)}
}

// EnsureCurrent makes sure that the logical offsets of q are right. It compares the queue with the last checkpoint when
// this process first uses the queue, and after each new connection to the broker. While the connections stay, it asks
// nothing. The connection for sends counts too: after a broker's restart it may be new, while nobody has noticed the
// end of the one for pulls.
func (l *Logs) EnsureCurrent(ctx context.Context, q *Log) error {
	addr := q.Broker.Addr()
	if conn := q.Offsets.conn.Load(); conn != 0 && conn == l.cluster.Client.Generation(addr, remoting.LinkPull) &&
		q.Offsets.sends.Load() == l.cluster.Client.Generation(addr, remoting.LinkSend) {
		return nil
	}
	q.Offsets.mu.Lock()
	defer q.Offsets.mu.Unlock()
	if q.Offsets.conn.Load() != 0 {
		_, err := l.compareLocked(ctx, q)
		return err
	}
	if err := l.loadCheckpointLocked(ctx, q); err != nil {
		return err
	}
	c, err := l.compareLocked(ctx, q)
	if err == nil {
		q.Offsets.opened = q.Offsets.Logical(c.End)
	}
	return err
}

// loadCheckpointLocked loads the checkpoint of an earlier life of this node. Other nodes may have noted a truncation
// since. If the message before the checkpoint is gone, the checkpoint moves to the next one. The caller holds
// q.Offsets.mu.
func (l *Logs) loadCheckpointLocked(ctx context.Context, q *Log) error {
	note, err := l.opts.LoadNote(q.Key)
	if err != nil {
		return err
	}
	mk := new(Checkpoint)
	if note != nil {
		if err := json.Unmarshal(note, mk); err != nil {
			return fmt.Errorf("the mark of queue %s does not decode: %w", q.Name, err)
		}
		if mk.Spread {
			q.NoteOtherWriters()
		}
		if mk.Bends != nil {
			q.Offsets.bends.Store(&mk.Bends)
		}
	}
	before := q.Offsets.LogicalBefore(mk.Offset)
	if err := l.readTruncationsLocked(ctx, q); err != nil {
		return err
	}
	if q.Offsets.LogicalBefore(mk.Offset) != before { // another message stands there now
		mk = &Checkpoint{Offset: q.Offsets.Broker(before)}
	}
	q.Offsets.last.Store(mk)
	return nil
}

// checkGeneration makes sure that an answer about q comes from the log that its offsets are about. After an error,
// which is store.ErrAway, the caller asks again with new offsets.
func (l *Logs) checkGeneration(ctx context.Context, q *Log, generation uint64) error {
	if conn := q.Offsets.conn.Load(); conn == 0 || conn == generation {
		return nil
	}
	q.Offsets.mu.Lock()
	defer q.Offsets.mu.Unlock()
	if q.Offsets.conn.Load() == generation {
		return nil
	}
	c, err := l.compareLocked(ctx, q)
	if err == nil && c.Generation != generation {
		return ErrMoved // the answer is older than the offsets
	}
	return err
}

// ErrMoved says that the offsets of a queue have changed their meaning since the question.
var ErrMoved = fmt.Errorf("%w: the queue was truncated meanwhile, or its broker has another connection", store.ErrAway)

// compareLocked compares q with the last checkpoint, and notes if the queue was truncated below it. The caller holds
// q.Offsets.mu.
func (l *Logs) compareLocked(ctx context.Context, q *Log) (Comparison, error) {
	mk := q.Offsets.last.Load()
	sends := l.cluster.Client.Generation(q.Broker.Addr(), remoting.LinkSend)
	c, err := l.CompareCheckpoint(ctx, q, mk)
	if err != nil {
		return c, err
	}
	switch {
	case c.Truncated >= 0:
		if err := l.truncateLocked(ctx, q, c.Truncated, q.Offsets.Logical(mk.Offset)); err != nil {
			return c, err
		}
		q.Offsets.forgetLocked(c.First)
	case mk.Offset < c.First: // the message has expired, and tells nothing any more
		q.Offsets.last.CompareAndSwap(mk, &Checkpoint{Offset: c.First})
	}
	q.Offsets.conn.Store(c.Generation)
	q.Offsets.sends.Store(sends)
	return c, nil
}

// truncateLocked notes that q has new messages from RocketMQ's offset back on. Old ones were there up to the logical
// offset next. The caller holds q.Offsets.mu.
func (l *Logs) truncateLocked(ctx context.Context, q *Log, back, next int64) error {
	if err := l.noteTruncationLocked(ctx, q, back, next); err != nil {
		return err
	}
	bends := *q.Offsets.bends.Load()
	back = bends[len(bends)-1].Broker // as the first node noted it that found out
	at := &Checkpoint{Offset: back}
	q.Offsets.last.Store(at)
	l.opts.Truncated(q.Queue, back)
	if mk, err := l.CheckpointAt(ctx, q, back); err == nil { // else the follower finds out
		q.Offsets.last.CompareAndSwap(at, &mk) // unless the follower has gone on
	}
	return nil
}

// CheckpointAt returns the checkpoint at RocketMQ's offset of q.
func (l *Logs) CheckpointAt(ctx context.Context, q *Log, offset int64) (Checkpoint, error) {
	mk := Checkpoint{Offset: offset}
	if offset == 0 {
		return mk, nil
	}
	res, err := l.cluster.AwaitPull(ctx, q.Queue, l.cluster.StartPull(q.Queue, offset-1, 1, 0))
	if err != nil {
		return mk, err
	}
	return mk, cluster.EachMessage(res.Body, func(m *message.Message) error {
		if m.QueueOffset == offset-1 {
			mk = CheckpointAfter(m)
			if _, ours := codec.KeyOf(m); !ours { // so it is known before anybody reads on
				q.NoteOtherWriters()
			}
		}
		return nil
	})
}

// Comparison is the result of comparing a queue with a checkpoint. All of it comes from one answer, and so from one
// log.
type Comparison struct {
	First, End int64  // RocketMQ's offsets of the first message, and behind the last one
	Truncated  int64  // the queue was truncated here, below the checkpoint; -1: it was not
	Generation uint64 // of the answer's connection
}

// CompareCheckpoint compares mk with q.
func (l *Logs) CompareCheckpoint(ctx context.Context, q *Log, mk *Checkpoint) (Comparison, error) {
	at := mk.Offset
	if mk.Time != 0 { // else nobody knows the message before it
		at--
	}
	addr := q.Broker.Addr()
	res, err := l.cluster.AwaitPull(ctx, q.Queue, l.cluster.StartPull(q.Queue, at, 1, 0))
	if err != nil {
		return Comparison{}, err
	}
	c := Comparison{First: res.MinOffset, End: res.MaxOffset, Truncated: -1, Generation: res.Generation}
	same, err := mk.holds(&res)
	if err != nil || same {
		return c, err
	}
	if err := l.cluster.CheckMaster(ctx, q.Queue, addr); err != nil {
		return c, err
	}
	back, err := l.findByTime(ctx, q, mk.Time, l.cluster.AwaitPull)
	c.Truncated = min(back, mk.Offset)
	return c, err
}

// holds reports whether the message before mk is still there, by the answer to a pull of it. An expired message counts
// as there.
func (mk *Checkpoint) holds(res *remoting.PullResult) (bool, error) {
	if mk.Offset > res.MaxOffset {
		return false, nil
	}
	same := true
	err := cluster.EachMessage(res.Body, func(m *message.Message) error {
		if mk.Time != 0 && m.QueueOffset == mk.Offset-1 {
			now := CheckpointAfter(m)
			same = now.Key == mk.Key && now.Time == mk.Time
		}
		return nil
	})
	return same, err
}

// SaveCheckpoint saves up to where this node has read.
func (l *Logs) SaveCheckpoint(q *Log, mk Checkpoint) {
	if bends := q.Offsets.bends.Load(); bends != nil {
		mk.Bends = *bends
	}
	mk.Spread = q.HasOtherWriters()
	value, err := json.Marshal(mk)
	if err != nil {
		l.cluster.Log.Error("a checkpoint was not written", "queue", q.Name.String(), "err", err)
		return
	}
	l.opts.SaveNote(q.Key, value)
}

// FindLog returns the log of the queue with this key, or store.ErrAway if no route has named the queue.
func (l *Logs) FindLog(key store.Queue) (*Log, error) {
	if q := l.KnownLog(key); q != nil {
		return q, nil
	}
	return nil, fmt.Errorf("%w: no route names queue %x", store.ErrAway, uint64(key))
}

// CheckBeyondEnd is called when a reader is at the logical offset at, beyond the end of q. Then the queue was
// truncated, perhaps where this node had not read yet.
func (l *Logs) CheckBeyondEnd(ctx context.Context, q *Log, at int64) error {
	q.Offsets.mu.Lock()
	defer q.Offsets.mu.Unlock()
	addr := q.Broker.Addr()
	c, err := l.compareLocked(ctx, q)
	if err != nil || q.Offsets.Logical(c.End) >= at {
		return err
	}
	if err := l.cluster.CheckMaster(ctx, q.Queue, addr); err != nil {
		return err
	}
	return l.truncateLocked(ctx, q, c.End, at)
}

// Compare looks whether q was truncated, also if all connections have stayed.
func (l *Logs) Compare(ctx context.Context, q *Log) error {
	q.Offsets.mu.Lock()
	defer q.Offsets.mu.Unlock()
	_, err := l.compareLocked(ctx, q)
	return err
}
