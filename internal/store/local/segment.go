package local

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// A segment is a file whose name is the offset of its first record, as 20 digits, followed by
// ".log". It starts with this header:
//
//	+-------+---------+------+------+----------+---------+---------+------+-----+
//	| magic | version | salt | base | prevBase | prevEnd | created | zero | CRC |
//	|   8   |    4    |  4   |  8   |    8     |    8    |    8    |  12  |  4  |
//	+-------+---------+------+------+----------+---------+---------+------+-----+
//
// Records follow without gaps. After the last record come zeros, or the remains of a torn write.
// Only the last segment is ever written, so a segment does not store its own end: that is the
// prevEnd of the next segment. prevEnd differs from base only where a crash lost unsynced records
// with Options.NoSync (see recover.go), or where a repair found the end of the log missing.
const (
	segmentHeader = 64
	segmentMagic  = "RMQTTLOG"
	segmentSuffix = ".log"

	// segmentVersion is also the version of the record and view formats. Version 3 adds the
	// publisher, and version 4 the fragments of large messages.
	segmentVersion       = 4
	oldestSegmentVersion = 2
)

// writeCategory labels the log's writes for file systems that keep statistics by category.
const writeCategory = vfs.DiskWriteCategory("rocketmqtt-log")

// segment is one file of the log. Once it is in Store.segs, its header does not change.
type segment struct {
	path     string
	base     int64 // offset of the first record
	prevBase int64 // base of the previous segment, or -1 for the log's very first segment
	prevEnd  int64 // offset after the last record of the previous segment
	created  int64 // Unix milliseconds
	salt     uint32
	version  uint32
	// size is the number of bytes in the header and the records. For a segment that was completed
	// in an earlier run, it is the size of the file.
	size atomic.Int64

	damage          atomic.Pointer[segmentMap] // nil unless a read has failed
	unreadableSince time.Time                  // guarded by DamageTracker.turn
}

// follows reports whether s continues prev. Readers take the end of prev from s, so an end outside
// these bounds would give one offset to two records, or hide the records of prev.
func (s *segment) follows(prev *segment) bool {
	return s.prevBase == prev.base && s.prevEnd >= prev.base && s.prevEnd <= s.base
}

func segmentName(base int64) string { return fmt.Sprintf("%020d%s", base, segmentSuffix) }

// parseSegmentName returns the offset in a segment's file name, or false if the name is not that of
// a segment.
func parseSegmentName(name string) (int64, bool) {
	digits, ok := strings.CutSuffix(name, segmentSuffix)
	if !ok || len(digits) != 20 {
		return 0, false
	}
	base, err := strconv.ParseInt(digits, 10, 64)
	return base, err == nil && base >= 0
}

func (s *segment) appendHeader(b []byte) []byte {
	n := len(b)
	le := binary.LittleEndian
	b = append(b, segmentMagic...)
	b = le.AppendUint32(b, s.version)
	b = le.AppendUint32(b, s.salt)
	b = le.AppendUint64(b, uint64(s.base))
	b = le.AppendUint64(b, uint64(s.prevBase))
	b = le.AppendUint64(b, uint64(s.prevEnd))
	b = le.AppendUint64(b, uint64(s.created))
	b = append(b, make([]byte, 12)...)
	return le.AppendUint32(b, crc32.Checksum(b[n:], castagnoli))
}

var errSegmentHeader = errors.New("corrupt segment header")

// parseHeader fills in s from the first bytes of its file.
func (s *segment) parseHeader(b []byte) error {
	le := binary.LittleEndian
	if len(b) < segmentHeader || le.Uint32(b[segmentHeader-4:]) != crc32.Checksum(b[:segmentHeader-4], castagnoli) {
		return errSegmentHeader
	}
	if string(b[:8]) != segmentMagic {
		return errSegmentHeader
	}
	s.version = le.Uint32(b[8:])
	if s.version < oldestSegmentVersion || s.version > segmentVersion {
		return fmt.Errorf("unsupported format version %d (this program reads versions %d to %d); use the release that wrote it",
			s.version, oldestSegmentVersion, segmentVersion)
	}
	s.salt, s.base = le.Uint32(b[12:]), int64(le.Uint64(b[16:]))
	s.prevBase, s.prevEnd, s.created = int64(le.Uint64(b[24:])), int64(le.Uint64(b[32:])), int64(le.Uint64(b[40:]))
	return nil
}

// createSegment durably creates the file of the empty segment s, and returns it open for writing.
func createSegment(fs vfs.FS, dir string, s *segment) (vfs.File, error) {
	f, err := fs.Create(s.path, writeCategory)
	if err != nil {
		return nil, fmt.Errorf("create segment %s: %w", s.path, err)
	}
	if err := f.Close(); err != nil {
		return nil, fmt.Errorf("create segment %s: %w", s.path, err)
	}
	f, err = fs.OpenReadWrite(s.path, writeCategory) // only this kind of handle supports WriteAt
	if err != nil {
		return nil, fmt.Errorf("open segment %s: %w", s.path, err)
	}
	_, err = f.WriteAt(s.appendHeader(nil), 0)
	if err == nil {
		err = f.Sync()
		if err == nil {
			err = kv.SyncDir(fs, dir)
		}
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("write header of segment %s: %w", s.path, err), f.Close())
	}
	s.size.Store(segmentHeader)
	return f, nil
}

// readSegment reads the header of a segment file. If the header is corrupt, the error wraps
// errSegmentHeader.
func readSegment(fs vfs.FS, path string, base int64) (*segment, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open segment %s: %w", path, err)
	}
	defer f.Close() //nolint:errcheck // read-only
	info, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("stat segment %s: %w", path, err)
	}
	s := &segment{path: path, base: base}
	s.size.Store(info.Size())
	var b [segmentHeader]byte
	n, err := f.ReadAt(b[:], 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("read segment %s: %w", path, err)
	}
	if err := s.parseHeader(b[:n]); err != nil {
		return s, fmt.Errorf("segment %s at byte 0: %w", path, err)
	}
	if s.base != base {
		return s, fmt.Errorf("segment %s has the mismatched start offset %d in its header; rename it to %s or move it elsewhere: %w",
			path, s.base, segmentName(s.base), store.ErrCorrupt)
	}
	return s, nil
}

// listSegments returns the base offsets of the segments in dir, in ascending order.
func listSegments(fs vfs.FS, dir string) ([]int64, error) {
	names, err := fs.List(dir)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", dir, err)
	}
	var bases []int64
	for _, name := range names {
		if base, ok := parseSegmentName(name); ok {
			bases = append(bases, base)
		}
	}
	slices.Sort(bases)
	return bases, nil
}

// segments is an immutable list of segments, oldest first. The last one is being written.
type segments []*segment

// find returns the index of the segment that holds offset, which must not be below the first base.
func (l segments) find(offset int64) int {
	i, found := slices.BinarySearchFunc(l, offset, func(s *segment, o int64) int {
		switch {
		case s.base < o:
			return -1
		case s.base > o:
			return 1
		}
		return 0
	})
	if found {
		return i
	}
	return i - 1
}

// end returns the offset after the last record of segment i. durable is the end of the whole log.
func (l segments) end(i int, durable int64) int64 {
	if i+1 < len(l) {
		return l[i+1].prevEnd
	}
	return durable
}

func (l segments) bytes() (total int64) {
	for _, seg := range l {
		total += seg.size.Load()
	}
	return total
}
