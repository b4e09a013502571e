package sessionlog

import (
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// A node that starts with an old view skips to a newer snapshot if that is cheaper than replaying
// the records before it. The old view may be the last copy of the state, so the node first looks
// ahead: it finds the snapshot and copies its chunks into the database, while the state, its offset
// and its bookmark stay as they are. Only a complete copy of the same lineage replaces the state.
//
// A node never skips once it has reached the end of the queue, because its chains and its clients
// then depend on the effects of each record.

// maxSkipAttempts limits how often a node looks ahead in vain. An interrupted attempt starts over,
// so only a replay makes progress if the reads keep failing.
const maxSkipAttempts = 3

// hiddenBurst is added to the estimate of a backlog. A node notices a burst only after it has
// pulled thousands of its records, which is more than a small state holds.
const hiddenBurst = 4000

type skipStage byte

const (
	skipUnsearched skipStage = iota // replaying, because a search has not seemed worthwhile so far
	skipSearching                   // looking ahead for the latest snapshot
	skipFound                       // replaying, because the snapshot has seemed too close so far
	skipCopying                     // looking ahead at the snapshot's records
	// skipCopied means that the copy is complete, and the reader is returning to the begin record.
	// The state is replaced only then, because that batch supplies the new state's bookmark.
	skipCopied
)

// skip is the progress of an attempt to skip to a snapshot. It is not persisted. queue.readMu
// guards it.
type skip struct {
	stage skipStage
	next  int64     // the next offset to read while looking ahead
	ahead snapshots // follows the records that are read while looking ahead
	// density is the number of records per offset in the latest batch. An offset is one message,
	// which holds a single heartbeat in a calm cluster, and hundreds of records in a busy one.
	density float64
	copied  attempt // the snapshot, once its copy is complete
}

// isLookingAhead reports whether the reader is at k.next instead of the state's offset. k may be
// nil.
func (k *skip) isLookingAhead() bool {
	return k != nil && k.stage != skipUnsearched && k.stage != skipFound
}

// beginSkipLocked implements Seek for a state from an earlier run. readMu must be held.
func (qu *queue) beginSkipLocked(end int64) {
	s := &qu.snapshots
	// Until the first batch arrives, assume that the log went on as it was in the earlier run.
	density := float64(s.records) / float64(max(qu.next-s.latest.begin, 1))
	k := &skip{ahead: newSnapshots(qu.next, noUpgrade), density: max(density, 1)}
	k.ahead.limit = end
	s.skip = k
	qu.considerSkipLocked(k)
}

// considerSkipLocked starts the search or the copy if it is worthwhile. readMu must be held.
func (qu *queue) considerSkipLocked(k *skip) {
	switch {
	case k.stage == skipUnsearched && qu.isSkipCheaperLocked(k.ahead.limit-firstWindow, k.density):
		k.stage, k.next = skipSearching, k.ahead.widenSearch(firstWindow)
	case k.stage == skipFound && qu.isSkipCheaperLocked(k.ahead.found, k.density):
		k.stage, k.next = skipCopying, k.ahead.found
	}
}

// isSkipCheaperLocked estimates whether a snapshot at the given offset costs less than the records
// before it. A skip first removes the old sessions, each of which costs about as much as a record.
// Its additional reads are not free even if there are no sessions. readMu must be held.
func (qu *queue) isSkipCheaperLocked(offset int64, density float64) bool {
	records := float64(offset-qu.next) * density
	return records > firstWindow && records+hiddenBurst > float64(qu.sessions+qu.loadCostLocked())
}

// CancelLookAhead makes Next return the offset and the bookmark of queue q's state again. The
// reader must call it before it verifies the bookmark.
func (c *Core) CancelLookAhead(q int) error {
	return c.queues[q].update(c.queues[q].cancelSkipLocked)
}

// cancelSkipLocked ends the attempt to skip, if there is one. readMu must be held.
func (qu *queue) cancelSkipLocked() error {
	s := &qu.snapshots
	lookedAhead := s.skip.isLookingAhead()
	s.skip = nil
	if !lookedAhead {
		return nil
	}
	s.skipAttempts--
	return qu.deleteCopiedChunks()
}

func (qu *queue) deleteCopiedChunks() error {
	t := view.Begin(qu.view.db)
	defer t.Close()
	if err := t.DeleteAll(queueKey(keyChunk, uint16(qu.number))); err != nil {
		return err
	}
	return t.Apply()
}

func (qu *queue) chunkKey(number uint64) []byte {
	return numberKey(keyChunk, uint16(qu.number), number, "")
}

// advanceSkip sees each batch before it is applied, and returns the entries to apply. If apply is
// false, the batch must not advance the state's offset either.
func (qu *queue) advanceSkip(entries []Entry, next int64) (rest []Entry, apply bool, err error) {
	var copied *attempt
	err = qu.update(func() error {
		switch k := qu.snapshots.skip; {
		case k == nil:
			apply = true
		case !k.isLookingAhead():
			k.measure(entries, qu.next, next)
			qu.considerSkipLocked(k)
			apply = !k.isLookingAhead()
		case k.stage == skipSearching:
			qu.searchAheadLocked(k, entries, next)
		case k.stage == skipCopying:
			return qu.copyChunksLocked(k, entries, next)
		case len(entries) > 0 && entries[0].Offset == k.copied.offset && entries[0].Time == k.copied.time:
			copied = &k.copied
		default: // the begin record is gone
			return qu.cancelSkipLocked()
		}
		return nil
	})
	if err != nil || copied == nil {
		return entries, apply, err
	}
	return entries[countBefore(entries, copied.offset+1):], true, qu.replaceState(copied)
}

// measure updates the density from a batch that covers the offsets from up to next. It ignores the
// records that have to be replayed in any case.
func (k *skip) measure(entries []Entry, from, next int64) {
	if k.stage == skipFound {
		next = min(next, k.ahead.found)
	}
	if next > from {
		k.density = float64(countBefore(entries, next)) / float64(next-from)
	}
}

// countBefore returns the number of entries below an offset.
func countBefore(entries []Entry, offset int64) int {
	if i := slices.IndexFunc(entries, func(en Entry) bool { return en.Offset >= offset }); i >= 0 {
		return i
	}
	return len(entries)
}

// searchAheadLocked passes a batch to the search. readMu must be held.
func (qu *queue) searchAheadLocked(k *skip, entries []Entry, next int64) {
	var done bool
	k.next, done = k.ahead.search(entries, next, qu.opts.Now())
	switch {
	case !done:
	case k.ahead.found < qu.next || k.ahead.found >= next:
		qu.snapshots.skip = nil
	default:
		k.stage, k.ahead.limit = skipFound, next
		qu.considerSkipLocked(k)
	}
}

// copyChunksLocked stores the chunks in a batch. It cancels the skip if the snapshot is incomplete
// or has another lineage. readMu must be held.
func (qu *queue) copyChunksLocked(k *skip, entries []Entry, next int64) error {
	s := &k.ahead
	for i := range entries {
		var r record
		if r.parse(entries[i].Data) != nil || r.kind != kindSnapshot {
			continue
		}
		begun := s.attempt
		p, valid := s.advance(&r, &view.Record{Offset: entries[i].Offset, Time: entries[i].Time}, qu.opts.Now())
		switch {
		case !valid:
		case p.kind == partEnd && p.lineage == qu.snapshots.lineage:
			k.stage, k.next, k.copied = skipCopied, begun.offset, begun
			return nil
		case p.kind == partEnd, s.attempt.offset != s.found:
			return qu.cancelSkipLocked()
		case p.kind == partChunk:
			if err := qu.view.db.Set(qu.chunkKey(begun.chunks), p.items, pebble.NoSync); err != nil {
				return err
			}
		}
	}

	k.next = next
	if next >= s.limit {
		return qu.cancelSkipLocked()
	}
	return nil
}

// replaceState replaces the state with the copied snapshot. It releases readMu between chunks,
// because the node may already be serving other queues.
//
// The stored status is not synced from before the first change until the caller commits the new
// bookmark. After a crash in between, every version therefore starts with an empty state.
func (qu *queue) replaceState(copied *attempt) error {
	s := &qu.snapshots
	var old snapshots
	err := qu.update(func() error {
		old = *s
		// With this first offset, only a trim of unread records cancels a repair after a crash.
		s.status, s.first = loading, qu.next
		x := qu.beginTxnLocked()
		defer x.Close()
		if err := qu.commit(x); err != nil {
			return err
		}
		return qu.clearLocked(s.first, keepNothing)
	})
	for number := uint64(0); err == nil && number < copied.chunks; number++ {
		err = qu.update(func() error { return qu.loadCopiedChunkLocked(copied, number) })
	}
	if err != nil {
		return err
	}

	return qu.update(func() error {
		// The node is now where a replay would have taken it. The snapshot becomes its latest one
		// only at the end record, so that a truncation before then is repaired from this state.
		s.first, s.latest, s.served = old.first, old.latest, old.served
		qu.finishLoadingLocked(*copied, old.lineage)
		qu.stats.Skips.Add(1)
		return nil
	})
}

// loadCopiedChunkLocked applies a chunk and deletes its copy. readMu must be held.
func (qu *queue) loadCopiedChunkLocked(copied *attempt, number uint64) error {
	items, err := kv.Get(qu.view.db, qu.chunkKey(number))
	if err != nil {
		return err
	}

	qu.snapshots.status = loading
	x := qu.beginTxnLocked()
	defer x.Close()
	x.rec = &view.Record{Offset: copied.offset, Time: copied.time}
	if err := errors.Join(qu.loadItemsLocked(x, items), x.Delete(qu.chunkKey(number))); err != nil {
		return err
	}
	return qu.commit(x)
}
