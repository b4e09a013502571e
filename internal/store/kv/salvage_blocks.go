package kv

import (
	"encoding/binary"
	"hash/crc32"
	"math/bits"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Pebble's iterators cannot get past a damaged block, or open a table without its footer, so this
// file reads data blocks directly. They come first in a table, and each is followed by its type of
// compression and a checksum. The constant named format pins their layout.
const (
	dataHeaderSize = 4
	dataColumns    = 7

	columnKey      = 0
	columnTrailer  = 2
	columnValue    = 4
	columnExternal = 5 // set only for a value that the previous entry has replaced
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func isChecksum(b []byte, crc uint32) bool {
	return len(b) == 4 && binary.LittleEndian.Uint32(b) == bits.RotateLeft32(crc, 17)+0xa282ead8
}

// entry is one version of a key.
type entry struct {
	key, value []byte
	trailer    pebble.InternalKeyTrailer
}

func (e *entry) isSet() bool {
	return e.trailer.Kind() == pebble.InternalKeyKindSet || e.trailer.Kind() == pebble.InternalKeyKindSetWithDelete
}

// indexedBlocks returns the data blocks that a table's index lists.
func indexedBlocks(fsys vfs.FS, path string) (list []block.Handle, err error) {
	var opts pebble.Options
	opts.EnsureDefaults()
	err = withTable(fsys, path, opts.MakeReaderOptions(), func(r *sstable.Reader) error {
		layout, err := r.Layout()
		for i := 0; err == nil && i < len(layout.Data); i++ {
			list = append(list, layout.Data[i].Handle)
		}
		return err
	})
	return list, err
}

// searchBlocks finds the blocks of a table without an index by their checksums, up to the first
// damaged one. The last handle is empty, and stands for the rest of the file.
func searchBlocks(file *Window) (list []block.Handle) {
	var start int64
	var crc uint32
	for pos := int64(0); pos+block.TrailerLen <= file.Size; pos++ {
		b := file.At(pos, block.TrailerLen)
		crc = ^(castagnoli[byte(^crc)^b[0]] ^ ^crc>>8)
		if b[0] <= byte(block.MinLZCompressionIndicator) && isChecksum(b[1:], crc) {
			list = append(list, block.Handle{Offset: uint64(start), Length: uint64(pos - start)})
			start, pos, crc = pos+block.TrailerLen, pos+block.TrailerLen-1, 0
		}
	}
	return append(list, block.Handle{Offset: uint64(start)})
}

// decodeBlock verifies a block and its trailer. An intact block has no entries if it is not a data
// block. The entries do not alias b.
func decodeBlock(b []byte) (entries []entry, intact bool) {
	n := len(b) - block.TrailerLen
	if n <= 0 || !isChecksum(b[n+1:], crc32.Checksum(b[:n+1], castagnoli)) {
		return nil, false
	}
	defer func() { _ = recover() }() // Pebble's decoders panic if they get another kind of block
	compression := block.CompressionIndicator(b[n])
	size, err := block.DecompressedLen(compression, b[:n])
	if err != nil {
		return nil, false
	}
	data := make([]byte, size, size+16) // the allocator does not align smaller objects
	if block.DecompressInto(compression, b[:n], data) != nil {
		return nil, false
	}
	if h := colblk.DecodeHeader(data[dataHeaderSize:cap(data)]); h.Version != colblk.Version1 || h.Columns != dataColumns {
		return nil, true
	}
	var d colblk.BlockDecoder
	d.Init(data, dataHeaderSize)
	keys, trailers, values, external := d.PrefixBytes(columnKey), d.Uints(columnTrailer), d.RawBytes(columnValue), d.Bitmap(columnExternal)
	for i := range d.Rows() {
		if !external.At(i) {
			entries = append(entries, entry{keys.At(i), values.At(i), pebble.InternalKeyTrailer(trailers.At(i))})
		}
	}
	return entries, true
}
