package userfile

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
	"strings"
)

// lineReader reads lines that end with LF, CRLF or CR.
type lineReader struct {
	scanner *bufio.Scanner
	number  int32 // of the last line
	repeat  bool
}

func newLineReader(in io.Reader) *lineReader {
	l := &lineReader{scanner: bufio.NewScanner(in)}
	l.scanner.Buffer(nil, maxRow)
	l.scanner.Split(splitLine)
	return l
}

func splitLine(data []byte, atEOF bool) (advance int, line []byte, err error) {
	switch i := bytes.IndexAny(data, "\r\n"); {
	case i < 0 && atEOF && len(data) > 0:
		return len(data), data, nil
	case i < 0, i == len(data)-1 && !atEOF: // an LF may follow
		return 0, nil, nil
	case hasPrefix(data[i:], "\r\n"):
		return i + 2, data[:i], nil
	default:
		return i + 1, data[:i], nil
	}
}

func (l *lineReader) next() (string, error) {
	switch {
	case l.repeat:
		l.repeat = false
	case l.scanner.Scan() && l.scanner.Err() == nil: // after an error, the line may be incomplete
		l.number++
	case errors.Is(l.scanner.Err(), bufio.ErrTooLong):
		return "", invalid("line %d is longer than %d bytes", l.number+1, maxRow)
	default:
		return "", cmp.Or(l.scanner.Err(), io.EOF)
	}
	// Concatenated files have byte order marks in the middle.
	return strings.TrimPrefix(l.scanner.Text(), byteOrderMark), nil
}

// unread makes next return the last line again.
func (l *lineReader) unread() { l.repeat = true }
