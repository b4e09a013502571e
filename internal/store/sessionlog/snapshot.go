package sessionlog

import (
	"encoding/binary"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// A snapshot is the state of one queue after the message at some offset. It is written to the queue
// itself as a series of snapshot records: a begin record, numbered chunks, and an end record. The
// snapshot describes the state at the offset of its begin record, which the other records name as
// their base.
//
// Only records that continue the latest begin record are accepted, and chunks only in sequence.
// Whether a snapshot is complete therefore depends on nothing before its begin record, and all
// nodes that have read that record agree. Snapshot records do not change any session.

// The first byte of a snapshot record's body identifies the part.
const (
	partBegin byte = iota + 1
	// partChunk is followed by the chunk number and a piece of the item stream (snapshot_write.go).
	partChunk
	partEnd // followed by the number of chunks, the lineage and the number of keys
)

// status describes how a node's state for a queue relates to that of the other nodes.
type status byte

const (
	// unread means that the state is empty and nothing has been read.
	unread status = iota
	// seeking means that the node is reading the end of the log to find the latest snapshot.
	seeking
	// loading means that the node is reading a snapshot and skipping all other records.
	loading
	// synced means that the node has applied every record since a snapshot, or since the start of
	// the log. Two synced nodes at the same offset have the same state.
	synced
	// stranded means that the log has no usable snapshot. The node serves no sessions and waits for
	// the next snapshot.
	stranded
	// migrating is used instead of stranded for the data of a legacy version (migration.go).
	migrating
	// superseded means that the node has read the end record of a snapshot that it must load.
	superseded
)

func (s status) awaitsSnapshot() bool { return s == stranded || s == migrating }

// snapshots holds a node's information about the snapshots of a queue. queue.readMu guards it.
type snapshots struct {
	status status
	first  int64 // first offset of the log when the state was last cleared

	// lineage identifies the reset that the state descends from, or is 0 if the state descends from
	// the start of the log. A reset is a snapshot that an unsynced node writes because no synced
	// node is left. A node loads every complete snapshot whose lineage differs from its own.
	lineage uint64
	attempt attempt          // the snapshot in progress
	latest  completeSnapshot // the latest complete snapshot
	records int64            // records applied since the begin record of the latest snapshot
	updates int64            // how many of these records are session updates

	phase  phase
	served bool // this node has served clients from the current state

	// The remaining fields are not persisted.
	limit  int64 // while seeking or loading, the offset at which to stop
	window int64 // while seeking, the number of offsets being searched, which end at limit
	// found is the offset of the begin record that the search has found, or that is being loaded.
	found int64
	// conclusive is used while seeking. It is true if the window contains a heartbeat that would
	// name a snapshot if one existed.
	conclusive bool
	prevStatus status // while superseded, the previous status
	beginning  bool   // this node's begin record is in flight
	partial    []byte // while loading, the start of an item that continues in the next chunk
	// progressed is when a record of the current attempt was last read, or when this node last
	// appended a begin record.
	progressed time.Time
	// an unsynced node has read past the latest snapshot, so it needs a new one
	requested bool
	others    map[uint64]announcement
	// number of this node's heartbeats read since the last one from another synced node
	heartbeatsAlone int
	writer          *snapshotWriter

	// skipAttempts is how many more times this node may look ahead for a newer snapshot. It is 0
	// unless the state is from an earlier run.
	skipAttempts int
	skip         *skip // the current attempt, or nil
}

// attempt describes a snapshot that has begun but not ended.
type attempt struct {
	// offset and store time of the begin record; offset is none if there is no attempt
	offset, time int64
	chunks       uint64
	records      int64 // snapshots.records at the begin record
	updates      int64 // snapshots.updates at the begin record
}

// completeSnapshot describes a snapshot whose end record has been read.
type completeSnapshot struct {
	begin, end int64 // offsets of the begin and end records, or none if there is no snapshot
	time       int64 // store time of the begin record
	keys       int64
	reset      bool // the snapshot started a new lineage
}

func newSnapshots(first int64, phase phase) snapshots {
	return snapshots{
		first: first, phase: phase, attempt: attempt{offset: none}, latest: completeSnapshot{begin: none, end: none},
		others: map[uint64]announcement{},
	}
}

// lineage returns the lineage that the attempt starts if it is a reset.
func (a *attempt) lineage() uint64 { return uint64(a.time)<<22 ^ uint64(a.offset) }

// countRecord counts a record that is not part of a snapshot. The records of nodes and groups are
// not session updates, because even a calm cluster writes them every second.
func (s *snapshots) countRecord(r *record) {
	s.records++
	if _, isGroup := shareFilter(r.key); !isGroup && !r.isAboutNode() {
		s.updates++
	}
}

// snapshotPart is a decoded snapshot record that continues the current attempt.
type snapshotPart struct {
	kind    byte
	items   []byte // set for a chunk
	lineage uint64 // set for an end record
}

// advance applies a snapshot record to the current attempt, and reports whether the record is
// valid.
func (s *snapshots) advance(r *record, at *view.Record, now time.Time) (p snapshotPart, valid bool) {
	if len(r.body) == 0 {
		return p, false
	}
	a, d := &s.attempt, newDecoder(r.body[1:])
	p.kind = r.body[0]
	if p.kind != partBegin && (a.offset == none || r.base != a.offset || r.baseTime != a.time || d.Uint() != a.chunks || d.Err != nil) {
		return p, false
	}
	switch p.kind {
	case partBegin:
		*a = attempt{offset: at.Offset, time: at.Time, records: s.records, updates: s.updates}
	case partChunk:
		a.chunks++
		p.items = d.B
	case partEnd:
		p.lineage = d.uint64()
		keys := d.Int()
		if d.Err != nil {
			return p, false
		}
		s.latest = completeSnapshot{begin: a.offset, end: at.Offset, time: a.time, keys: keys, reset: p.lineage == a.lineage()}
		s.records, s.updates, s.requested = s.records-a.records, s.updates-a.updates, false
		*a = attempt{offset: none}
	default:
		return p, false
	}
	s.progressed = now
	return p, true
}

// announcement is the snapshot information in a heartbeat. Legacy versions do not write it.
type announcement struct {
	supported bool
	synced    bool
	phase     phase
	latest    int64 // offset of the latest snapshot's begin record, or none

	origin int64     // see peer.origin
	readAt time.Time // when this node read the heartbeat
}

func (a *announcement) append(b []byte) []byte {
	return binary.AppendVarint(append(b, boolByte(a.synced), byte(a.phase)), a.latest)
}

// noteHeartbeat records and returns a heartbeat's announcement. It also uses rejected heartbeats,
// because an unsynced node cannot validate them. status is from Options.Status, and aliases r.
func (s *snapshots) noteHeartbeat(r *record, mine bool, now time.Time) (a announcement, status []byte) {
	d := newDecoder(r.body)
	d.Positions()
	version, isSynced, theirPhase, latest := d.Int(), d.Uint() == 1, phase(min(d.Uint(), uint64(finalized))), d.Int()
	hasSnapshots := store.Version(version).Supports(store.FeatureSnapshots)
	a = announcement{supported: hasSnapshots && d.Err == nil, latest: none, origin: r.baseTime, readAt: now}
	if a.supported {
		a.synced, a.phase, a.latest = isSynced, theirPhase, latest
	}
	s.phase, status = s.phase.after(&a), d.Bytes()
	switch {
	case mine:
		s.heartbeatsAlone++
		return a, status
	case a.synced:
		s.heartbeatsAlone = 0
	// the writer had read its previous heartbeat back, so it has read past the latest snapshot
	case a.supported && r.base >= s.latest.end:
		s.requested = true
	}
	if _, known := s.others[r.node]; !known && len(s.others) >= maxAnnouncements {
		clear(s.others) // live nodes are added again within one heartbeat interval
	}
	s.others[r.node] = a
	return a, status
}

const maxAnnouncements = 1024

// encode returns the persisted form of s. It includes the next offset to read, so that
// decodeSnapshots can detect that a legacy version has advanced the view after a rollback.
func (s *snapshots) encode(next int64) []byte {
	b := []byte{byte(s.status), byte(s.phase), boolByte(s.latest.reset), boolByte(s.served)}
	b = binary.BigEndian.AppendUint64(b, s.lineage)
	for _, v := range [...]int64{
		next, s.first, s.records, s.attempt.offset, s.attempt.time, int64(s.attempt.chunks), s.attempt.records,
		s.latest.begin, s.latest.end, s.latest.time, s.latest.keys, s.updates, s.attempt.updates,
	} {
		b = binary.AppendVarint(b, v)
	}
	return b
}

// decodeSnapshots is the inverse of snapshots.encode. It returns false unless the encoded offset
// equals the view's next offset to read.
func decodeSnapshots(b []byte, next int64) (s snapshots, ok bool) {
	if len(b) < 4 || status(b[0]) > superseded {
		return s, false
	}
	s = newSnapshots(0, phase(b[1]))
	s.status, s.served = status(b[0]), b[3] != 0
	d := newDecoder(b[4:])
	s.lineage = d.uint64()
	ok = d.Int() == next
	s.first, s.records = d.Int(), d.Int()
	s.attempt = attempt{offset: d.Int(), time: d.Int(), chunks: uint64(d.Int()), records: d.Int()}
	s.latest = completeSnapshot{begin: d.Int(), end: d.Int(), time: d.Int(), keys: d.Int(), reset: b[2] != 0}
	if len(d.B) > 0 { // version 0.5 omits these fields
		s.updates, s.attempt.updates = d.Int(), d.Int()
	}
	return s, ok && d.Err == nil
}

func boolByte(b bool) byte {
	if b {
		return 1
	}
	return 0
}
