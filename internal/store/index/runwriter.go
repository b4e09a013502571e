package index

import (
	"encoding/binary"
	"errors"
	"math/bits"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// runWriter writes the file of a run, in the format described in run.go. Lists must be written in
// the order of their terms. Write errors are reported only by the finish method. The writer's
// memory use does not depend on the size of the run.
type runWriter struct {
	footer          *footer
	directory, data output

	bucketNumber uint64
	bucket       []byte // space for the checksum, followed by the list heads

	// The fields below describe the list that is being written.
	start   int64   // file position of its first block
	block   []byte  // space for the block header, followed by postings
	end     uint32  // end of the last posting in block
	pending posting // last posting, which may still be extended; may be empty
	topics  []byte  // see listHead.topics
	tooMany bool    // the list has too many topics to record them
}

// output is a buffered writer that writes sequentially from a given file position.
type output struct {
	file vfs.File
	pos  int64 // file position of buf
	buf  []byte
	err  error
}

func (o *output) end() int64 { return o.pos + int64(len(o.buf)) }

func (o *output) write(b []byte) {
	o.buf = append(o.buf, b...)
	if len(o.buf) >= 128<<10 {
		o.flush()
	}
}

func (o *output) flush() {
	if o.err == nil {
		_, o.err = o.file.WriteAt(o.buf, o.pos)
	}
	o.pos, o.buf = o.end(), o.buf[:0]
}

// newRunWriter returns a writer for at most maxLists lists. It fills in f as it writes.
func newRunWriter(file vfs.File, f *footer, maxLists uint64) *runWriter {
	f.buckets = maxLists/listsPerBucket + 1
	return &runWriter{
		footer:    f,
		directory: output{file: file},
		data:      output{file: file, pos: int64(f.buckets) * directoryEntry},
		bucket:    make([]byte, 4, 1024),
		block:     make([]byte, blockHeader, blockSize),
	}
}

func (w *runWriter) beginList(t term) {
	w.writeBucketsBelow(w.footer.bucketOf(t))
	w.start, w.topics, w.tooMany = w.data.end(), w.topics[:0], false
}

// addTopics adds the topics of an input list to the list that is being written.
func (w *runWriter) addTopics(topics []byte) {
	w.tooMany = w.tooMany || len(topics) == 0
	for known := len(w.topics); len(topics) > 0 && !w.tooMany; topics = topics[termBytes:] {
		t, i := [termBytes]byte(topics), 0
		for i < known && [termBytes]byte(w.topics[i:]) != t {
			i += termBytes
		}
		if i == known {
			w.topics = append(w.topics, t[:]...)
			w.tooMany = len(w.topics) > maxTopics*termBytes
		}
	}
}

// addPostings adds postings to the list, adding shift to each offset.
func (w *runWriter) addPostings(all []posting, shift uint32) {
	for _, p := range all {
		if p.from+shift != w.pending.to {
			w.encodePending()
			w.pending.from = p.from + shift
		}
		w.pending.to = p.to + shift
	}
}

func (w *runWriter) encodePending() {
	const maxPosting = 2 * binary.MaxVarintLen32
	if w.pending.to == 0 {
		return
	}
	if len(w.block)+maxPosting > blockSize {
		w.writeBlock(blockSize)
	}
	w.block = appendPosting(w.block, w.pending, w.end)
	w.end, w.pending = w.pending.to, posting{}
}

// writeBlock writes w.block, padded to the given size.
func (w *runWriter) writeBlock(size int) {
	b := w.block[:size]
	clear(b[len(w.block):])
	binary.LittleEndian.PutUint16(b[4:], uint16(len(w.block)-blockHeader))
	binary.LittleEndian.PutUint32(b, w.footer.blockSum(w.data.end(), b[4:]))
	w.data.write(b)
	w.block, w.end = w.block[:blockHeader], 0
}

func (w *runWriter) endList(t term, span uint32) {
	w.encodePending()
	b := binary.AppendUvarint(appendTerm(w.bucket, t), uint64(span))
	if postings := w.block[blockHeader:]; w.data.end() == w.start && len(postings) <= maxShortList {
		b = append(binary.AppendUvarint(b, uint64(len(postings))<<1), postings...)
		w.block, w.end = w.block[:blockHeader], 0
	} else {
		w.writeBlock(len(w.block))
		b = binary.AppendUvarint(b, uint64(w.data.end()-w.start)<<1|1)
		b = binary.AppendUvarint(b, uint64(w.start))
	}
	if w.tooMany {
		w.topics = w.topics[:0]
	}
	w.bucket = append(append(b, byte(len(w.topics)/termBytes)), w.topics...)
	w.footer.lists++
}

// moveShortList copies a short list that does not have to be merged with any other. This is the
// common case when there are many topics, and only the first posting needs to be re-encoded.
func (w *runWriter) moveShortList(h *listHead, to target) {
	w.writeBucketsBelow(w.footer.bucketOf(h.term))
	d := decoder{b: h.short}
	first := d.uvarint() + uint64(to.shift)<<1
	size := (bits.Len64(first|1)+6)/7 + len(d.b)
	b := binary.AppendUvarint(appendTerm(w.bucket, h.term), uint64(to.span))
	b = append(binary.AppendUvarint(binary.AppendUvarint(b, uint64(size)<<1), first), d.b...)
	w.bucket = append(append(b, byte(len(h.topics)/termBytes)), h.topics...)
	w.footer.lists++
}

func (w *runWriter) writeBucketsBelow(number uint64) {
	for ; w.bucketNumber < number; w.bucketNumber++ {
		binary.LittleEndian.PutUint32(w.bucket, w.footer.bucketSum(w.bucketNumber, w.bucket[4:]))
		var entry [directoryEntry]byte
		binary.LittleEndian.PutUint64(entry[:], uint64(w.data.end())<<24|uint64(len(w.bucket)))
		w.directory.write(entry[:])
		w.data.write(w.bucket)
		w.bucket = w.bucket[:4]
	}
}

// finish completes the file and returns its size.
func (w *runWriter) finish() (int64, error) {
	w.writeBucketsBelow(w.footer.buckets)
	w.directory.flush()
	w.data.write(w.footer.encode())
	w.data.flush()
	return w.data.end(), errors.Join(w.directory.err, w.data.err)
}
