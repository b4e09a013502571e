package changelog

import (
	"encoding/binary"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// A snapshot is the state of one queue after the message at some offset, written to the queue itself
// as records of kindSnapshot: a begin record, numbered chunks, and an end record. The begin record's own
// offset is the point that the snapshot describes, and the other records name it as their base.
//
// Only the latest begin record counts, and only the next chunk in sequence. Whether a snapshot is
// complete therefore depends on nothing before its begin record, and every node that has read that
// record agrees. Snapshot records change no session.

// The first byte of a snapshot record's body.
const (
	partBegin byte = iota + 1
	partChunk      // number, bytes of the item stream (snapshot_write.go)
	partEnd        // number of chunks, lineage, number of keys
)

// status says how a node's state of a queue relates to that of the others.
type status byte

const (
	// unread: the state is empty, and nothing has been read.
	unread status = iota
	// seeking: the node reads the end of the log to find the latest snapshot.
	seeking
	// loading: it reads a snapshot, and skips the other records.
	loading
	// synced: it has applied every record since a snapshot, or since the start of the log. Two synced
	// nodes at the same offset have the same state.
	synced
	// stranded: the log has no usable snapshot. The node serves nobody and waits for the next one.
	stranded
	// guessing: like stranded, but during an upgrade from 04ad1fd, and the node serves. See legacy.go.
	guessing
	// superseded: it has read the end of a snapshot that it has to load.
	superseded
)

// snapshots is what a node knows about the snapshots of a queue. queue.reading guards it.
type snapshots struct {
	status status
	first  int64 // offset at which the log began when the state was last cleared

	// lineage names the reset that the state descends from, or is 0 for the start of the log. A node
	// loads every complete snapshot of another lineage.
	lineage uint64
	attempt attempt  // the latest begin record
	latest  complete // the latest complete snapshot
	records int64    // applied since latest began

	phase  phase
	served bool // this node has served clients from the state

	// The rest is not stored.
	limit      int64     // when seeking or loading: where the log ended
	window     int64     // when seeking: how many offsets before limit are being read
	found      int64     // the begin record that the window names, or that is being loaded
	answered   bool      // when seeking: the window has a heartbeat that would name a snapshot if there were one
	before     status    // when superseded: the status until then
	beginning  bool      // this node's begin record is in flight
	partial    []byte    // when loading: the start of an item that continues in the next chunk
	progressed time.Time // when a record of attempt was last read, or this node appended a begin record
	requested  bool      // a node has read past latest and is not synced
	others     map[uint64]announcement
	alone      int // heartbeats of this node that were read since one of a synced node
	writer     *snapshotWriter
}

// attempt is a snapshot that has begun.
type attempt struct {
	offset, time int64 // of the begin record; offset is none if there is no attempt
	chunks       uint64
	records      int64 // snapshots.records at the begin record
}

// complete describes a complete snapshot.
type complete struct {
	begin, end int64 // offsets; none if there is no snapshot
	time       int64 // of the begin record
	keys       int64
	reset      bool // it began its lineage
}

func newSnapshots(first int64, phase phase) snapshots {
	return snapshots{
		first: first, phase: phase, attempt: attempt{offset: none}, latest: complete{begin: none, end: none},
		others: map[uint64]announcement{},
	}
}

// lineage returns the lineage that a reset which began with a has.
func (a *attempt) lineage() uint64 { return uint64(a.time)<<22 ^ uint64(a.offset) }

// snapshotPart is a decoded snapshot record that continues the current attempt.
type snapshotPart struct {
	kind    byte
	items   []byte // of a chunk
	lineage uint64 // of an end record
}

// follow advances the attempt by a snapshot record. It reports whether the record is valid.
func (s *snapshots) follow(r *record, at *view.Record, now time.Time) (p snapshotPart, valid bool) {
	if len(r.body) == 0 {
		return p, false
	}
	a, d := &s.attempt, newDecoder(r.body[1:])
	p.kind = r.body[0]
	if p.kind != partBegin && (a.offset == none || r.base != a.offset || r.at != a.time || d.Uint() != a.chunks || d.Err != nil) {
		return p, false
	}
	switch p.kind {
	case partBegin:
		*a = attempt{offset: at.Offset, time: at.Time, records: s.records}
	case partChunk:
		a.chunks++
		p.items = d.B
	case partEnd:
		p.lineage = d.uint64()
		keys := d.Int()
		if d.Err != nil {
			return p, false
		}
		s.latest = complete{begin: a.offset, end: at.Offset, time: a.time, keys: keys, reset: p.lineage == a.lineage()}
		s.records, s.requested = s.records-a.records, false
		*a = attempt{offset: none}
	default:
		return p, false
	}
	s.progressed = now
	return p, true
}

// announcement is what a heartbeat says about snapshots. A heartbeat of 04ad1fd has none of it.
type announcement struct {
	supported bool
	synced    bool
	phase     phase
	latest    int64 // begin record of the latest snapshot, or none

	from int64     // see peer.from
	read time.Time // when this node read the heartbeat
}

func (a *announcement) append(b []byte) []byte {
	return binary.AppendVarint(append(b, boolByte(a.synced), byte(a.phase)), a.latest)
}

// hear takes note of a heartbeat, valid or not: a node that is not synced cannot tell.
func (s *snapshots) hear(r *record, mine bool, now time.Time) announcement {
	d := newDecoder(r.body)
	d.Positions()
	version, isSynced, theirPhase, latest := d.Int(), d.Uint() == 1, phase(min(d.Uint(), uint64(finalized))), d.Int()
	a := announcement{supported: version >= snapshotRules && d.Err == nil, latest: none, from: r.at, read: now}
	if a.supported {
		a.synced, a.phase, a.latest = isSynced, theirPhase, latest
	}
	s.phase = s.phase.after(&a)
	switch {
	case mine:
		s.alone++
		return a
	case a.synced:
		s.alone = 0
	case a.supported && r.base >= s.latest.end: // its writer had read its previous heartbeat
		s.requested = true
	}
	if _, known := s.others[r.node]; !known && len(s.others) >= maxAnnouncements {
		clear(s.others) // the ones that matter come again within a heartbeat interval
	}
	s.others[r.node] = a
	return a
}

const maxAnnouncements = 1024

// encode returns the stored form of s. next ties it to the rest of the view, which 04ad1fd may have
// advanced after a rollback.
func (s *snapshots) encode(next int64) []byte {
	b := []byte{byte(s.status), byte(s.phase), boolByte(s.latest.reset), boolByte(s.served)}
	b = binary.BigEndian.AppendUint64(b, s.lineage)
	for _, v := range [...]int64{
		next, s.first, s.records, s.attempt.offset, s.attempt.time, int64(s.attempt.chunks), s.attempt.records,
		s.latest.begin, s.latest.end, s.latest.time, s.latest.keys,
	} {
		b = binary.AppendVarint(b, v)
	}
	return b
}

// decodeSnapshots reports false unless b was stored with the view at next.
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
	s.latest = complete{begin: d.Int(), end: d.Int(), time: d.Int(), keys: d.Int(), reset: b[2] != 0}
	return s, ok && d.Err == nil
}

func boolByte(b bool) byte {
	if b {
		return 1
	}
	return 0
}
