package sessionlog

import (
	"encoding/binary"
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// kind is the type of a record.
type kind byte

const (
	kindHeartbeat kind = iota + 1 // shows that a node is alive, and carries its checkpoint
	kindFence                     // declares a node dead; none of its later records are accepted
	kindConnect                   // requests ownership of a client ID
	// kindTake forces a takeover when the previous owner has not handed off the session.
	kindTake
	// kindFinal hands off the session's position from the previous owner to the new one.
	kindFinal
	// kindChanges changes a session. It is written by the owner, or by any node if the session has
	// no owner.
	kindChanges
	kindLeft // releases a client ID for which the owner has no connection
	// kindState rewrites a key's full state, because its records were lost.
	kindState
	// kindWill claims or releases pending wills, or marks them as sent (wills.go).
	kindWill
	kindSnapshot // carries part of a snapshot (snapshot.go)
	lastKind     = kindSnapshot
)

// record is one entry of the session log. The meaning of base, baseTime, key and body depends on
// its kind.
type record struct {
	kind kind
	node uint64 // ID of the node that wrote the record
	seq  uint64 // the writer's sequence number, which is the same in duplicates of the record

	// base is the offset of the record that this one builds on:
	//
	//   - heartbeat: the writer's previous accepted heartbeat, or none for its first.
	//   - fence: the fenced node's last heartbeat, or none if the writer has read no heartbeat from
	//     it or is fencing itself.
	//   - snapshot: the snapshot's begin record, or none in the begin record itself.
	//   - other kinds: the last accepted record of the key that the writer had read, or none if it
	//     knew of none. A will record without a base is a state request.
	base int64

	// baseTime is normally the store time of the base, in Unix milliseconds. The offset alone does
	// not identify the base, because a truncated log reuses offsets. The exceptions are:
	//
	//   - heartbeat: an offset rather than a time, namely the writer's origin
	//     (queue.origin).
	//   - fence, and the begin record of a snapshot: unused and 0.
	//   - other kinds, if base is none: 0. Versions up to 0.3 wrote the store time at their
	//     origin while they were guessing.
	baseTime int64

	// key identifies the subject of the record:
	//
	//   - heartbeat: the writer's process ID (process.go), encoded by nodeKey.
	//   - fence: the ID of the fenced node, encoded by nodeKey.
	//   - snapshot: unused and empty.
	//   - other kinds: a client ID, or a group as encoded by shareName.
	key string

	// body holds the rest of the record:
	//
	//   - heartbeat: the changed checkpoint positions, the rules version and an announcement.
	//   - connect, final: one encoded store.Change.
	//   - changes: a list of length-prefixed changes, or of group operations (sharecodec.go).
	//   - state: the head, the session or group, and optionally a second base (baserule.go).
	//   - will: a list of willStep values.
	//   - snapshot: partBegin, partChunk or partEnd, followed by the fields of that part.
	//   - fence, take, left: empty.
	body []byte
}

// isAboutNode reports whether r changes the node table, so that r.key is no client ID or group.
func (r *record) isAboutNode() bool { return r.kind == kindHeartbeat || r.kind == kindFence }

// none stands for a missing offset, such as the base of a key's first record.
const none int64 = -1

const recordVersion = 1

var (
	errShort   = errors.New("unexpected end of data")
	errVersion = errors.New("record was written by a later version")
)

func (r *record) append(b []byte) []byte {
	b = append(b, recordVersion, byte(r.kind))
	b = binary.BigEndian.AppendUint64(b, r.node)
	b = binary.AppendUvarint(b, r.seq)
	b = binary.AppendVarint(binary.AppendVarint(b, r.base), r.baseTime)
	return append(view.AppendString(b, r.key), r.body...)
}

// parse decodes a record from b. The record's body aliases b.
func (r *record) parse(b []byte) error {
	if len(b) < 10 {
		return errShort
	}
	if b[0] != recordVersion || b[1] == 0 || kind(b[1]) > lastKind {
		return errVersion
	}
	r.kind, r.node = kind(b[1]), binary.BigEndian.Uint64(b[2:])
	d := newDecoder(b[10:])
	r.seq, r.base, r.baseTime = d.Uint(), d.Int(), d.Int()
	r.key = d.String()
	r.body = d.B
	return d.Err
}

// decoder extends view.Decoder with fixed-size integers.
type decoder struct{ view.Decoder }

func newDecoder(b []byte) decoder { return decoder{view.Decoder{B: b}} }

// uint64 reads an eight-byte big-endian integer.
func (d *decoder) uint64() uint64 {
	if len(d.B) < 8 {
		d.B, d.Err = nil, errShort
		return 0
	}
	v := binary.BigEndian.Uint64(d.B)
	d.B = d.B[8:]
	return v
}
