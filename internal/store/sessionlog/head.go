package sessionlog

import (
	"encoding/binary"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog/migrate"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// head is the metadata that the view keeps for a key in addition to its session or group. It
// determines which records of the key are accepted. Synced nodes at the same offset have identical
// heads.
type head struct {
	last  int64         // offset of the last accepted record
	guess migrate.Guess // migrate.Certain, except during a migration
	time  int64         // store time of the last accepted record, in Unix milliseconds
	// since is the store time of the oldest record that is needed to reconstruct the key: its
	// latest state record, or else its first record. A new session does not advance it, because the
	// connect record that starts the session can be validated only against its base.
	since     int64
	owner     uint64 // node ID of the owner, or 0
	prevOwner uint64 // ID of the node that still has to hand off the session, or 0
	// unclean means that an earlier connection ended without a record, so its exact progress is
	// unknown.
	unclean bool
	// tombstone means that the key has no session and no owner. The head then only preserves the
	// offset of the last record, and expires tombstoneTTL after that record was stored.
	tombstone bool

	principal string           // principal of the owner's connection
	sentUpTo  []store.Position // store.Session.SentUpTo as the previous owner left it

	// newSession means that the session started after prevOwner served the client, so prevOwner's
	// final record only decides whether its will is due.
	newSession bool
	// pending wills that have been moved out of the session, oldest first (wills.go)
	wills []pendingWill
	// ID of the last will that was moved out of the session since the last connect record, or 0
	lastMovedWill uint64
	// shutdownWill means that the session's will was left by a node that shut down gracefully, so a
	// client that returns in time cancels it (cancelShutdownWill). It does not affect validation.
	shutdownWill bool

	// If the last record is a state record, sourceTime is the store time of the newest record that
	// the state was derived from. Otherwise it is 0.
	sourceTime int64
}

// isBase implements the base rule. It reports whether the key's last accepted record is the one
// that r names as its base.
func (h *head) isBase(r *record) bool {
	return r.base == h.last && (r.base == none || r.baseTime == h.time)
}

// revision is store.Sessions.Revision. It changes with every accepted record of the key.
func (h *head) revision() uint64 { return uint64(h.last-none) + 1 }

// versionTime returns the store time of the newest original record that h reflects. For a state
// record, that is the time of the record from which the state was derived.
func (h *head) versionTime() int64 {
	if h.sourceTime != 0 {
		return h.sourceTime
	}
	return h.time
}

// tombstoneTTL is how long the head of a deleted key is kept, in milliseconds of log time. A
// duplicate record may arrive this late. While the tombstone exists the duplicate is rejected;
// afterwards it could be mistaken for the key's first record.
const tombstoneTTL = 10 * 60 * 1000

func (h *head) encode(b []byte) []byte {
	var flags byte
	if h.unclean {
		flags |= 1
	}
	if h.tombstone {
		flags |= 2
	}
	if h.guess.Uncertain {
		flags |= 4
	}
	if h.newSession {
		flags |= 8
	}
	if h.shutdownWill {
		flags |= 16 // earlier versions ignore this flag
	}
	b = append(b, flags)
	b = binary.AppendVarint(binary.AppendVarint(b, h.last), h.guess.MaxBase)
	b = binary.AppendVarint(b, h.time)
	b = binary.AppendVarint(b, h.since)
	b = binary.BigEndian.AppendUint64(b, h.owner)
	b = binary.BigEndian.AppendUint64(b, h.prevOwner)
	b = view.AppendString(b, h.principal)
	b = view.AppendPositions(b, h.sentUpTo)
	b = binary.AppendUvarint(b, uint64(len(h.guess.Candidates)))
	for _, at := range h.guess.Candidates {
		b = binary.AppendVarint(b, at)
	}
	return binary.AppendVarint(appendPendingWills(binary.AppendUvarint(b, h.lastMovedWill), h.wills), h.sourceTime)
}

func (h *head) decode(b []byte) error {
	if len(b) == 0 {
		return errShort
	}
	h.unclean, h.tombstone, h.guess.Uncertain = b[0]&1 != 0, b[0]&2 != 0, b[0]&4 != 0
	h.newSession, h.shutdownWill = b[0]&8 != 0, b[0]&16 != 0
	d := newDecoder(b[1:])
	h.last, h.guess.MaxBase, h.time, h.since = d.Int(), d.Int(), d.Int(), d.Int()
	h.owner, h.prevOwner = d.uint64(), d.uint64()
	h.principal = d.String()
	h.sentUpTo = d.Positions()
	for n := d.Uint(); n > 0 && d.Err == nil; n-- {
		h.guess.Candidates = append(h.guess.Candidates, d.Int())
	}
	h.lastMovedWill, h.wills = d.Uint(), d.decodePendingWills()
	if len(d.B) > 0 { // earlier versions do not write this field
		h.sourceTime = d.Int()
	}
	return d.Err
}

// Prefixes of the Pebble keys that this package adds to those of package view. A queue takes two
// bytes and a time takes eight, both big endian.
//
//	"a" queue                 the queue's snapshot status (snapshot.go)
//	"b" queue node            a peer
//	"c" client                a head
//	"d" queue client          a state saved before the queue was reread (repair.go)
//	"f" queue number          a chunk of a snapshot that is being copied (snapshot_skip.go)
//	"h" queue node client     index of the client IDs that a node owns
//	"l" queue                 the next offset to read, and where reading started
//	"t" queue time client     index of the tombstones by time
//	"p" queue filter          a shared subscription group (share.go)
//	"u" queue client          index of the client IDs that have a due will
//	"v" queue client          written only by versions up to 0.3
const (
	keySnapshots = 'a'
	keyPeer      = 'b'
	keyHead      = 'c'
	keyRepair    = 'd'
	keyChunk     = 'f'
	keyOwned     = 'h'
	keyQueue     = 'l'
	keyTombstone = 't'
	keyShare     = 'p'
	keyDueWills  = 'u'
	keyLate      = 'v'
)

func headKey(key string) []byte { return append([]byte{keyHead}, key...) }

func queueKey(letter byte, q uint16) []byte {
	return binary.BigEndian.AppendUint16([]byte{letter}, q)
}

// numberKey is like view.NumberKey, but scoped to queue q.
func numberKey(letter byte, q uint16, n uint64, key string) []byte {
	return append(binary.BigEndian.AppendUint64(queueKey(letter, q), n), key...)
}

// splitNumber is the inverse of numberKey. It returns the number and the key.
func splitNumber(dbKey []byte) (n uint64, key string) {
	const at = 1 + 2
	if len(dbKey) < at+8 {
		return 0, ""
	}
	return binary.BigEndian.Uint64(dbKey[at:]), string(dbKey[at+8:])
}

// head returns the head of a key, or nil if it has none. It deletes an expired tombstone and treats
// it as absent.
func (x *txn) head(key string) (*head, error) {
	value, err := x.Get(headKey(key))
	if err != nil || value == nil {
		return nil, err
	}
	h := new(head)
	if err := h.decode(value); err != nil {
		return nil, err
	}
	if h.tombstone && x.clock-h.time > tombstoneTTL {
		return nil, x.deleteTombstone(key, h)
	}
	return h, nil
}

// put stores h as the key's head and updates the indexes. prev is the previous head, or nil.
func (x *txn) put(key string, prev, h *head) error {
	if err := x.indexOwner(key, prev, h); err != nil {
		return err
	}
	if err := x.indexPendingWills(key, prev.hasDueWill(), h.hasDueWill()); err != nil {
		return err
	}

	// A claimant that is missing from the node table would count as dead (mayPublish), so another
	// node would publish the same will.
	for i := range h.wills {
		if by := h.wills[i].claimant; by != 0 && !prev.claimedBy(by) {
			if err := x.addPeer(by); err != nil {
				return err
			}
		}
	}

	if err := x.indexTombstone(key, prev, h); err != nil {
		return err
	}
	return x.Set(headKey(key), h.encode(nil))
}

// indexOwner moves a key to its new owner in the index with which a fence finds the keys to
// release. prev may be nil.
func (x *txn) indexOwner(key string, prev, h *head) error {
	var oldOwner uint64
	if prev != nil {
		oldOwner = prev.owner
	}
	if oldOwner == h.owner {
		return nil
	}

	if oldOwner != 0 {
		if err := x.Delete(numberKey(keyOwned, x.q, oldOwner, key)); err != nil {
			return err
		}
	}
	if h.owner == 0 {
		return nil
	}
	// An owner that dies before its first heartbeat would otherwise never be fenced.
	if err := x.addPeer(h.owner); err != nil {
		return err
	}
	return x.Set(numberKey(keyOwned, x.q, h.owner, key), nil)
}

// indexTombstone updates the index of the tombstones by time. prev may be nil. The old entry must
// go even if the key remains a tombstone, because purgeTombstones deletes the head of an expired
// entry without looking at it.
func (x *txn) indexTombstone(key string, prev, h *head) error {
	if prev != nil && prev.tombstone {
		if err := x.Delete(numberKey(keyTombstone, x.q, uint64(prev.time), key)); err != nil {
			return err
		}
	}
	if !h.tombstone {
		return nil
	}
	return x.Set(numberKey(keyTombstone, x.q, uint64(h.time), key), nil)
}

// indexPendingWills adds a key to the index of keys with a due will, or removes it.
func (x *txn) indexPendingWills(key string, hadWill, hasWill bool) error {
	dbKey := append(queueKey(keyDueWills, x.q), key...)
	switch {
	case hasWill && !hadWill:
		return x.Set(dbKey, nil)
	case hadWill && !hasWill:
		return x.Delete(dbKey)
	}
	return nil
}

// deleteTombstone deletes a tombstone and its index entry.
func (x *txn) deleteTombstone(key string, h *head) error {
	if err := x.Delete(numberKey(keyTombstone, x.q, uint64(h.time), key)); err != nil {
		return err
	}
	return x.Delete(headKey(key))
}

// purgeInterval is how often expired tombstones are purged, in milliseconds of log time. The scan
// is not done on every read because it costs as much as applying several records.
const purgeInterval = tombstoneTTL / 10

// purgeTombstones deletes up to limit of the tombstones that have expired at the given log
// time. It reports whether it has deleted all of them.
func (x *txn) purgeTombstones(now int64, limit int) (done bool, err error) {
	prefix := queueKey(keyTombstone, x.q)
	var keys []string
	var times []int64
	err = x.Each(prefix, func(dbKey, _ []byte) error {
		time, key := splitNumber(dbKey)
		if now-int64(time) <= tombstoneTTL || len(keys) == limit {
			return kv.Stop
		}
		keys, times = append(keys, key), append(times, int64(time))
		return nil
	})
	for i, key := range keys {
		if err == nil {
			err = x.deleteTombstone(key, &head{time: times[i]})
		}
	}
	return len(keys) < limit, err
}

// purgeTombstonesLocked purges expired tombstones if purgeInterval has passed. readMu must be held.
// Each of the records that were just read may have left a tombstone, so a fixed limit would fall
// behind when the log is read in large batches.
func (qu *queue) purgeTombstonesLocked(x *txn, now int64, records int) error {
	if now < qu.lastPurge+purgeInterval {
		return nil
	}
	done, err := x.purgeTombstones(now, 64+records)
	if done {
		qu.lastPurge = now
	}
	return err
}
