package message

import (
	"encoding/binary"
	"errors"
	"slices"
)

// The layout of an LZ4 frame, in little-endian order, as Java's LZ4FrameOutputStream writes it for
// RocketMQ:
//
//	magic             4  0x184D2204
//	FLG               1  version 01, independent blocks, and flags for the optional fields
//	BD                1  maximum block size
//	content size      8  if enabled in FLG
//	header checksum   1
//	blocks               4-byte length (top bit: uncompressed), data, optional 4-byte checksum
//	end mark          4  0
//	content checksum  4  if enabled in FLG
//
// We implement the decoder ourselves for two reasons. It only needs to support what Java reads
// (LZ4FrameInputStream: independent blocks and no dictionary). And it must limit the output size,
// whereas a library first allocates twice the 4 MiB block size that Java declares for every body.
// Checksums are not verified, because the CRC of the message already covers these bytes.
const (
	lz4Magic       = 0x184D2204
	lz4Version     = 0xC0 // mask for the version in FLG, which must be 01
	lz4Independent = 1 << 5
	lz4BlockHash   = 1 << 4
	lz4ContentSize = 1 << 3
	lz4Reserved    = 1<<1 | 1<<0 // a reserved bit, and the dictionary flag
	lz4Stored      = 1 << 31     // set in a block's length if the block is uncompressed
	lz4MinMatch    = 4
)

var errLZ4 = errors.New("invalid LZ4 frame")

// appendLZ4 decompresses the frame in src, and appends at most limit bytes to the empty slice dst.
// Any bytes after the frame are ignored. It returns the buffer even after an error, so that it can
// be reused.
func appendLZ4(dst, src []byte, limit int) ([]byte, error) {
	flags, src, ok := lz4Header(src)
	if !ok {
		return dst, errLZ4
	}
	for {
		if len(src) < 4 {
			return dst, errLZ4
		}
		size := binary.LittleEndian.Uint32(src)
		src = src[4:]
		if size == 0 {
			return dst, nil
		}
		n := int64(size &^ lz4Stored)
		if n > int64(len(src)) {
			return dst, errLZ4
		}
		block := src[:n]
		src = src[n:]
		var err error
		if size&lz4Stored != 0 {
			dst, err = appendLimited(dst, block, limit)
		} else {
			dst, err = appendLZ4Block(dst, block, limit)
		}
		if err != nil {
			return dst, err
		}
		if flags&lz4BlockHash != 0 {
			if len(src) < 4 {
				return dst, errLZ4
			}
			src = src[4:]
		}
	}
}

// lz4Header parses the frame header, and returns the flags and the remaining bytes.
func lz4Header(src []byte) (flags byte, rest []byte, ok bool) {
	if len(src) < 7 || binary.LittleEndian.Uint32(src) != lz4Magic {
		return 0, nil, false
	}
	flags = src[4]
	if flags&lz4Version != 1<<6 || flags&lz4Independent == 0 || flags&lz4Reserved != 0 {
		return 0, nil, false
	}
	n := 7
	if flags&lz4ContentSize != 0 {
		n += 8
	}
	if len(src) < n {
		return 0, nil, false
	}
	return flags, src[n:], true
}

// appendLZ4Block decompresses one block. A block is a series of sequences, each of which consists
// of literals and a match that copies earlier output. The last sequence has only literals.
func appendLZ4Block(dst, src []byte, limit int) ([]byte, error) {
	start := len(dst) // Blocks are independent, so a match cannot reach before this point.
	for len(src) > 0 {
		token := src[0]
		literals, rest, ok := lz4Length(int(token>>4), src[1:])
		if !ok || literals > len(rest) {
			return dst, errLZ4
		}
		var err error
		dst, err = appendLimited(dst, rest[:literals], limit)
		if err != nil {
			return dst, err
		}
		src = rest[literals:]
		if len(src) == 0 {
			return dst, nil
		}
		if len(src) < 2 {
			return dst, errLZ4
		}
		back := int(binary.LittleEndian.Uint16(src))
		match, rest, ok := lz4Length(int(token&15), src[2:])
		if !ok || back == 0 || back > len(dst)-start {
			return dst, errLZ4
		}
		src = rest
		dst, err = appendMatch(dst, back, match+lz4MinMatch, limit)
		if err != nil {
			return dst, err
		}
	}
	return dst, errLZ4 // A block must end with literals, even if there are zero of them.
}

// lz4Length decodes an extended length. If n is 15, the following bytes are added to it, up to and
// including the first byte that is not 255.
func lz4Length(n int, src []byte) (length int, rest []byte, ok bool) {
	if n < 15 {
		return n, src, true
	}
	for i, b := range src {
		n += int(b) // at most 255 times the length of src
		if b != 255 {
			return n, src[i+1:], true
		}
	}
	return 0, nil, false
}

// appendLimited appends b to dst, unless the result would exceed limit.
func appendLimited(dst, b []byte, limit int) ([]byte, error) {
	if len(b) > limit-len(dst) {
		return dst, ErrTooLarge
	}
	return append(dst, b...), nil
}

// appendMatch appends n bytes to dst, copied from earlier in dst, unless the result would exceed
// limit. back is the distance from the end of dst to the start of the source. The source may
// overlap the bytes being appended.
func appendMatch(dst []byte, back, n, limit int) ([]byte, error) {
	if n > limit-len(dst) {
		return dst, ErrTooLarge
	}
	from := len(dst) - back
	dst = slices.Grow(dst, n)
	for n > 0 { // Each iteration doubles the number of bytes that are available to copy.
		k := min(n, len(dst)-from)
		dst = append(dst, dst[from:from+k]...)
		n -= k
	}
	return dst, nil
}
