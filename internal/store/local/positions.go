package local

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// The view has a sparse index from offsets to file positions. It has one entry per block of 128
// offsets, which holds the position of every eighth record, or 0 if that offset does not exist:
//
//	[version 2][16 positions of 4 bytes, little endian]
//
// A version 1 entry (storage formats 1 and 2) has only the first position, followed by bytes that
// are ignored.
const (
	blockShift = 7
	blockMask  = 1<<blockShift - 1
	markStride = 8

	marksVersion = 2
)

// marks holds the indexed file positions of one block of offsets.
type marks struct {
	block     int64
	positions [(1 << blockShift) / markStride]uint32
}

// add records the file position of a record, and reports whether that completes the block. Records
// must be added in order.
func (m *marks) add(offset, pos int64) (complete bool) {
	if block := offset >> blockShift; block != m.block {
		*m = marks{block: block}
	}
	if offset%markStride == 0 {
		m.positions[offset&blockMask/markStride] = uint32(pos)
	}
	return offset&blockMask == blockMask && m.positions[0] != 0
}

func (m *marks) key() []byte { return view.NumberKey(keyMarks, m.block, "") }

func (m *marks) encode() []byte {
	b := append(make([]byte, 0, 1+4*len(m.positions)), marksVersion)
	for _, pos := range m.positions {
		b = binary.LittleEndian.AppendUint32(b, pos)
	}
	return b
}

// parseMarks decodes an index entry. An entry that it cannot decode yields no positions.
func parseMarks(block int64, b []byte) marks {
	m := marks{block: block}
	n := 0
	switch {
	case len(b) >= 5 && b[0] == 1:
		n = 1
	case len(b) == 1+4*len(m.positions) && b[0] == marksVersion:
		n = len(m.positions)
	}
	for i := range n {
		m.positions[i] = binary.LittleEndian.Uint32(b[1+4*i:])
	}
	return m
}

// nearest returns the offset and file position of the last indexed record between base and offset,
// inclusive. It returns the offset -1 if there is none.
func (m *marks) nearest(base, offset int64) (near, pos int64) {
	for i := len(m.positions) - 1; i >= 0; i-- {
		near, pos = m.block<<blockShift+int64(i)*markStride, int64(m.positions[i])
		if near >= base && near <= offset && pos >= segmentHeader {
			return near, pos
		}
	}
	return -1, 0
}

// findMarks returns the last index entry of the blocks numbered low through high.
func (v *sessionView) findMarks(low, high int64) (m marks, err error) {
	if low > high {
		return m, nil
	}
	it, err := v.db.NewIter(&pebble.IterOptions{
		LowerBound: view.NumberKey(keyMarks, low, ""), UpperBound: view.NumberKey(keyMarks, high+1, ""),
	})
	if err == nil {
		if it.Last() {
			block, _ := view.SplitNumber(it.Key())
			var value []byte
			value, err = it.ValueAndErr()
			m = parseMarks(block, value)
		}
		err = errors.Join(err, it.Close())
	}
	if err != nil {
		return m, fmt.Errorf("read record positions from the view: %w", err)
	}
	return m, nil
}

// seek moves r to the record at offset.
func (r *scanner) seek(offset int64) error {
	err := r.seekByMarks(offset)
	if err != nil && r.damage != r.segs[r.seg].damage.Load() { // the damage may be before offset
		return r.seekFrom(offset, -1, 0)
	}
	return err
}

func (r *scanner) seekByMarks(offset int64) (err error) {
	if r.file != nil && offset >= r.offset && offset-r.offset < markStride {
		return r.seekFrom(offset, -1, 0)
	}
	base, block := r.segs[max(r.segs.find(offset), 0)].base, offset>>blockShift
	if r.marks.block != block || r.marks.positions[0] == 0 {
		r.marks, err = r.view.findMarks(base>>blockShift, block)
		if err != nil {
			return err
		}
	}
	near, pos := r.marks.nearest(base, offset)
	return r.seekFrom(offset, near, pos)
}
