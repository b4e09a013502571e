package queuelog

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
)

// A session takes its positions along to other nodes, so all nodes must give a message the same position. Therefore a
// node that finds a truncation leaves a note in the registry, on the broker of the queue: who reaches one reaches the
// other. If two nodes find it at once, the first note counts. A node that has not read the note yet gives new messages
// positions of the former epoch. Only a session that moves to another node within that moment may get some of these
// messages again.
const truncationTag = "MQTT_SYS_BEND"

// truncationNote is the body of a note about a queue. It has all truncations that count, the newest one last.
type truncationNote struct {
	Queue store.Queue  `json:"queue"`
	Name  string       `json:"name"` // of the queue, for people
	Bends []truncation `json:"bends"`
}

// truncations has what the notes say. The zero value is empty.
type truncations struct {
	mu     sync.Mutex
	queues map[store.Queue]knownTruncations
}

type knownTruncations struct {
	list       []truncation
	name       string
	at         int64  // when the note was written last, Unix milliseconds
	generation uint64 // of the connection over which it was first read
}

// applyNote takes a note that was stored at at, Unix milliseconds. A note of the same epoch as the known one came second.
func (b *truncations) applyNote(e *truncationNote, at int64, generation uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	known := b.queues[e.Queue]
	if epochOf(e.Bends) > epochOf(known.list) {
		known.list, known.name, known.generation = e.Bends, e.Name, generation
	}
	if known.list == nil {
		return
	}
	if epochOf(e.Bends) == epochOf(known.list) {
		known.at = max(known.at, at)
	}
	if b.queues == nil {
		b.queues = map[store.Queue]knownTruncations{}
	}
	b.queues[e.Queue] = known
}

// read reads a note.
func (b *truncations) read(n registry.Note) bool {
	e := parseBend(n.Body)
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

// lost notes that the registry may have lost its notes about these queues.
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

// NotesLost is called when a queue of the registry may have lost its notes.
func (l *Logs) NotesLost(notes *cluster.Queue) {
	l.bends.lost(func(of store.Queue) bool {
		written := l.cluster.FindQueue(of)
		return written != nil && written.Broker == notes.Broker
	})
}

// due returns the notes that isOld says are to be written again.
func (b *truncations) due(isOld func(q store.Queue, at int64) bool) []truncationNote {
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

// parseBend parses the body of a note with truncationTag; nil: it is none.
func parseBend(body []byte) *truncationNote {
	e := new(truncationNote)
	if err := json.Unmarshal(body, e); err != nil || epochOf(e.Bends) == 0 {
		return nil
	}
	return e
}

// adoptLocked applies what the notes say to the offsets of q, and reports whether that was news. The caller holds
// q.Offsets.mu.
func (l *Logs) adoptLocked(q *Log) bool {
	known := l.bends.of(q.Key)
	if epochOf(known.list) <= q.Offsets.Epoch() {
		return false
	}
	q.Offsets.bends.Store(&known.list)
	return true
}

// readTruncationsLocked makes sure that this node has read what notes say of q. The caller holds q.Offsets.mu.
func (l *Logs) readTruncationsLocked(ctx context.Context, q *Log) error {
	if err := l.registry.ReadNotesOnce(ctx, q.Broker); err != nil {
		return err
	}
	l.adoptLocked(q)
	return nil
}

// noteTruncationLocked notes that the messages of q from RocketMQ's offset back on are new ones, unless another node
// has done so. Old messages were read up to the logical offset next. After an error no node knows yet. The caller holds
// q.Offsets.mu.
func (l *Logs) noteTruncationLocked(ctx context.Context, q *Log, back, next int64) error {
	if err := l.shareTruncation(ctx, q, q.Offsets.withTruncation(back)); err != nil {
		return err
	}
	if !l.adoptLocked(q) { // the registry cannot be written
		q.Offsets.Truncate(back)
	}
	l.stats.WentBack.Add(1)
	l.cluster.Log.Warn("a queue went back: RocketMQ has lost messages, delivery goes on with new ones",
		"topic", q.Name.Topic, "broker", q.Name.Broker, "queue", q.Name.ID, "offset", back, "lost", next-q.Offsets.LogicalBefore(back),
		"address", q.Broker.Addr(), "hint", "flushDiskType=SYNC_FLUSH survives a crash, brokerRole=SYNC_MASTER a change of the master")
	return nil
}

// shareTruncation leaves a note that q was truncated, unless there is one.
func (l *Logs) shareTruncation(ctx context.Context, q *Log, list []truncation) error {
	notes := l.registry.QueueOn(q.Broker)
	if notes == nil {
		return nil
	}
	for written := false; ; written = true {
		if err := l.registry.ReadNotes(ctx, notes); err != nil && !cluster.IsForbidden(err) {
			return l.cluster.ReadError(notes, err)
		}
		if written || epochOf(l.bends.of(q.Key).list) >= epochOf(list) {
			return nil
		}
		err := l.writeTruncation(ctx, notes, &truncationNote{q.Key, q.Name.String(), list})
		if cluster.IsForbidden(err) {
			l.registry.StopWriting(err)
			return nil
		}
		if err != nil {
			return fmt.Errorf("%w: that queue %s went back cannot be written down: %w", store.ErrAway, q.Name, err)
		}
	}
}

func (l *Logs) writeTruncation(ctx context.Context, notes *cluster.Queue, e *truncationNote) error {
	body, err := json.Marshal(e)
	if err != nil {
		return err
	}
	return l.registry.WriteNote(ctx, notes, truncationTag, body)
}

// RenewNotes writes notes again that brokers are about to drop, or have lost.
func (l *Logs) RenewNotes(ctx context.Context) {
	for _, e := range l.bends.due(l.registry.IsOld) {
		q := l.cluster.FindQueue(e.Queue)
		if q == nil {
			continue // this node does not use the queue
		}
		notes := l.registry.QueueOn(q.Broker)
		if notes == nil {
			continue
		}
		if err := l.writeTruncation(ctx, notes, &e); err != nil {
			l.cluster.Log.Warn("that a queue went back cannot be written down again; it is tried again later", "topic", l.opts.Registry.Topic(), "queue", e.Name, "err", err)
			l.registry.RenewLater()
		}
	}
}

// EnsureMapped makes sure that this node knows what the logical offset at of q means. It may come from a node that
// knows of a later truncation.
func (l *Logs) EnsureMapped(ctx context.Context, q *Log, at int64) error {
	if err := l.EnsureCurrent(ctx, q); err != nil {
		return err
	}
	if at>>epochShift <= q.Offsets.Epoch() {
		return nil
	}
	if notes := l.registry.QueueOn(q.Broker); notes != nil {
		if err := l.registry.ReadNotes(ctx, notes); err != nil {
			return l.cluster.ReadError(notes, err)
		}
	}
	q.Offsets.mu.Lock()
	defer q.Offsets.mu.Unlock()
	l.adoptLocked(q)
	if at>>epochShift > q.Offsets.Epoch() {
		return fmt.Errorf("%w: another node has read queue %s after it went back, and this one does not know yet", store.ErrAway, q.Name)
	}
	return nil
}

// AdoptKnown applies what other nodes have noted to the offsets of q, if that is about the log that was last compared.
func (l *Logs) AdoptKnown(q *Log) {
	known := l.bends.of(q.Key)
	if epochOf(known.list) <= q.Offsets.Epoch() || known.generation > q.Offsets.conn.Load() {
		return
	}
	q.Offsets.mu.Lock()
	defer q.Offsets.mu.Unlock()
	l.adoptLocked(q)
}
