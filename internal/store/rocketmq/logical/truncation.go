package logical

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/notes"
)

// A session keeps its positions when it moves to another node, so all nodes must assign the same
// position to a message. A node that detects a truncation therefore writes a note to the registry.
// The note is stored on the queue's own broker, so any node that can reach the queue can also reach
// the note. If two nodes detect the truncation at once, the first note wins.
//
// A node that has not read the note yet assigns positions from the previous epoch to new messages.
// A session that moves to another node during that short window may receive some of those messages
// again.
const truncationTag = "MQTT_SYS_BEND"

// truncationNote is the body of a registry note about a truncated queue. It lists all truncations
// that are still relevant, newest last.
type truncationNote struct {
	Queue       store.Queue  `json:"queue"`
	Name        string       `json:"name"` // human-readable name of the queue
	Truncations []truncation `json:"bends"`
}

// truncations holds the truncations that were read from the registry. The zero value is empty.
type truncations struct {
	mu     sync.Mutex
	queues map[store.Queue]knownTruncations
}

type knownTruncations struct {
	list       []truncation
	name       string
	at         int64  // when the note was last written, in Unix milliseconds
	generation uint64 // generation of the connection on which the note was first read
}

// applyNote applies a note that has the given store time, in Unix milliseconds. If a note with the
// same epoch is already known, the first note wins, and only the store time is updated.
func (b *truncations) applyNote(e *truncationNote, at int64, generation uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	known := b.queues[e.Queue]
	if epochOf(e.Truncations) > epochOf(known.list) {
		known.list, known.name, known.generation = e.Truncations, e.Name, generation
	}
	if known.list == nil {
		return
	}
	if epochOf(e.Truncations) == epochOf(known.list) {
		known.at = max(known.at, at)
	}
	if b.queues == nil {
		b.queues = map[store.Queue]knownTruncations{}
	}
	b.queues[e.Queue] = known
}

// read is the registry handler for truncation notes.
func (b *truncations) read(n notes.Note) bool {
	e := parseTruncationNote(n.Body)
	if e != nil {
		b.applyNote(e, n.StoredAt, n.Generation)
	}
	return e != nil
}

func (b *truncations) of(q store.Queue) knownTruncations {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.queues[q]
}

// lost records that the registry may have lost its notes about the selected queues.
func (b *truncations) lost(which func(store.Queue) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for q, known := range b.queues {
		if which(q) {
			known.at = 0
			b.queues[q] = known
		}
	}
}

// notesLost is called when a queue of the registry may have lost its notes.
func (l *Logs) notesLost(noteQueue *cluster.Queue) {
	l.truncations.lost(func(of store.Queue) bool {
		written := l.cluster.FindQueue(of)
		return written != nil && written.Broker == noteQueue.Broker
	})
}

// toRenew returns the notes that must be rewritten, because they were lost or because isOld reports
// them as old.
func (b *truncations) toRenew(isOld func(q store.Queue, at int64) bool) []truncationNote {
	b.mu.Lock()
	defer b.mu.Unlock()
	var all []truncationNote
	for q, known := range b.queues {
		if known.at == 0 || isOld(q, known.at) {
			all = append(all, truncationNote{q, known.name, known.list})
		}
	}
	return all
}

// parseTruncationNote parses the body of a truncation note. It returns nil if the body is
// malformed.
func parseTruncationNote(body []byte) *truncationNote {
	e := new(truncationNote)
	if err := json.Unmarshal(body, e); err != nil || epochOf(e.Truncations) == 0 {
		return nil
	}
	return e
}

// adoptLocked applies the truncations known from the registry to q's offset mapping, and reports
// whether the mapping changed. The caller must hold q.Offsets.mu.
func (l *Logs) adoptLocked(q *Log) bool {
	known := l.truncations.of(q.Key)
	if epochOf(known.list) <= q.Offsets.Epoch() {
		return false
	}
	q.Offsets.truncations.Store(&known.list)
	return true
}

// readTruncationsLocked makes sure that this node has read and applied the registry's notes about
// q. The caller must hold q.Offsets.mu.
func (l *Logs) readTruncationsLocked(ctx context.Context, q *Log) error {
	if err := l.registry.ReadNotesOnce(ctx, q.Broker); err != nil {
		return err
	}
	l.adoptLocked(q)
	return nil
}

// noteTruncationLocked records that q was truncated at the broker offset truncatedAt, unless
// another node has already recorded the truncation. The last argument is the logical offset up to
// which the lost messages had been read. After an error, the truncation has not been applied. The
// caller must hold q.Offsets.mu.
func (l *Logs) noteTruncationLocked(ctx context.Context, q *Log, truncatedAt, next int64) error {
	if err := l.shareTruncation(ctx, q, q.Offsets.withTruncation(truncatedAt)); err != nil {
		return err
	}
	// If the note could not be written to the registry, apply the truncation only on this node.
	if !l.adoptLocked(q) {
		q.Offsets.Truncate(truncatedAt)
	}
	l.stats.Truncations.Add(1)
	l.cluster.Log.Warn("a queue was truncated and messages were lost; continuing with new messages",
		"topic", q.Name.Topic, "broker", q.Name.Broker, "queue", q.Name.ID, "offset", truncatedAt,
		"lost", next-q.Offsets.LogicalBefore(truncatedAt),
		"address", q.Broker.Addr(),
		"hint", "flushDiskType=SYNC_FLUSH protects against a crash, and brokerRole=SYNC_MASTER against a change of master")
	return nil
}

// shareTruncation writes a note that q was truncated, unless the registry already has one.
func (l *Logs) shareTruncation(ctx context.Context, q *Log, list []truncation) error {
	noteQueue := l.registry.Notes.QueueOn(q.Broker)
	if noteQueue == nil {
		return nil
	}
	for written := false; ; written = true {
		if err := l.registry.ReadNotes(ctx, noteQueue); err != nil && !cluster.IsForbidden(err) {
			return l.cluster.ReadError(noteQueue, err)
		}
		if written || epochOf(l.truncations.of(q.Key).list) >= epochOf(list) {
			return nil
		}
		err := l.writeTruncation(ctx, noteQueue, &truncationNote{q.Key, q.Name.String(), list})
		if cluster.IsForbidden(err) {
			l.registry.SuspendWrites(err)
			return nil
		}
		if err != nil {
			return fmt.Errorf("%w: failed to record the truncation of queue %s: %w", store.ErrUnavailable, q.Name, err)
		}
	}
}

func (l *Logs) writeTruncation(ctx context.Context, noteQueue *cluster.Queue, e *truncationNote) error {
	body, err := json.Marshal(e)
	if err != nil {
		return err
	}
	_, err = l.registry.Notes.Write(ctx, noteQueue, truncationTag, body)
	return err
}

// RenewNotes rewrites the truncation notes that brokers are about to delete or have lost.
func (l *Logs) RenewNotes(ctx context.Context) {
	for _, e := range l.truncations.toRenew(l.registry.IsOld) {
		q := l.cluster.FindQueue(e.Queue)
		if q == nil || q.Broker.IsRetired() {
			continue // This node does not use the queue.
		}
		noteQueue := l.registry.Notes.QueueOn(q.Broker)
		if noteQueue == nil {
			continue
		}
		if err := l.writeTruncation(ctx, noteQueue, &e); err != nil {
			l.cluster.Log.Warn("failed to rewrite the record of a queue truncation; retrying later",
				"topic", l.opts.Registry.Topic(), "queue", e.Name, "err", err)
			l.registry.RenewLater()
		}
	}
}

// EnsureMapped makes sure that this node can translate a logical offset of q. The offset may come
// from a node that already knows of a newer truncation.
func (l *Logs) EnsureMapped(ctx context.Context, q *Log, at int64) error {
	if err := l.EnsureCurrent(ctx, q); err != nil {
		return err
	}
	if EpochAt(at) <= q.Offsets.Epoch() {
		return nil
	}
	if noteQueue := l.registry.Notes.QueueOn(q.Broker); noteQueue != nil {
		if err := l.registry.ReadNotes(ctx, noteQueue); err != nil {
			return l.cluster.ReadError(noteQueue, err)
		}
	}
	q.Offsets.mu.Lock()
	defer q.Offsets.mu.Unlock()
	l.adoptLocked(q)
	o := &q.Offsets
	switch epoch := EpochAt(at); {
	case epoch <= o.Epoch():
		return nil
	case epoch > o.awaited:
		o.awaited, o.awaitedSince = epoch, time.Now()
	case time.Since(o.awaitedSince) > l.opts.QueueFailover:
		return l.renumberLocked(ctx, q)
	}
	return fmt.Errorf("%w: another node has seen a truncation of queue %s that this node does not know of yet",
		store.ErrUnavailable, q.Name)
}

// renumberLocked ends the wait for a truncation note that the registry has lost and no node has
// rewritten. Nothing is known about the positions that refer to it, so all messages of q get new,
// higher ones. Sessions may then receive them twice, but miss none. The caller must hold
// q.Offsets.mu.
func (l *Logs) renumberLocked(ctx context.Context, q *Log) error {
	list := []truncation{{Logical: (q.Offsets.awaited + 1) << epochShift}}
	if err := l.shareTruncation(ctx, q, list); err != nil {
		return err
	}
	if !l.adoptLocked(q) {
		q.Offsets.truncations.Store(&list)
	}
	l.stats.Truncations.Add(1)
	l.cluster.Log.Warn("the record of a queue truncation was lost; its messages may be delivered again",
		"topic", q.Name.Topic, "broker", q.Name.Broker, "queue", q.Name.ID)
	return nil
}

// AdoptKnown updates q's offset mapping with the truncations that other nodes have recorded. It
// does nothing if their note was read on a newer connection than the one on which q was last
// verified.
func (l *Logs) AdoptKnown(q *Log) {
	known := l.truncations.of(q.Key)
	if epochOf(known.list) <= q.Offsets.Epoch() || known.generation > q.Offsets.conn.Load() {
		return
	}
	q.Offsets.mu.Lock()
	defer q.Offsets.mu.Unlock()
	l.adoptLocked(q)
}
