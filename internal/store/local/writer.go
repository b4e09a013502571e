package local

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// writer writes the last segment. It belongs to whoever has set Store.committing.
type writer struct {
	segment  *segment
	file     vfs.File
	durable  atomic.Int64 // every record below this offset is synced
	unsynced int          // bytes written since the last sync began
	syncing  sync.Mutex   // held during a sync, which may run in the background
	syncErr  error        // syncing guards it
	end      int64        // offset after the last record written
	filled   int64        // the file has records or zeros up to here, at least
	syncs    *histogram
}

// A small batch writes zeros behind its records, which later batches replace. So the file does not grow with each sync,
// and the file system need not commit its journal for each. A batch above smallBatch pays for that itself.
const (
	zerosAhead = 64 << 10
	smallBatch = 16 << 10
)

var nothingYet [zerosAhead]byte

// fillAhead writes zeros from pos on, where the records end, unless there are some. It stays below limit.
func (w *writer) fillAhead(pos, limit int64) error {
	n := min(zerosAhead, limit-pos)
	if pos <= w.filled || n <= 0 {
		return nil
	}
	if _, err := w.file.WriteAt(nothingYet[:n], pos); err != nil {
		return fmt.Errorf("write %d zeros at byte %d of %s: %w", n, pos, w.segment.path, err)
	}
	w.filled = pos + n
	return nil
}

// write appends b to the segment and syncs it, all in one. What it writes ahead stays below limit.
func (w *writer) write(b *batch, salt uint32, synced bool, limit int64) error {
	setLag(b.items[0].rec, lag(b.first, w.durable.Load()), salt)
	b.segment, b.at = w.segment, w.segment.size.Load()
	pos := b.at
	for _, chunk := range b.chunks {
		n, err := w.file.WriteAt(chunk, pos)
		if err != nil {
			return fmt.Errorf("write %d bytes at byte %d of %s: %w", len(chunk), pos, w.segment.path, err)
		}
		pos += int64(n)
	}
	w.end = b.next()
	w.segment.size.Store(pos)
	w.unsynced += b.size
	if synced {
		if b.size <= smallBatch {
			if err := w.fillAhead(pos, limit); err != nil {
				return err
			}
		}
		if err := w.sync(); err != nil {
			return err
		}
	}
	b.durable = w.durable.Load()
	return nil
}

func (w *writer) sync() error {
	w.syncing.Lock()
	w.unsynced = 0
	return w.syncAndUnlock(w.end)
}

// syncAndUnlock makes the records below end durable. After a failure, every later sync fails too, because
// the kernel reports a lost write only once.
func (w *writer) syncAndUnlock(end int64) error {
	defer w.syncing.Unlock()
	if w.syncErr != nil || w.durable.Load() == end {
		return w.syncErr
	}
	began := time.Now()
	if err := w.file.SyncData(); err != nil {
		w.syncErr = fmt.Errorf("sync %s: %w", w.segment.path, err)
		return w.syncErr
	}
	w.syncs.since(began)
	w.durable.Store(end)
	return nil
}

// close closes the file, once.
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

// lag is what a record at offset says when everything below durable is synced. A promise that is too old to be
// expressed is not made.
func lag(offset, durable int64) uint32 {
	return uint32(min(offset-durable, noPromise))
}

// roll closes the last segment and begins one at offset.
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

// beginSegment makes the segment at base the last one.
func (s *Store) beginSegment(base, prevEnd int64) error {
	seg := &segment{
		path: s.opts.FS.PathJoin(s.logDir, segmentName(base)),
		base: base, prevBase: -1, prevEnd: prevEnd, created: s.now(), salt: s.salt,
	}
	if s.writer.segment != nil {
		seg.prevBase = s.writer.segment.base
	}
	f, err := createSegment(s.opts.FS, s.logDir, seg)
	if err != nil {
		return err
	}
	s.writer.segment, s.writer.file, s.writer.filled = seg, f, 0
	s.anchorSegment(seg)
	s.addSegment(seg)
	s.trimSoon()
	return nil
}

// isOld says that the last segment should be followed by another, so that retention can drop it in time: it holds
// records of more than a quarter of the retention.
func (s *Store) isOld() bool {
	seg := s.writer.segment
	return s.opts.RetentionTime > 0 && seg.size.Load() > segmentHeader &&
		s.now()-seg.created > s.opts.RetentionTime.Milliseconds()/4
}

// rollNow begins a new segment when nothing else does because nothing is published. The finisher is told by a batch
// without records.
func (s *Store) rollNow() error {
	if s.failure.get() != nil || s.writer.segment.size.Load() <= segmentHeader {
		return nil
	}
	w := &s.writer
	if err := s.roll(w.end); err != nil {
		return err
	}
	s.unfinished.Add(1)
	s.toFinish <- &batch{first: w.end, durable: w.durable.Load(), segment: w.segment, at: segmentHeader}
	return nil
}

// maxUnsynced is how many bytes start a sync before Options.FlushInterval does. A segment has to be synced
// before the next one begins, and publishers wait for what is left then.
const maxUnsynced = 4 << 20

// syncInBackground starts to sync what was acknowledged without a sync. Writes go on meanwhile.
func (s *Store) syncInBackground() {
	w := &s.writer
	if end := w.end; s.failure.get() == nil && w.durable.Load() < end && w.syncing.TryLock() {
		w.unsynced = 0
		s.tasks.Go(func() { s.guard(w.syncAndUnlock(end)) })
	}
}
