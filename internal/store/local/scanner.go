package local

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// A scanner starts with small reads, because it may need only one record. The read size then
// doubles until it reaches scanChunk.
const (
	minReadAhead = 2 << 10
	scanChunk    = 128 << 10
)

// scanner reads records from segments in order and verifies them. After an error, it must be
// moved with seek. It is not safe for concurrent use.
type scanner struct {
	fs   vfs.FS
	salt uint32
	segs segments
	end  int64        // offset at which to stop
	view *sessionView // has the file positions for seek
	// examiner is asked to map a segment in which a read has failed.
	examiner interface {
		examine(seg *segment, seen *segmentMap, cause error) error
	}

	seg    int // index of the open segment
	file   vfs.File
	damage *segmentMap // of that segment, when it was opened
	size   int64       // readable size of the open segment
	offset int64       // offset of the next record
	pos    int64       // file position of the next record
	buf    []byte
	bufPos int64 // file position of the start of buf
	ahead  int   // size of the next read
	bytes  int64 // total bytes read from files, by which callers limit their work
	marks  marks // cached index entry of the last seek
}

// corruption is an error that describes corrupt data in a segment.
type corruption struct {
	path   string
	pos    int64
	offset int64
	next   int64 // the offset at which reading can continue
	reason string
}

// Error implements error.
func (c *corruption) Error() string {
	return fmt.Sprintf("segment %s, byte %d, offset %d: %s", c.path, c.pos, c.offset, c.reason)
}

// Unwrap returns store.ErrCorrupt.
func (c *corruption) Unwrap() error { return store.ErrCorrupt }

func (r *scanner) close() {
	if r.file != nil {
		r.file.Close() //nolint:errcheck,gosec // read-only
		r.file = nil
	}
}

// open opens segment i and moves the scanner to its first record.
func (r *scanner) open(i int) error {
	r.close()
	seg := r.segs[i]
	r.seg, r.size, r.damage = i, seg.size.Load(), seg.damage.Load()
	r.offset, r.pos, r.buf = seg.base, segmentHeader, r.buf[:0]
	f, err := r.fs.Open(seg.path)
	if err != nil {
		return r.explain(fmt.Errorf("open segment %s: %w", seg.path, err))
	}
	r.file = f
	return nil
}

// explain handles a failure to read the current record. It returns a corruption only if the record
// is in a hole, so that no caller skips records because of a single bad read.
func (r *scanner) explain(err error) error {
	if !errors.Is(err, store.ErrCorrupt) && !errors.Is(err, fs.ErrNotExist) && !kv.IsUnreadable(err) {
		return err
	}
	seg := r.segs[r.seg]
	r.close()
	if seg.lostAt(r.offset) == nil {
		if err := r.examiner.examine(seg, r.damage, err); err != nil {
			return err
		}
	}
	if lost := seg.lostAt(r.offset); lost != nil {
		return lost
	}
	return errReadAgain(err)
}

// seekFrom moves the scanner to the record at offset. The other two arguments are a hint:
// nearOffset is the offset of that record or of an earlier one in the same segment, and near is its
// file position. A nearOffset below the start of the segment means that there is no hint.
func (r *scanner) seekFrom(offset, nearOffset, near int64) error {
	i := max(r.segs.find(offset), 0)
	if i+1 < len(r.segs) && offset >= r.segs[i+1].prevEnd { // no record has this offset
		return r.open(i + 1)
	}
	if lost := r.segs[i].lostAt(offset); lost != nil {
		return lost
	}
	if r.file == nil || r.seg != i || r.offset > offset {
		if err := r.open(i); err != nil {
			return err
		}
	}
	r.damage = r.segs[i].damage.Load()
	if r.damage != nil {
		at := r.damage.nearest(offset)
		nearOffset, near = at.offset, at.pos
	}
	if nearOffset > r.offset {
		r.offset, r.pos = nearOffset, near
	}
	for r.offset < offset && r.offset < r.segs.end(i, r.end) {
		h, err := r.header()
		if err != nil {
			return err
		}
		r.skip(&h)
	}
	if near != 0 && r.offset == nearOffset && offset < r.end { // a wrong hint must fail here
		_, err := r.header()
		return err
	}
	return nil
}

// next returns the next record, or io.EOF at the end. body is valid until the next call.
func (r *scanner) next() (h header, body []byte, err error) {
	h, err = r.peek()
	if err == nil {
		body, err = r.body(&h)
	}
	return h, body, err
}

// eachIntact calls visit for the records from an offset up to the end of r, and skips the holes.
// Any error from visit ends the iteration and is returned.
func (r *scanner) eachIntact(from int64, visit func(h *header, body []byte) error) error {
	var h header
	var body []byte
	for from < r.end {
		err := r.seek(from)
		for err == nil {
			h, body, err = r.next()
			if err == nil {
				if err := visit(&h, body); err != nil {
					return err
				}
			}
		}
		bad, ok := err.(*corruption) //nolint:errorlint // a refusal wraps the corruption that it is about
		if !ok {
			return ignore(err, io.EOF)
		}
		from = bad.next
	}
	return nil
}

// peek returns the header of the next record, or io.EOF at the end.
func (r *scanner) peek() (h header, err error) {
	for r.file == nil || r.offset >= min(r.segs.end(r.seg, r.end), r.end) {
		if r.offset >= r.end { // the last segment reaches up to r.end, so any other has a successor
			return h, io.EOF
		}
		if err := r.open(r.seg + 1); err != nil {
			return h, err
		}
	}
	return r.header()
}

// body returns the body of the record whose header peek returned, and moves past the record.
func (r *scanner) body(h *header) ([]byte, error) {
	body, err := r.checkedBody(h)
	if err == nil {
		r.skip(h)
	}
	return body, err
}

// ownBody returns the body of the record whose header peek returned, in a new allocation that the
// caller may keep.
func (r *scanner) ownBody(h *header) ([]byte, error) {
	buf, bufPos := r.buf, r.bufPos
	defer func() { r.buf, r.bufPos = buf, bufPos }()
	r.buf = nil
	return r.checkedBody(h)
}

func (r *scanner) checkedBody(h *header) ([]byte, error) {
	rec, err := r.fill(int(h.size()))
	if err != nil {
		return nil, err
	}
	if !h.bodyOK(rec[recordHeader:], r.salt) {
		return nil, r.corrupt("checksum mismatch in the record body")
	}
	return rec[recordHeader:], nil
}

func (r *scanner) skip(h *header) {
	r.offset++
	r.pos += h.size()
}

// header reads the header of the next record.
func (r *scanner) header() (h header, err error) {
	b, err := r.fill(recordHeader)
	if err != nil {
		return h, err
	}
	h, ok := parseHeader(b, r.salt)
	switch {
	case !ok:
		return h, r.corrupt("checksum mismatch in the record header")
	case h.offset != r.offset:
		return h, r.corrupt(fmt.Sprintf("record has the unexpected offset %d", h.offset))
	case h.size() > maxRecordLimit:
		return h, r.corrupt(fmt.Sprintf("record size of %d bytes exceeds the limit", h.size()))
	}
	return h, nil
}

// fill returns n bytes from the current file position. They are valid until the next call.
func (r *scanner) fill(n int) ([]byte, error) {
	from := r.pos - r.bufPos
	isBuffered := from >= 0 && from+int64(n) <= int64(len(r.buf))
	if isBuffered {
		return r.buf[from : from+int64(n)], nil
	}
	if r.pos+int64(n) > r.size {
		return nil, r.corrupt(fmt.Sprintf("file ends at byte %d, in the middle of a record", r.size))
	}

	ahead := min(max(r.ahead, minReadAhead), scanChunk)
	r.ahead = 2 * ahead
	want := int(min(int64(max(n, ahead)), r.size-r.pos))
	if cap(r.buf) < want {
		r.buf = make([]byte, want)
	}

	got, err := r.file.ReadAt(r.buf[:want], r.pos)
	if got < n && kv.IsUnreadable(err) { // the bad block may be in the part that was read ahead
		got, err = r.file.ReadAt(r.buf[:n], r.pos)
	}
	r.buf, r.bufPos = r.buf[:got], r.pos
	r.bytes += int64(got)
	if got >= n {
		return r.buf[:n], nil
	}

	// Callers would take io.EOF for the end of the log, and skip the missing records silently.
	r.buf = r.buf[:0]
	if err == nil || errors.Is(err, io.EOF) {
		return nil, r.corrupt(fmt.Sprintf("file ends at byte %d, in the middle of a record", r.pos+int64(got)))
	}
	return nil, r.explain(fmt.Errorf("read segment %s at byte %d: %w", r.segs[r.seg].path, r.pos, err))
}

// malformed returns the error for the record that was just read, whose checksums match but whose
// content cannot be decoded.
func (r *scanner) malformed(h *header, err error) error {
	return &corruption{path: r.segs[r.seg].path, pos: r.pos - h.size(), offset: h.offset, next: h.offset + 1, reason: err.Error()}
}

func (r *scanner) corrupt(what string) error {
	return r.explain(&corruption{path: r.segs[r.seg].path, pos: r.pos, offset: r.offset, reason: what})
}

// ignore returns err, unless it is the expected error.
func ignore(err, expected error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}
