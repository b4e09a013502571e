package sessionlog

import (
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog/migrate"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// The concatenated chunks of a snapshot form a stream of items. Each item starts with its length
// and one of these tags. Readers skip items with unknown tags.
const (
	itemClock byte = iota + 1 // queue.firstTime, queue.clock
	itemPeer                  // node ID, peer, checkpoint
	itemKey                   // key, head, session or group
	itemExact                 // filter and position of a group's QoS 2 delivery that has started
)

// SnapshotLimits control the frequency and rate of snapshots. A zero value selects the default
// shown in brackets.
type SnapshotLimits struct {
	// MinRecords is the minimum number of records that a queue must receive before the record count
	// triggers a snapshot [5,000].
	MinRecords int64
	// ChunkBytes is the size of a chunk. A node writes at most one chunk per Tick, across all
	// queues [128 KiB].
	ChunkBytes int
}

// SnapshotLimits.MinRecords keeps a small queue from writing snapshots all the time, but can be
// many times its state. A lower minimum therefore applies once the latest snapshot has aged.
const (
	agedSnapshot   = 3 * 60 * 1000 // in milliseconds of log time
	minAgedUpdates = 100
)

// beginSnapshotLocked appends a begin record if a snapshot is due and this node should write it.
// readMu must be held.
func (qu *queue) beginSnapshotLocked(now time.Time, e *effects) {
	s := &qu.snapshots
	hasBegun := s.attempt.offset != none || s.beginning
	isBeingWritten := hasBegun && now.Sub(s.progressed) < qu.opts.FenceAfter
	// A node that is leaving would not finish, and the others would wait for it before they begin.
	if qu.writer.isLeaving() || isBeingWritten || !qu.mayBeginSnapshotLocked(now) {
		return
	}

	qu.admission.refusal = qu.checkMigrationLocked(now)
	if qu.admission.refusal != nil {
		return
	}

	s.progressed, s.beginning = now, true
	r := qu.writer.newRecord(qu.number, kindSnapshot, none)
	r.body = []byte{partBegin}
	e.appends = append(e.appends, pendingAppend{qu.number, r.append(nil)})
}

func (qu *queue) mayBeginSnapshotLocked(now time.Time) bool {
	me := qu.writer.nodeID(qu.number)
	s := &qu.snapshots
	if now.Sub(qu.heartbeats.lastReadAt) > 2*qu.opts.HeartbeatInterval || !qu.admission.granted || qu.admission.refusal != nil {
		return false
	}
	if qu.isReleasingLocked() || (s.status == synced && !qu.isSnapshotDueLocked()) {
		return false
	}
	if qu.awaitsSyncedNodeLocked() {
		return false
	}
	for node, a := range s.others {
		p := qu.peers[node]
		if now.Sub(a.readAt) > qu.opts.FenceAfter || (p != nil && p.fenced) || a.synced != (s.status == synced) {
			continue
		}
		// Prefer the node that has read the most. Break ties with a rendezvous hash, which spreads
		// the queues over the nodes.
		salt := string(rune(qu.number))
		if a.origin < qu.origin || (a.origin == qu.origin && rendezvousWeight(salt, node) > rendezvousWeight(salt, me)) {
			return false
		}
	}
	return true
}

// awaitsSyncedNodeLocked reports whether this node is unsynced and may not reset the queue yet. It
// may do so only after no synced node has sent a heartbeat for the whole timeout.
func (qu *queue) awaitsSyncedNodeLocked() bool {
	s := &qu.snapshots
	return s.status != synced && time.Duration(s.heartbeatsAlone)*qu.opts.HeartbeatInterval < qu.opts.FenceAfter
}

// isSnapshotDueLocked reports whether a new snapshot is due. It is due if some node needs one, if
// too many records follow the latest snapshot, or if the latest snapshot will be trimmed soon.
func (qu *queue) isSnapshotDueLocked() bool {
	s := &qu.snapshots
	if max(s.latest.begin, 0) < qu.requiredSnapshot {
		return true
	}
	oldest := qu.firstTime
	if s.latest.begin != none {
		oldest = s.latest.time
	} else if s.phase == upgrading {
		return true // see announcedPhaseLocked
	}
	if qu.clock-oldest > agedSnapshot && s.updates > max(minAgedUpdates, qu.loadCostLocked()) {
		return true
	}
	return s.requested || s.records > qu.maxRecordsLocked() || qu.writer.isTrimmedSoon(qu.number, oldest)
}

// maxRecordsLocked returns how many records may follow the latest snapshot. With this limit, a
// startup takes about twice as long as loading the snapshot.
func (qu *queue) maxRecordsLocked() int64 {
	return max(qu.opts.Snapshots.MinRecords, qu.loadCostLocked())
}

// loadCostLocked returns the number of records that take as long to replay as a snapshot of the
// state takes to load. Replaying a record costs 2.5 times as much as loading a key. It costs more
// once the view exceeds its cache, but more frequent snapshots would cost RocketMQ's disk instead.
func (qu *queue) loadCostLocked() int64 {
	return max(qu.snapshots.latest.keys, qu.sessions) * 2 / 5
}

// snapshotWriter produces the records of one snapshot. Each record is appended only after the
// previous one has been read back, which limits the rate and leaves room in the log for other
// records.
type snapshotWriter struct {
	q, queues  int
	begin      attempt
	lineage    uint64
	chunkBytes int

	// queue.readMu guards these fields.
	sent       uint64 // number of records produced
	last       []byte // the latest record produced
	appendedAt time.Time

	// mu is held while a record is produced. No other lock is acquired while it is held.
	mu   sync.Mutex
	view *pebble.Snapshot // nil once closed
	// Pebble key of the next head, or nil once all items have been added to the pending buffer
	from    []byte
	pending []byte
	keys    int64
	scratch []byte
}

// startWriterLocked captures the state at this node's begin record and creates the writer for it.
// readMu must be held.
func (qu *queue) startWriterLocked() error {
	s := &qu.snapshots
	s.closeWriter()
	chunkBytes := min(qu.opts.Snapshots.ChunkBytes, qu.writer.maxBatchBytes(qu.number))
	// A fence often shares a message with the begin record, because this node takes over the dead
	// node's snapshots at the same moment. The attempt then times out, and is repeated.
	if qu.writer.isClosed() || qu.awaitsSyncedNodeLocked() || qu.isReleasingLocked() {
		return nil
	}
	w := &snapshotWriter{
		q: qu.number, queues: qu.opts.Queues, begin: s.attempt, lineage: s.lineage, chunkBytes: chunkBytes,
		view: qu.view.db.NewSnapshot(), from: []byte{keyHead},
	}
	s.writer = w
	if s.status != synced {
		w.lineage = s.attempt.lineage()
	}
	w.addItem(binary.AppendVarint(binary.AppendVarint([]byte{itemClock}, qu.firstTime), qu.clock))
	for _, node := range slices.Sorted(maps.Keys(qu.peers)) {
		checkpoint, err := view.ExportCheckpoint(w.view, int64(node))
		if err != nil {
			return err
		}
		b := binary.BigEndian.AppendUint64([]byte{itemPeer}, node)
		w.addItem(view.AppendBytes(view.AppendBytes(b, qu.peers[node].encode(nil)), checkpoint))
	}
	return nil
}

func (s *snapshots) closeWriter() {
	w := s.writer
	if w == nil {
		return
	}
	s.writer = nil
	w.mu.Lock()
	defer w.mu.Unlock()
	_ = w.view.Close() // the snapshot is read-only
	w.view = nil
}

func (w *snapshotWriter) addItem(item []byte) { w.pending = view.AppendBytes(w.pending, item) }

// continueSnapshots appends the next record of one snapshot. The queues take turns.
func (c *Core) continueSnapshots(now time.Time) {
	done, err := c.keeper.Use()
	if err != nil {
		return
	}
	defer done()
	first := int(c.snapshotTurn.Add(1) % uint32(len(c.queues)))
	for i := range c.queues {
		q := (first + i) % len(c.queues)
		record, err := c.queues[q].nextSnapshotRecord(now)
		if err != nil {
			c.keeper.Fail(err)
		}
		if record != nil {
			(&effects{appends: []pendingAppend{{q, slices.Clone(record)}}}).run(c.env)
			return
		}
	}
}

// nextSnapshotRecord returns the next snapshot record to append to the queue, or nil if there is
// none at the moment.
func (qu *queue) nextSnapshotRecord(now time.Time) ([]byte, error) {
	s := &qu.snapshots
	qu.readMu.Lock()
	defer qu.readMu.Unlock()
	w := s.writer
	switch {
	case w == nil:
		return nil, nil
	// the attempt is over, or a synced node has returned
	case s.attempt.offset != w.begin.offset || (s.status != synced && s.heartbeatsAlone == 0):
		s.closeWriter()
		return nil, nil
	// The last record has not been read back. w.last is nil while a concurrent Tick builds it.
	case s.attempt.chunks < w.sent && (w.last == nil || now.Sub(w.appendedAt) < qu.opts.FenceAfter/2):
		return nil, nil
	case s.attempt.chunks < w.sent: // the log may have lost the last record
		w.appendedAt = now
		return w.last, nil
	}

	r := qu.writer.newRecord(qu.number, kindSnapshot, w.begin.offset)
	r.baseTime = w.begin.time
	number := w.sent
	w.sent, w.last = w.sent+1, nil

	qu.readMu.Unlock() // CONNECTs must not wait while the chunk is built
	body, err := w.nextBody(number)
	qu.readMu.Lock()
	if body == nil {
		return nil, err
	}
	r.body = body
	w.last, w.appendedAt = r.append(nil), now
	return w.last, nil
}

// nextBody returns the body of the record with the given number, or nil if the writer has been
// closed.
func (w *snapshotWriter) nextBody(number uint64) ([]byte, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.view == nil {
		return nil, nil
	}
	size := w.chunkBytes
	if w.from != nil && len(w.pending) < size {
		if err := w.addKeys(size); err != nil {
			return nil, err
		}
	}
	if w.from == nil && len(w.pending) == 0 {
		b := binary.BigEndian.AppendUint64(binary.AppendUvarint([]byte{partEnd}, number), w.lineage)
		return binary.AppendVarint(b, w.keys), nil
	}
	n := min(size, len(w.pending))
	b := append(binary.AppendUvarint([]byte{partChunk}, number), w.pending[:n]...)
	w.pending = append(w.pending[:0], w.pending[n:]...)
	return b, nil
}

// addKeys adds items until at least size bytes are pending or no items remain.
func (w *snapshotWriter) addKeys(size int) (err error) {
	sessions, err := w.view.NewIter(nil)
	if err != nil {
		return err
	}
	defer sessions.Close() //nolint:errcheck // ExportSession has returned its errors
	from := w.from
	w.from = nil
	err = kv.Range(w.view, from, []byte{keyHead + 1}, func(dbKey, value []byte) error {
		if len(w.pending) >= size {
			w.from = slices.Clone(dbKey)
			return kv.Stop
		}
		if key := string(dbKey[1:]); QueueOf(key, w.queues) == w.q {
			return w.addKey(sessions, key, value)
		}
		return nil
	})
	if err != nil || w.from != nil {
		return err
	}
	// A QoS 2 delivery is recorded in its session's queue but belongs to the group. Every snapshot
	// therefore includes all the deliveries that its writer knows of, and the group's next report
	// removes the finished ones.
	return view.EachQoS2Started(w.view, func(filter string, at store.Position) {
		w.addItem(view.AppendPositions(view.AppendString([]byte{itemExact}, filter), []store.Position{at}))
	})
}

func (w *snapshotWriter) addKey(sessions *pebble.Iterator, key string, storedHead []byte) (err error) {
	var h head
	if err := h.decode(storedHead); err != nil || h.last == none {
		return err
	}
	h.guess = migrate.Certain()
	b := view.AppendBytes(view.AppendString(append(w.scratch[:0], itemKey), key), h.encode(nil))
	if filter, ok := shareFilter(key); ok {
		var group []byte
		group, err = kv.Get(w.view, shareKey(uint16(w.q), filter))
		b = append(b, group...)
	} else if !h.tombstone {
		b, err = view.ExportSession(b, sessions, key)
	}
	w.addItem(b)
	w.scratch = b
	w.keys++
	return err
}
