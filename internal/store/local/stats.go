package local

import (
	"sync/atomic"
	"time"
)

// Stats is a snapshot of a Store's statistics. Counters start at zero when the store is opened.
type Stats struct {
	Appends Histogram // seconds from the first append of a batch to its acknowledgment
	Syncs   Histogram // seconds per sync of the log
	Batches Histogram // records per batch
	Written int64     // bytes of records written
	Waits   int64     // times that an append waited for room in the batch

	First, Next  int64 // first offset of the log, and the offset after its last visible record
	Segments     int
	LogBytes     int64
	Oldest       time.Time // when the oldest segment was created
	Dropped      int64     // segments deleted by retention
	DroppedBytes int64     // total size of the deleted segments
	Freed        int64     // segments deleted early because the disk or the log was full
	Kept         int64     // pending messages that were kept from deleted segments
	KeptBytes    int64     // total size of the kept messages
	Lost         int64     // pending messages that were deleted to free space
	NotQueued    int64     // QoS 0 messages of Options.Queued for which there was no space
	Damaged      int64     // records that were lost to damage; a lower bound
	DiskFree     int64     // free bytes, measured at most a second ago
	DiskReserve  int64     // 0, like DiskFree, if the free space is unknown
	NearlyFull   bool      // little space is free, and deleting unneeded messages would not help
	Full, Failed bool      // messages are refused for lack of space (Full) or permanently (Failed)

	IndexBytes      int64 // size of the topic index on disk
	IndexEvictions  int64 // times that the topic index reached its size limit
	IndexBackfilled int64 // offsets that were indexed while sessions waited

	Retained, RetainedBytes int64 // number of retained messages and their size in the view
}

// counters holds the live values from which Stats is built.
type counters struct {
	appends, syncs, batches        *histogram
	written, dropped, droppedBytes atomic.Int64
	freed, lost, notQueued         atomic.Int64
}

func newCounters() counters {
	return counters{appends: newDurations(), syncs: newDurations(), batches: newCounts()}
}

// Stats returns a snapshot of the store's statistics.
func (s *Store) Stats() Stats {
	segs := *s.segs.Load()
	st := Stats{
		Appends: s.stats.appends.snapshot(), Syncs: s.stats.syncs.snapshot(), Batches: s.stats.batches.snapshot(),
		Written: s.stats.written.Load(), NotQueued: s.stats.notQueued.Load(), Waits: s.waits.Load(),
		First: segs[0].base, Next: s.next.Load(), Segments: len(segs), Oldest: s.clock.ToWall(segs[0].created),
		Dropped: s.stats.dropped.Load(), DroppedBytes: s.stats.droppedBytes.Load(),
		Lost: s.stats.lost.Load(), Freed: s.stats.freed.Load(), Kept: s.kept.Load().count, KeptBytes: s.kept.Load().bytes,
		NearlyFull:     s.reclaimer.nearlyFull.Load(),
		IndexBytes:     s.topics.log.Bytes() + s.topics.kept.Bytes(),
		IndexEvictions: s.topics.stats.Evictions.Load(), IndexBackfilled: s.topics.stats.Backfilled.Load(),
		Full: s.ledger.IsFull(), Failed: s.failure.get() != nil, Damaged: s.damage.records.Load(),
		Retained: s.view.retained.Load(), RetainedBytes: s.view.retainedBytes.Load(),
	}
	if u := s.ledger.Usage(); u.HasLimit() {
		st.DiskFree, st.DiskReserve = max(u.Free, 0), u.Reserve
	}
	for _, seg := range segs {
		st.LogBytes += seg.size.Load()
	}
	return st
}

// Accepting returns nil if the store is accepting messages, and otherwise the reason why it is not.
func (s *Store) Accepting() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refuse == nil && s.ledger.IsFull() {
		return s.reclaimer.fullError()
	}
	return s.refuse
}
