package changelog

import (
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// The chunks of a snapshot, joined, are a stream of items. Each has its length and a tag. A reader
// skips tags that it does not know.
const (
	itemClock byte = iota + 1 // queue.since, queue.newest
	itemPeer                  // node ID, peer, checkpoint
	itemKey                   // key, head, session or group
	itemExact                 // filter, position: a QoS 2 delivery of a group has begun
)

// SnapshotLimits pace the snapshots. A zero value stands for the default in brackets.
type SnapshotLimits struct {
	// MinRecords is how many records a queue gets at least before its size alone causes a snapshot [5,000].
	MinRecords int64
	// ChunkBytes is the size of a chunk. A node writes one per Tick, for all queues together [128 KiB].
	ChunkBytes int
}

// SetRetention tells which records of each queue the log will drop soon. A snapshot that is that old
// is replaced.
func (c *Changelog) SetRetention(due []view.Due) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.due = slices.Clone(due)
}

// beginSnapshotLocked appends a begin record if a snapshot is due and this node is to write it. reading
// and mu are held.
func (c *Changelog) beginSnapshotLocked(q int, now time.Time, e *effects) {
	qu := &c.queues[q]
	s := &qu.snapshots
	if c.leaves || now.Sub(s.progressed) < c.opts.FenceAfter && (s.attempt.offset != none || s.beginning) || !c.mayBeginSnapshotLocked(q, now) {
		return
	}
	s.progressed, s.beginning = now, true
	c.seq++
	r := record{kind: kindSnapshot, node: c.nodes[q], seq: c.seq, base: none, body: []byte{partBegin}}
	e.appends = append(e.appends, appended{q, r.append(nil)})
}

func (c *Changelog) mayBeginSnapshotLocked(q int, now time.Time) bool {
	qu, me := &c.queues[q], c.nodes[q]
	s := &qu.snapshots
	if now.Sub(qu.beats.seen) > 2*c.opts.Beat || !qu.allSupportSnapshots(me) {
		return false
	}
	if s.status == synced && !c.isSnapshotDueLocked(q) {
		return false
	}
	// An unsynced node resets the queue only if nobody has the true state.
	if s.status != synced && time.Duration(s.alone)*c.opts.Beat < c.opts.FenceAfter {
		return false
	}
	for node, a := range s.others {
		p := qu.peers[node]
		if now.Sub(a.read) > c.opts.FenceAfter || p != nil && p.fenced || a.synced != (s.status == synced) {
			continue
		}
		// The node that has read most knows most. Among equals, the queues go to different nodes.
		if salt := string(rune(q)); a.from < qu.origin || a.from == qu.origin && weigh(salt, node) > weigh(salt, me) {
			return false
		}
	}
	return true
}

// allSupportSnapshots reports whether every live node can read snapshot records.
func (qu *queue) allSupportSnapshots(me uint64) bool {
	if qu.snapshots.status == stranded {
		return true // it cannot validate heartbeats, and stops waiting if it reads one of 04ad1fd
	}
	for node, p := range qu.peers {
		if !p.fenced && p.rules < snapshotRules && (node != me || p.last != none) {
			return false
		}
	}
	return true
}

// isSnapshotDueLocked reports whether a node needs a snapshot, or the latest one is too old.
func (c *Changelog) isSnapshotDueLocked(q int) bool {
	qu := &c.queues[q]
	s := &qu.snapshots
	oldest := qu.since
	if s.latest.begin != none {
		oldest = s.latest.time
	}
	return s.requested || s.records > c.maxRecordsLocked(q) || c.due != nil && oldest < c.due[q].Before
}

// maxRecordsLocked limits the records after the latest snapshot to two fifths of its keys. A record
// costs a starting node 2.5 times as much as a key, so a start takes at most twice as long as the snapshot.
func (c *Changelog) maxRecordsLocked(q int) int64 {
	qu := &c.queues[q]
	return max(c.opts.Snapshots.MinRecords, max(qu.snapshots.latest.keys, qu.sessions)*2/5)
}

// snapshotWriter produces the records of one snapshot. It appends a record when the previous one was
// read back, which paces it and leaves the log free for other records.
type snapshotWriter struct {
	q       int
	begin   attempt
	lineage uint64

	// queue.reading guards these.
	sent     uint64 // records that were made
	last     []byte // the latest of them
	appended time.Time

	mu      sync.Mutex       // held while a record is made; a leaf
	view    *pebble.Snapshot // nil once closed
	from    []byte           // the next head; nil when all items are in pending
	pending []byte
	keys    int64
	scratch []byte
}

// startWriterLocked freezes the state after this node's begin record. reading is held.
func (c *Changelog) startWriterLocked(q int) error {
	qu := &c.queues[q]
	s := &qu.snapshots
	s.closeWriter()
	c.mu.Lock()
	closed := c.closed
	c.mu.Unlock()
	if closed || s.status != synced && time.Duration(s.alone)*c.opts.Beat < c.opts.FenceAfter {
		return nil
	}
	w := &snapshotWriter{q: q, begin: s.attempt, lineage: s.lineage, view: c.db.NewSnapshot(), from: []byte{keyHead}}
	if s.writer = w; s.status != synced {
		w.lineage = s.attempt.lineage()
	}
	w.addItem(binary.AppendVarint(binary.AppendVarint([]byte{itemClock}, qu.since), qu.newest))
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
	_ = w.view.Close() // it only reads
	w.view = nil
}

func (w *snapshotWriter) addItem(item []byte) { w.pending = view.AppendBytes(w.pending, item) }

// continueSnapshots appends the next record of one snapshot. The queues take turns.
func (c *Changelog) continueSnapshots(now time.Time) {
	done, err := c.keeper.Use()
	if err != nil {
		return
	}
	defer done()
	first := int(c.snapshotTurn.Add(1))
	for i := range c.queues {
		q := (first + i) % len(c.queues)
		record, err := c.nextSnapshotRecord(q, now)
		if err != nil {
			c.keeper.Fail(err)
		}
		if record != nil {
			(&effects{appends: []appended{{q, slices.Clone(record)}}}).run(c)
			return
		}
	}
}

// nextSnapshotRecord returns nil if there is nothing to append to q now.
func (c *Changelog) nextSnapshotRecord(q int, now time.Time) ([]byte, error) {
	qu := &c.queues[q]
	s := &qu.snapshots
	qu.reading.Lock()
	defer qu.reading.Unlock()
	w := s.writer
	switch {
	case w == nil:
		return nil, nil
	case s.attempt.offset != w.begin.offset || s.status != synced && s.alone == 0: // it ended, or a synced node is back
		s.closeWriter()
		return nil, nil
	case s.attempt.chunks < w.sent && (w.last == nil || now.Sub(w.appended) < c.opts.FenceAfter/2):
		return nil, nil
	case s.attempt.chunks < w.sent: // the log may have lost it
		w.appended = now
		return w.last, nil
	}
	c.mu.Lock()
	c.seq++
	r := record{kind: kindSnapshot, node: c.nodes[q], seq: c.seq, base: w.begin.offset, at: w.begin.time}
	c.mu.Unlock()
	number := w.sent
	w.sent, w.last = w.sent+1, nil

	qu.reading.Unlock() // CONNECTs must not wait for this
	body, err := w.nextBody(c, number)
	qu.reading.Lock()
	if body == nil {
		return nil, err
	}
	r.body = body
	w.last, w.appended = r.append(nil), now
	return w.last, nil
}

// nextBody returns the body of the record with that number, or nil if the writer was closed.
func (w *snapshotWriter) nextBody(c *Changelog, number uint64) ([]byte, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.view == nil {
		return nil, nil
	}
	size := c.opts.Snapshots.ChunkBytes
	if w.from != nil && len(w.pending) < size {
		if err := w.addKeys(c, size); err != nil {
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

// addKeys adds items until size bytes are pending or all are there.
func (w *snapshotWriter) addKeys(c *Changelog, size int) (err error) {
	sessions, err := w.view.NewIter(nil)
	if err != nil {
		return err
	}
	defer sessions.Close() //nolint:errcheck // ExportSession has returned its errors
	from := w.from
	w.from = nil
	err = kv.Range(w.view, from, []byte{keyHead + 1}, func(key, value []byte) error {
		if len(w.pending) >= size {
			w.from = slices.Clone(key)
			return kv.Stop
		}
		if name := string(key[1:]); c.queueOf(name) == w.q {
			return w.addKey(sessions, name, value)
		}
		return nil
	})
	if err != nil || w.from != nil {
		return err
	}
	// A delivery is recorded in its session's queue but belongs to the group. So every snapshot has
	// all that its writer knows, and the next report of the group removes those that are over.
	return view.EachExact(w.view, func(filter string, at store.Position) {
		w.addItem(view.AppendPositions(view.AppendString([]byte{itemExact}, filter), []store.Position{at}))
	})
}

func (w *snapshotWriter) addKey(sessions *pebble.Iterator, name string, storedHead []byte) (err error) {
	var h head
	if err := h.decode(storedHead); err != nil || !h.dropGuesses() {
		return err
	}
	b := view.AppendBytes(view.AppendString(append(w.scratch[:0], itemKey), name), h.encode(nil))
	if filter, ok := shareFilter(name); ok {
		var group []byte
		group, err = kv.Get(w.view, shareKey(uint16(w.q), filter))
		b = append(b, group...)
	} else if !h.gone {
		b, err = view.ExportSession(b, sessions, name)
	}
	w.addItem(b)
	w.scratch = b
	w.keys++
	return err
}
