package local

import (
	"errors"
	"io/fs"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
)

// The topic index is built in the background, mostly from the cache of recent records. The write
// path only signals it now and then, and readers scan the few records that it has not reached yet.
const (
	indexEveryRecords = 512
	indexEveryBytes   = 2 << 20

	// These are the approximate limits on the records and bytes that one Fill call reads.
	fillRecords = 4096
	fillBytes   = 16 << 20

	// fillReadAhead is small because any data that one Fill call reads ahead but does not use must
	// be read again by the next call.
	fillReadAhead = 16 << 10
)

// topicIndexes holds the two topic indexes of a store. Both are nil if Options.MaxIndexBytes is
// negative.
type topicIndexes struct {
	log *index.Index
	// kept indexes the messages that outlived their segments. It is rebuilt on demand after each
	// restart.
	kept  *index.Index
	stats index.Stats
	wake  chan struct{}

	// How much the log has grown since the indexer was last woken. Only the finisher uses these
	// fields.
	newRecords, newBytes int

	records []index.Record // scratch buffer for fillFromCache
}

// openIndexes opens the topic indexes. It must run before anything is appended.
func (s *Store) openIndexes() (err error) {
	x := &s.topics
	x.wake = make(chan struct{}, 1)
	o := index.Options{
		FS: s.plainFS, Dir: s.dir.path(indexDir), Logger: s.limitedLog, Stats: &x.stats,
		MemtableBytes: s.opts.IndexMemoryBytes,
		MaxBytes:      s.opts.MaxIndexBytes, MemtableRecords: s.opts.IndexRunRecords, Fill: s.fillIndex, Write: s.Writer(space.Optional),
	}
	kept := o
	kept.Dir, kept.Fill = s.dir.path(keptIndexDir), s.fillKeptIndex
	if err := o.FS.RemoveAll(kept.Dir); err != nil {
		return err
	}
	if o.MaxBytes < 0 {
		return o.FS.RemoveAll(o.Dir)
	}
	x.log, err = index.Open(o)
	if err != nil {
		return err
	}
	x.kept, err = index.Open(kept)
	if err != nil {
		return err
	}
	s.trimIndexes()
	return x.log.Verify(0, s.hasRecord)
}

func (x *topicIndexes) close() {
	x.log.Close()
	x.kept.Close()
}

// trimIndexes removes the index entries of deleted messages.
func (s *Store) trimIndexes() {
	s.topics.log.Trim(map[store.Queue]int64{0: (*s.segs.Load())[0].base})
	s.topics.kept.Trim(map[store.Queue]int64{0: s.kept.Load().floor})
}

// hasRecord reports whether the log has a record with the given sum at offset. It is the callback
// for index.Index.Verify.
func (s *Store) hasRecord(offset int64, sum uint64) (bool, error) {
	segs, end := *s.segs.Load(), s.next.Load()
	if offset < segs[0].base || offset >= segs.end(segs.find(offset), end) {
		return false, nil
	}
	r := s.newScanner(segs, end)
	defer r.release()
	if err := r.seek(offset); err != nil {
		return false, ignoreCorruption(err)
	}
	h, err := r.header()
	return err == nil && h.sum() == sum, ignoreCorruption(err)
}

// sum returns a fingerprint that distinguishes the record from any other record that could have had
// the same offset.
func (h *header) sum() uint64 { return uint64(h.time)<<32 ^ uint64(h.bodyCRC) }

// noteBatch wakes the indexer once enough new records have accumulated. The finisher calls it for
// each batch that becomes visible.
func (x *topicIndexes) noteBatch(b *batch) {
	x.newRecords += len(b.items)
	x.newBytes += b.size
	if x.newRecords < indexEveryRecords && x.newBytes < indexEveryBytes {
		return
	}
	x.newRecords, x.newBytes = 0, 0
	syncutil.Wake(x.wake)
}

// keepIndexed is the goroutine that keeps the topic index up to date with the log, starting with
// any gaps left from earlier runs.
func (s *Store) keepIndexed() {
	for from := (*s.segs.Load())[0].base; ; {
		end := s.next.Load()
		s.topics.log.Build(0, index.Range{From: from, To: end})
		from = end
		select {
		case <-s.topics.wake:
		case <-s.stop:
			return
		}
	}
}

// fillIndex implements index.Options.Fill for the log.
func (s *Store) fillIndex(_ store.Queue, gap index.Range) error {
	if s.fillFromCache(gap) {
		return nil
	}
	segs := *s.segs.Load()
	err := fs.ErrNotExist
	if gap.From >= segs[0].base {
		err = s.fillFromSegments(segs, gap)
	}
	if errors.Is(err, fs.ErrNotExist) && gap.From < (*s.segs.Load())[0].base {
		s.trimIndexes()
		return nil
	}
	return err
}

// fillFromCache indexes the start of gap from the cache. It returns false if that is not cached.
func (s *Store) fillFromCache(gap index.Range) bool {
	var space [fillRecords / pieceRecords]piece
	pieces := s.recent.borrow(space[:0], gap.From, gap.To)
	defer s.recent.giveBack()
	if len(pieces) == 0 {
		return false
	}
	gap.To = min(gap.To, pieces[len(pieces)-1].next)
	var h header
	records := s.topics.records[:0]
	for i := range pieces {
		for rec := range pieces[i].records(&h, gap.From, gap.To) {
			r := index.Record{Offset: h.offset, Sum: h.sum()}
			if h.kind == kindMessage {
				r.Topic = messageTopic(&h, rec[recordHeader:])
			}
			records = append(records, r)
		}
	}
	s.topics.log.Add(0, gap, records)
	clear(records) // otherwise the topics would keep large records in memory
	s.topics.records = records
	return true
}

// fillFromSegments indexes the start of gap from the segment files. It also rewrites the file
// positions of the blocks that it reads, because older versions stored fewer of them.
func (s *Store) fillFromSegments(segs segments, gap index.Range) error {
	r := s.newScanner(segs, gap.To)
	defer r.release()
	var records []index.Record
	var m marks
	r.end, r.ahead = min(gap.To, (gap.From+fillRecords)&^blockMask), fillReadAhead
	next := gap.From
	err := r.eachIntact(next, func(h *header, body []byte) error {
		if h.offset >= r.end { // the offsets before it were lost before they were synced
			return nil
		}
		records, next, r.ahead = append(records, indexRecord(h, body)), h.offset+1, fillReadAhead
		if m.add(h.offset, r.pos-h.size()) {
			if err := s.view.db.Set(m.key(), m.encode(), pebble.NoSync); err != nil {
				return err
			}
		}
		if r.bytes >= fillBytes {
			return kv.Stop
		}
		return nil
	})
	if err == nil {
		next = r.end
	}
	if next == gap.From {
		return err
	}
	s.topics.log.Add(0, index.Range{From: gap.From, To: next}, records)
	return nil
}

func indexRecord(h *header, body []byte) index.Record {
	rec := index.Record{Offset: h.offset, Sum: h.sum()}
	if h.kind == kindMessage {
		rec.Topic = strings.Clone(messageTopic(h, body))
	}
	return rec
}

// fillKeptIndex implements index.Options.Fill for the kept messages. No message is ever added below
// the start of the log, so a range that has been indexed stays complete.
func (s *Store) fillKeptIndex(_ store.Queue, gap index.Range) error {
	var records []index.Record
	err := s.kept.each(gap.From, gap.To, func(h *header, value []byte) error {
		if len(records) == fillRecords {
			gap.To = h.offset
			return kv.Stop
		}
		records = append(records, indexRecord(h, value[recordHeader:]))
		return nil
	}, func(offset int64) error {
		if offset == gap.From {
			return store.ErrCorrupt
		}
		gap.To = offset
		return kv.Stop
	})
	if err == nil {
		s.topics.kept.Add(0, gap, records)
	}
	return err
}
