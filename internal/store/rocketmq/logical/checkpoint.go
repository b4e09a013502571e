package logical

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

// Checkpoint records how far this node has read a queue. It also identifies the last message read,
// so that the node can later detect whether the queue was truncated. Checkpoints are stored as
// JSON, so the JSON field names must not change.
type Checkpoint struct {
	// Offset is the broker offset of the next message to read.
	Offset int64 `json:"Offset"`
	// Time is the store time of the message before Offset in Unix milliseconds, or 0 if unknown.
	Time int64 `json:"Time"`
	// Key is the UNIQ_KEY of the message before Offset, or empty if it has none.
	Key string `json:"Key"`

	Truncations []truncation `json:"Bends,omitempty"`
	Spread      bool         `json:"Spread,omitempty"` // see cluster.Queue.HasOtherWriters
}

// CheckpointAfter returns the checkpoint just after message m.
func CheckpointAfter(m *message.Message) Checkpoint {
	key, _ := message.Property(m.Properties, codec.PropUniqKey)
	return Checkpoint{Offset: m.QueueOffset + 1, Time: m.StoreTimestamp, Key: string(key)}
}

// EnsureCurrent makes sure that the mapping between logical and broker offsets of q is up to date.
// It compares the queue with the last checkpoint when this process first uses the queue, and after
// every reconnect to the broker. As long as the connections are unchanged, it sends no request.
//
// It checks the send connection as well as the pull connection. After a broker restart, the client
// may reconnect for sends before it notices that the pull connection is gone.
func (l *Logs) EnsureCurrent(ctx context.Context, q *Log) error {
	addr := q.Broker.Addr()
	if conn := q.Offsets.conn.Load(); conn != 0 && conn == l.cluster.Client.Generation(addr, remoting.LinkPull) &&
		q.Offsets.sends.Load() == l.cluster.Client.Generation(addr, remoting.LinkSend) {
		return nil
	}
	q.Offsets.mu.Lock()
	defer q.Offsets.mu.Unlock()
	if q.Offsets.conn.Load() == 0 {
		if err := l.loadCheckpointLocked(ctx, q); err != nil {
			return err
		}
	}
	_, err := l.compareLocked(ctx, q)
	return err
}

// loadCheckpointLocked loads the checkpoint saved by a previous run of this node, and applies any
// truncations that other nodes have recorded since. If the checkpointed message was lost, the
// checkpoint moves to the truncation point. The caller must hold q.Offsets.mu.
func (l *Logs) loadCheckpointLocked(ctx context.Context, q *Log) error {
	bookmark, err := l.opts.LoadBookmark(q.Key)
	if err != nil {
		return err
	}
	cp := new(Checkpoint)
	if bookmark != nil {
		if err := json.Unmarshal(bookmark, cp); err != nil {
			return fmt.Errorf("decode the checkpoint of queue %s: %w", q.Name, err)
		}
		if cp.Spread {
			q.NoteOtherWriters()
		}
		if cp.Truncations != nil {
			q.Offsets.truncations.Store(&cp.Truncations)
		}
	}
	before := q.Offsets.LogicalBefore(cp.Offset)
	if err := l.readTruncationsLocked(ctx, q); err != nil {
		return err
	}
	// The checkpointed message was lost, and its broker offset now belongs to another message.
	if q.Offsets.LogicalBefore(cp.Offset) != before {
		cp = &Checkpoint{Offset: q.Offsets.Broker(before)}
	}
	q.Offsets.last.Store(cp)
	return nil
}

// checkGeneration verifies that q's offset mapping is valid for a response that was received on the
// given connection generation. Errors are retryable, and the caller must translate its offsets
// again before retrying.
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
		return ErrOffsetsChanged // The response is older than the offset mapping.
	}
	return err
}

// ErrOffsetsChanged means that the offset mapping of a queue changed while a request was in flight.
var ErrOffsetsChanged = fmt.Errorf("%w: the queue was truncated, or the connection to its broker changed, during the request",
	store.ErrUnavailable)

// compareLocked compares q with the last checkpoint, and records a truncation if the checkpointed
// message was lost. The caller must hold q.Offsets.mu.
func (l *Logs) compareLocked(ctx context.Context, q *Log) (Comparison, error) {
	cp := q.Offsets.last.Load()
	sends := l.cluster.Client.Generation(q.Broker.Addr(), remoting.LinkSend)
	c, err := l.CompareCheckpoint(ctx, q, cp)
	if err != nil {
		return c, err
	}
	switch {
	case c.Truncated >= 0:
		if err := l.truncateLocked(ctx, q, c.Truncated, q.Offsets.Logical(cp.Offset)); err != nil {
			return c, err
		}
		q.Offsets.forgetLocked(c.First)
	// The checkpointed message has expired, so it can no longer reveal a truncation.
	case cp.Offset < c.First:
		q.Offsets.last.CompareAndSwap(cp, &Checkpoint{Offset: c.First})
	}
	q.Offsets.conn.Store(c.Generation)
	q.Offsets.sends.Store(sends)
	return c, nil
}

// truncateLocked records that q was truncated at the broker offset truncatedAt. The last argument
// is the logical offset just after the lost messages. The caller must hold q.Offsets.mu.
func (l *Logs) truncateLocked(ctx context.Context, q *Log, truncatedAt, next int64) error {
	if err := l.noteTruncationLocked(ctx, q, truncatedAt, next); err != nil {
		return err
	}
	history := *q.Offsets.truncations.Load()
	// Use the offset recorded by the first node that detected the truncation.
	truncatedAt = history[len(history)-1].Broker
	at := &Checkpoint{Offset: truncatedAt}
	q.Offsets.last.Store(at)
	l.opts.Truncated(q.Queue, truncatedAt)
	// After an error, the queue's tailer sets the checkpoint later.
	if cp, err := l.CheckpointAt(ctx, q, truncatedAt); err == nil {
		q.Offsets.last.CompareAndSwap(at, &cp) // The swap fails if the tailer has already advanced.
	}
	return nil
}

// CheckpointAt returns the checkpoint at a broker offset of q.
func (l *Logs) CheckpointAt(ctx context.Context, q *Log, offset int64) (Checkpoint, error) {
	cp := Checkpoint{Offset: offset}
	if offset == 0 {
		return cp, nil
	}
	res, err := l.cluster.AwaitPull(ctx, q.Queue, l.cluster.StartPull(q.Queue, offset-1, 1))
	if err != nil {
		return cp, err
	}
	return cp, cluster.EachMessage(res.Body, func(m *message.Message) error {
		if m.QueueOffset == offset-1 {
			cp = CheckpointAfter(m)
			// Detect writers other than nodes early, before any reader continues from this
			// checkpoint.
			if _, fromNode := codec.KeyOf(m); !fromNode {
				q.NoteOtherWriters()
			}
		}
		return nil
	})
}

// Comparison is the result of comparing a queue with a checkpoint. First and End come from a single
// response, so they describe the same version of the broker's log.
type Comparison struct {
	First, End int64  // broker offsets of the first message and of the end of the queue
	Truncated  int64  // broker offset of a truncation below the checkpoint; -1 if there was none
	Generation uint64 // generation of the connection that carried the response
}

// CompareCheckpoint checks whether q was truncated below cp, and if so, where.
func (l *Logs) CompareCheckpoint(ctx context.Context, q *Log, cp *Checkpoint) (Comparison, error) {
	at := cp.Offset
	if cp.Time != 0 { // Pull the checkpointed message, if the checkpoint identifies one.
		at--
	}
	addr := q.Broker.Addr()
	res, err := l.cluster.AwaitPull(ctx, q.Queue, l.cluster.StartPull(q.Queue, at, 1))
	if err != nil {
		return Comparison{}, err
	}
	c := Comparison{First: res.MinOffset, End: res.MaxOffset, Truncated: -1, Generation: res.Generation}
	same, err := cp.isIntact(&res)
	if err != nil || same {
		return c, err
	}
	if err := l.cluster.CheckMaster(ctx, q.Queue, addr); err != nil {
		return c, err
	}
	if err := l.cluster.ConfirmEnd(ctx, q.Queue, c.End, cp.Offset); err != nil {
		return c, err
	}
	truncatedAt, err := l.findByTime(ctx, q, cp.Time, l.cluster.AwaitPull)
	c.Truncated = min(truncatedAt, cp.Offset)
	return c, err
}

// isIntact reports whether the checkpointed message is still in the queue, given the response to a
// pull of that message. A message that has expired is considered intact.
func (cp *Checkpoint) isIntact(res *remoting.PullResult) (bool, error) {
	if cp.Offset > res.MaxOffset {
		return false, nil
	}
	same := true
	err := cluster.EachMessage(res.Body, func(m *message.Message) error {
		if cp.Time != 0 && m.QueueOffset == cp.Offset-1 {
			now := CheckpointAfter(m)
			same = now.Key == cp.Key && now.Time == cp.Time
		}
		return nil
	})
	return same, err
}

// SaveCheckpoint saves how far this node has read q.
func (l *Logs) SaveCheckpoint(q *Log, cp Checkpoint) {
	if history := q.Offsets.truncations.Load(); history != nil {
		cp.Truncations = *history
	}
	cp.Spread = q.HasOtherWriters()
	value, err := json.Marshal(cp)
	if err != nil {
		l.cluster.Log.Error("failed to encode a checkpoint", "queue", q.Name.String(), "err", err)
		return
	}
	l.opts.SaveBookmark(q.Key, value)
}

// FindLog returns the Log of the queue with the given key, or a retryable error if no route lists
// the queue. For a queue that this node has not used yet, it blocks on the name servers.
func (l *Logs) FindLog(key store.Queue) (*Log, error) {
	if q := l.cluster.LookUpQueue(key); q != nil {
		return l.LogOf(q), nil
	}
	return nil, fmt.Errorf("%w: no route lists queue %x", store.ErrUnavailable, uint64(key))
}

// CheckBeyondEnd is called when a reader's logical offset is beyond the end of q. This means that
// the queue was truncated, possibly in a part that this node had not read yet, so CheckBeyondEnd
// records the truncation.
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
	if err := l.cluster.ConfirmEnd(ctx, q.Queue, c.End, q.Offsets.Broker(at)); err != nil {
		return err
	}
	return l.truncateLocked(ctx, q, c.End, at)
}

// Compare checks whether q was truncated, even if no connection has changed.
func (l *Logs) Compare(ctx context.Context, q *Log) error {
	q.Offsets.mu.Lock()
	defer q.Offsets.mu.Unlock()
	_, err := l.compareLocked(ctx, q)
	return err
}
