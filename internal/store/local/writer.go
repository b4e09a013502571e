package local

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
)

// writer appends to the last segment. Only the goroutine that has set Store.committing may use it.
type writer struct {
	segment  *segment
	file     vfs.File
	durable  atomic.Int64 // every record below this offset is synced
	unsynced int          // bytes written since the last sync began
	syncing  sync.Mutex   // held during a sync, which may run in the background
	syncErr  error        // guarded by syncing
	end      int64        // offset after the last record written
	filled   int64        // the file holds records or zeros at least up to this position
	joined   []byte       // reused by join
	syncs    *histogram
	latency  *latency
}

// A small batch preallocates space by writing zeros after its records, which later batches
// overwrite. The file then does not grow on every sync, which would force the file system to commit
// its journal each time. A sync of more than smallBatch bytes amortizes that cost, and skips this.
const (
	smallBatch = 64 << 10
	// The zeros make room for about batchesAhead batches of the same size, within these bounds.
	batchesAhead       = 8
	minZeros, maxZeros = 64 << 10, 256 << 10
)

var zeroBlock [maxZeros]byte

// fillAhead preallocates space by writing zeros at pos, where the records end, unless zeros are
// already there. It does not extend the file beyond the given limit.
func (w *writer) fillAhead(pos, limit int64) error {
	n := min(max(minZeros, batchesAhead*int64(w.unsynced)), maxZeros, limit-pos)
	if pos <= w.filled || n <= 0 {
		return nil
	}
	if _, err := w.file.WriteAt(zeroBlock[:n], pos); err != nil {
		return fmt.Errorf("write %d zeros at byte %d of %s: %w", n, pos, w.segment.path, err)
	}
	w.filled = pos + n
	return nil
}

// write appends b to the segment and, if synced is true, syncs it. Preallocation does not extend
// the file beyond limit.
func (w *writer) write(b *batch, salt uint32, synced bool, limit int64) error {
	// Without this watermark, recovery could take damage to an earlier batch for a torn write.
	setLag(b.items[0].rec, lag(b.first, w.durable.Load()), salt)

	b.segment, b.at = w.segment, w.segment.size.Load()
	pos := b.at
	for rest := b.chunks; len(rest) > 0; {
		var chunk []byte
		chunk, rest = w.join(rest)
		n, err := w.file.WriteAt(chunk, pos)
		if err != nil {
			// Recovery needs the space, and would discard the incomplete batch anyway. The path of
			// a file in memory may be that of an unrelated file on the disk.
			if errno.IsNoSpace(err) && w.file.Fd() != vfs.InvalidFd {
				_ = os.Truncate(w.segment.path, b.at)
			}
			return fmt.Errorf("write %d bytes at byte %d of %s: %w", len(chunk), pos, w.segment.path, err)
		}
		pos += int64(n)
	}

	w.end = b.next()
	w.segment.size.Store(pos)
	w.unsynced += b.size
	if w.unsynced <= smallBatch {
		if err := w.fillAhead(pos, limit); err != nil {
			return err
		}
	}

	if synced {
		if err := w.sync(); err != nil {
			return err
		}
	}
	b.durable = w.durable.Load()
	return nil
}

// maxJoined is the most bytes that join copies for one write.
const maxJoined = 256 << 10

// join returns the bytes for the next write, and the chunks that remain. Each large record is a
// chunk of its own, and copying a few kilobytes costs far less than a system call for each.
func (w *writer) join(chunks [][]byte) (next []byte, rest [][]byte) {
	if len(chunks) == 1 || len(chunks[0])+len(chunks[1]) > maxJoined {
		return chunks[0], chunks[1:]
	}
	w.joined = w.joined[:0]
	for ; len(chunks) > 0 && len(w.joined)+len(chunks[0]) <= maxJoined; chunks = chunks[1:] {
		w.joined = append(w.joined, chunks[0]...)
	}
	return w.joined, chunks
}

func (w *writer) sync() error {
	w.syncing.Lock()
	w.unsynced = 0
	return w.syncAndUnlock(w.end)
}

// syncAndUnlock makes all records below the given offset durable. After a failure, every later sync
// fails too, because the kernel reports a lost write only once.
func (w *writer) syncAndUnlock(end int64) error {
	defer w.syncing.Unlock()
	if w.syncErr != nil || w.durable.Load() == end {
		return w.syncErr
	}
	defer w.latency.end(w.latency.begin(syncing))
	began := time.Now()
	if err := w.file.SyncData(); err != nil {
		w.syncErr = fmt.Errorf("sync %s: %w", w.segment.path, err)
		return w.syncErr
	}
	w.syncs.since(began)
	w.durable.Store(end)
	return nil
}

// close closes the file. It is idempotent.
func (w *writer) close() error {
	if w.file == nil {
		return nil
	}
	err := w.file.Close()
	w.file = nil
	if err != nil {
		return fmt.Errorf("close segment %s: %w", w.segment.path, err)
	}
	return nil
}

// lag returns the value of the lag field for the record at offset. durable is the offset below
// which all records are synced. If the distance between the two does not fit in the field, lag
// returns noWatermark.
func lag(offset, durable int64) uint32 {
	return uint32(min(offset-durable, noWatermark))
}

// roll closes the last segment and starts a new one at offset.
func (s *Store) roll(offset int64) error {
	w := &s.writer
	if err := w.sync(); err != nil {
		return err
	}
	if err := w.close(); err != nil {
		return err
	}
	return s.beginSegment(offset, offset)
}

// beginSegment creates a segment that starts at base and makes it the last one.
func (s *Store) beginSegment(base, prevEnd int64) error {
	seg := &segment{
		path: s.dir.segmentPath(base),
		base: base, prevBase: -1, prevEnd: prevEnd, created: s.now(), salt: s.salt, version: segmentVersion,
	}
	if s.writer.segment != nil {
		seg.prevBase = s.writer.segment.base
	}
	f, err := createSegment(s.opts.FS, s.dir.path(LogDir), seg)
	if err != nil {
		return err
	}
	s.writer.segment, s.writer.file, s.writer.filled = seg, f, 0
	s.anchorSegment(seg)
	s.addSegment(seg)
	s.trimSoon()
	return nil
}

// isOld reports whether the last segment has records and is older than a quarter of the retention
// time. It should then be closed, so that retention can delete it on time.
func (s *Store) isOld() bool {
	seg := s.writer.segment
	return s.opts.RetentionTime > 0 && seg.size.Load() > segmentHeader &&
		s.now()-seg.created > s.opts.RetentionTime.Milliseconds()/4
}

// rollNow starts a new segment without waiting for an append to trigger it. It notifies the
// finisher with an empty batch.
func (s *Store) rollNow() error {
	defer s.latency.end(s.latency.begin(committing))
	w := &s.writer
	// The segment may have been replaced since the request. The successor of an empty segment
	// would have the same name, and the next startup would refuse the log.
	isEmpty := w.segment.size.Load() <= segmentHeader
	if s.failure.get() != nil || isEmpty {
		return nil
	}

	if err := s.roll(w.end); err != nil {
		return err
	}
	s.unfinished.Add(1)
	s.toFinish <- &batch{first: w.end, durable: w.durable.Load(), segment: w.segment, at: segmentHeader}
	return nil
}

// maxUnsynced is the number of unsynced bytes that triggers a sync before Options.FlushInterval has
// passed. A segment must be synced before the next one starts, and this limit keeps that sync
// short, because publishers wait for it.
const maxUnsynced = 4 << 20

// syncInBackground starts a sync of the records that were acknowledged without one. Writes continue
// in the meantime. A log that has failed is left alone, because a broken disk can take minutes to
// answer, and Close would have to wait for that before the store could be opened again.
func (s *Store) syncInBackground() {
	w := &s.writer
	end := w.end
	needsSync := s.failure.get() == nil && w.durable.Load() < end

	// If the previous sync is still running, the next request covers these records.
	if needsSync && w.syncing.TryLock() {
		w.unsynced = 0
		s.tasks.Go(func() { s.failOnWriteError(w.syncAndUnlock(end)) })
	}
}
