package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"math/bits"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A run is an immutable file with the posting lists of some spans. It is a hash table whose buckets
// are in the order of their terms, so runs can be merged in one sequential pass.
//
//	directory  for each bucket 8 bytes: its position (40 bits) and its length (24 bits)
//	data       buckets, each preceded by the blocks of its long lists
//	footer     varints: version, seed, nonce, level, lists, buckets, and the spans
//	trailer    length of the footer (4 bytes), checksum of the footer (4 bytes)
//
//	bucket     checksum (4 bytes), list heads
//	list head  term (6 bytes), varints: span number, size<<1 | long; then the postings of a short
//	           list, or a varint with the position of a long one; then the number of its topics (1
//	           byte) and their terms
//	block      checksum (4 bytes), length of the postings (2 bytes), postings, padding to blockSize
//	postings   varints: distance from the previous one<<1 | has length; then length-2 if it has one
//
// Numbers are little endian. The first posting of a block is relative to the start of the span, so
// a long list can be searched without a skip table. Checksums start from the run's nonce and the
// number of the bucket or the position of the block. Data in the wrong place therefore fails them.
const (
	runVersion = 1
	// addressesVersion replaces runVersion in an index with Options.HasAddresses. The runs of
	// rocketmqtt 0.8 list only the first topic of each record, and must not be used there.
	addressesVersion = 2

	directoryEntry = 8
	listsPerBucket = 8
	maxShortList   = 48
	blockSize      = 512
	blockHeader    = 6
	trailerSize    = 8
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	errDamaged = errors.New("damaged index file")
)

type run struct {
	id runID
	footer
	size int64
	file vfs.File

	// Index.mu guards the fields below.
	users   int  // lookups and merges that are reading the file
	merging bool // the run is an input of a merge
	retired bool // removed from the index; the last user closes the file
}

// runID identifies a run by the numbers of the first and last memtables that went into it.
// Memtables are numbered consecutively. If a crash leaves both the inputs and the output of a merge
// on disk, the IDs distinguish them.
type runID struct{ first, last uint64 }

func (id runID) fileName() string { return fmt.Sprintf("%010d-%010d.run", id.first, id.last) }

func parseRunID(name string) (id runID, ok bool) {
	_, err := fmt.Sscanf(name, "%d-%d.run", &id.first, &id.last)
	return id, err == nil && id.fileName() == name
}

type footer struct {
	hasAddresses bool // see Options.HasAddresses

	hasher  hasher
	nonce   uint64
	level   uint64 // 0 for a flushed memtable; a merge adds 1
	lists   uint64
	buckets uint64
	spans   []*span
}

func (f *footer) bucketOf(t term) uint64 {
	bucket, _ := bits.Mul64(uint64(t)<<(64-termBits), f.buckets)
	return bucket
}

func (f *footer) bucketSum(bucket uint64, b []byte) uint32 {
	// The sum is never 0, so that zeroed data fails the check.
	return crc32.Update(uint32(f.nonce+bucket), castagnoli, b) | 1
}

func (f *footer) blockSum(pos int64, b []byte) uint32 {
	return crc32.Update(uint32(f.nonce>>32)+uint32(pos), castagnoli, b) | 1
}

// encode returns the footer and the trailer.
func (f *footer) encode() []byte {
	var b []byte
	put := func(values ...uint64) {
		for _, v := range values {
			b = binary.AppendUvarint(b, v)
		}
	}
	version := uint64(runVersion)
	if f.hasAddresses {
		version = addressesVersion
	}
	put(version, uint64(f.hasher), f.nonce, f.level, f.lists, f.buckets)
	for _, s := range f.spans {
		put(uint64(s.queue), uint64(s.From), uint64(s.To), uint64(s.witness.offset+1), s.witness.sum)
	}
	sum := crc32.Checksum(b, castagnoli)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(b)))
	return binary.LittleEndian.AppendUint32(b, sum)
}

// readFooter fills r.footer from the file.
func (r *run) readFooter() error {
	w := window{run: r}
	trailer, err := w.read(r.size-trailerSize, trailerSize)
	if err != nil {
		return err
	}
	size, sum := int64(binary.LittleEndian.Uint32(trailer)), binary.LittleEndian.Uint32(trailer[4:])
	b, err := w.read(r.size-trailerSize-size, size)
	if err != nil {
		return err
	}
	d := decoder{b: b}
	version := d.uvarint()
	if crc32.Checksum(b, castagnoli) != sum || (version != runVersion && version != addressesVersion) {
		return errDamaged
	}
	r.footer = footer{hasher: hasher(d.uvarint()), nonce: d.uvarint(), level: d.uvarint(), lists: d.uvarint(), buckets: d.uvarint()}
	r.hasAddresses = version == addressesVersion
	for len(d.b) > 0 {
		s := &span{run: r, number: uint32(len(r.spans)), queue: store.Queue(d.uvarint())}
		s.Range = Range{int64(d.uvarint()), int64(d.uvarint())}
		s.witness = witness{int64(d.uvarint()) - 1, d.uvarint()}
		d.failed = d.failed || s.From < 0 || s.From >= s.To
		r.spans = append(r.spans, s)
	}
	if d.failed || r.buckets == 0 || r.buckets > uint64(r.size)/directoryEntry || r.lists > uint64(r.size) {
		return errDamaged
	}
	return nil
}

// window reads parts of a run through a buffer. A result is valid until the next read.
type window struct {
	run   *run
	ahead int64 // minimum size of a read, for sequential access
	pos   int64
	buf   []byte
}

func (w *window) read(pos, n int64) ([]byte, error) {
	if pos < 0 || n < 0 || n > w.run.size-pos {
		return nil, errDamaged
	}
	if pos < w.pos || pos+n > w.pos+int64(len(w.buf)) {
		size := int(min(max(n, w.ahead), w.run.size-pos))
		w.pos, w.buf = pos, slices.Grow(w.buf[:0], size)[:size]
		if got, err := w.run.file.ReadAt(w.buf, pos); got < size {
			w.buf = w.buf[:0]
			return nil, err
		}
	}
	return w.buf[pos-w.pos:][:n], nil
}

// listHead locates the posting list of a term in a span.
type listHead struct {
	term  term
	span  uint32
	size  int64  // in bytes
	pos   int64  // file position of a long list
	short []byte // the postings of a short list; nil for a long one

	// topics holds the encoded terms of the list's distinct topics, if the list is for a topic
	// level. It is empty for other kinds of lists, and if there are more than maxTopics topics.
	topics []byte
}

func appendTerm(b []byte, t term) []byte {
	return binary.LittleEndian.AppendUint16(binary.LittleEndian.AppendUint32(b, uint32(t)), uint16(t>>32))
}

// readBucket appends the list heads of a bucket to dst. They alias the buffer of the given window.
func (r *run) readBucket(dst []listHead, bucket uint64, directory, data *window) ([]listHead, error) {
	b, err := directory.read(int64(bucket)*directoryEntry, directoryEntry)
	if err != nil {
		return nil, err
	}
	entry := binary.LittleEndian.Uint64(b)
	b, err = data.read(int64(entry>>24), int64(entry&0xFFFFFF))
	if err != nil {
		return nil, err
	}
	if len(b) < 4 || binary.LittleEndian.Uint32(b) != r.bucketSum(bucket, b[4:]) {
		return nil, errDamaged
	}
	d := decoder{b: b[4:]}
	for len(d.b) > 0 {
		t, number, size := d.term(), d.uvarint(), d.uvarint()
		dst = append(dst, listHead{})
		h := &dst[len(dst)-1]
		h.term, h.span, h.size = t, uint32(number), int64(size>>1)
		if size&1 == 0 {
			h.short = d.bytes(size >> 1)
		} else {
			h.pos = int64(d.uvarint())
		}
		h.topics = d.bytes(min(d.uvarint(), maxTopics+1) * termBytes)
		if d.failed || number >= uint64(len(r.spans)) || h.size == 0 || h.size > r.size {
			return nil, errDamaged
		}
	}
	return dst, nil
}

// blocks returns the number of blocks in the list. A short list counts as one block.
func (h *listHead) blocks() int64 { return (h.size + blockSize - 1) / blockSize }

// readPostings decodes one block of a list into dst. The result is never empty.
func (r *run) readPostings(dst []posting, h *listHead, block int64, data *window) ([]posting, error) {
	if h.short != nil {
		return decodePostings(dst, h.short)
	}
	pos := h.pos + block*blockSize
	b, err := data.read(pos, min(blockSize, h.size-block*blockSize))
	if err != nil {
		return nil, err
	}
	if len(b) < blockHeader || binary.LittleEndian.Uint32(b) != r.blockSum(pos, b[4:]) {
		return nil, errDamaged
	}
	d := decoder{b: b[blockHeader:]}
	return decodePostings(dst, d.bytes(uint64(binary.LittleEndian.Uint16(b[4:]))))
}

func appendPosting(b []byte, p posting, previousEnd uint32) []byte {
	distance := uint64(p.from-previousEnd) << 1
	if p.to == p.from+1 {
		return binary.AppendUvarint(b, distance)
	}
	return binary.AppendUvarint(binary.AppendUvarint(b, distance|1), uint64(p.to-p.from-2))
}

func decodePostings(dst []posting, b []byte) ([]posting, error) {
	dst = dst[:0]
	d := decoder{b: b}
	for end := uint64(0); len(d.b) > 0; {
		v := d.uvarint()
		from, length := end+v>>1, uint64(1)
		if v&1 != 0 {
			length = min(d.uvarint(), math.MaxUint32) + 2
		}
		end = from + length
		if end > maxSpan {
			return nil, errDamaged
		}
		dst = append(dst, posting{uint32(from), uint32(end)})
	}
	if d.failed || len(dst) == 0 {
		return nil, errDamaged
	}
	return dst, nil
}

// decoder consumes a buffer. After an error it is empty and returns zeros.
type decoder struct {
	b      []byte
	failed bool
}

func (d *decoder) uvarint() uint64 {
	if len(d.b) > 0 && d.b[0] < 0x80 {
		v := d.b[0]
		d.b = d.b[1:]
		return uint64(v)
	}
	v, n := binary.Uvarint(d.b)
	if n <= 0 {
		d.b, d.failed = nil, true
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *decoder) bytes(n uint64) []byte {
	if n > uint64(len(d.b)) {
		d.b, d.failed = nil, true
		return nil
	}
	b := d.b[:n]
	d.b = d.b[n:]
	return b
}

func (d *decoder) term() term {
	b := d.bytes(termBytes)
	if b == nil {
		return 0
	}
	return term(binary.LittleEndian.Uint32(b)) | term(binary.LittleEndian.Uint16(b[4:]))<<32
}

// runScanner implements scanner for a run.
type runScanner struct {
	run                       *run
	bucket                    uint64
	directory, buckets, lists window
	heads                     []listHead
	postings                  []posting
}

func newRunScanner(r *run) *runScanner {
	w := window{run: r, ahead: 64 << 10}
	return &runScanner{run: r, directory: w, buckets: w, lists: w}
}

func (s *runScanner) next() (heads []listHead, err error) {
	s.heads = s.heads[:0]
	for ; len(s.heads) == 0 && s.bucket < s.run.buckets && err == nil; s.bucket++ {
		s.heads, err = s.run.readBucket(s.heads, s.bucket, &s.directory, &s.buckets)
	}
	return s.heads, s.run.blame(err)
}

func (s *runScanner) copyList(h *listHead, w *runWriter, shift uint32) (err error) {
	for block := range h.blocks() {
		s.postings, err = s.run.readPostings(s.postings, h, block, &s.lists)
		if err != nil {
			return s.run.blame(err)
		}
		w.addPostings(s.postings, shift)
	}
	return nil
}

// readError is an error that identifies the run that could not be read.
type readError struct {
	run *run
	err error
}

func (e *readError) Error() string { return e.err.Error() }

func (r *run) blame(err error) error {
	if err == nil {
		return nil
	}
	return &readError{r, err}
}
