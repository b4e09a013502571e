package webhook

import (
	"encoding/base64"
	"io"
	"strconv"
	"unicode/utf8"
)

const (
	// pieceBytes is how much input is encoded between two checks of the buffer's size. It is a
	// multiple of 3, so that base64 pads only the last piece.
	pieceBytes = 384
	// maxOvershoot is how far the buffer can exceed its limit: an escaped piece and a field name.
	maxOvershoot = 6*pieceBytes + 256
)

// encoder writes values of any size through a buffer of limited size. encoding/json cannot do that,
// because it builds its whole output in memory. The two produce the same bytes.
type encoder struct {
	buf     []byte
	limit   int
	out     io.Writer
	flushed int64 // the number of bytes that have left buf
	err     error // of out; it ends the encoding
}

func (e *encoder) flush() {
	if e.err == nil && len(e.buf) > 0 {
		_, e.err = e.out.Write(e.buf)
	}
	e.flushed, e.buf = e.flushed+int64(len(e.buf)), e.buf[:0]
}

// makeRoom flushes a full buffer, and reports whether the output is still wanted.
func (e *encoder) makeRoom() bool {
	if len(e.buf) >= e.limit {
		e.flush()
	}
	return e.err == nil
}

// literal writes a short text that needs no escaping.
func (e *encoder) literal(s string) *encoder {
	e.makeRoom()
	e.buf = append(e.buf, s...)
	return e
}

func (e *encoder) number(n int64) { e.buf = strconv.AppendInt(e.buf, n, 10) }

func (e *encoder) raw(b []byte) {
	for len(b) > 0 && e.makeRoom() {
		n := min(len(b), e.limit-len(e.buf))
		e.buf, b = append(e.buf, b[:n]...), b[n:]
	}
}

// binary writes b as a JSON string in base64.
func (e *encoder) binary(b []byte) {
	e.buf = append(e.buf, '"')
	for len(b) > 0 && e.makeRoom() {
		n := min(len(b), pieceBytes)
		e.buf, b = base64.StdEncoding.AppendEncode(e.buf, b[:n]), b[n:]
	}
	e.buf = append(e.buf, '"')
}

// text writes b as a JSON string.
func (e *encoder) text(b []byte) {
	e.buf = append(e.buf, '"')
	for len(b) > 0 && e.makeRoom() {
		b = b[e.escapePiece(b):]
	}
	e.buf = append(e.buf, '"')
}

// escapes has an entry for each ASCII character: the letter that follows the backslash in its
// escape sequence, or a dot if it needs none.
const escapes = "uuuuuuuubtnufruuuuuuuuuuuuuuuuuu" + `.."...u.....................u.u.` +
	`............................\...` + "................................"

// escapePiece writes the characters that begin in the first piece of b, and returns their length.
func (e *encoder) escapePiece(b []byte) (n int) {
	const digits = "0123456789abcdef"
	buf, piece, copied := e.buf, b[:min(len(b), pieceBytes)], 0
	for n < len(piece) {
		r, size, letter := rune(piece[n]), 1, byte('u')
		if r < utf8.RuneSelf {
			letter = escapes[r]
			if letter == '.' {
				n++
				continue
			}
		} else {
			r, size = utf8.DecodeRune(b[n:])
			if size > 1 && r != '\u2028' && r != '\u2029' {
				n += size
				continue
			}
		}
		buf = append(append(buf, b[copied:n]...), '\\', letter)
		if letter == 'u' {
			buf = append(buf, digits[r>>12&15], digits[r>>8&15], digits[r>>4&15], digits[r&15])
		}
		n += size
		copied = n
	}
	buf = append(buf, b[copied:n]...)
	e.buf = buf
	return n
}
