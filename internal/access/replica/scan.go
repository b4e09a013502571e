package replica

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"

	"github.com/rocketmqtt/rocketmqtt/internal/base/textfile"
)

// A journal has one entry per line. Its first line, the header, holds a seal: the size and the
// checksum of the lines that are known to be synced. Whatever is wrong with those lines is damage,
// and only what follows them can be an interrupted write.
//
// The seal is inside the file, because nothing outside could distinguish a shortened file from an
// older copy that an operator has put back. Version 0.5 takes the header for an entry without any
// effect. It appends after the sealed lines, and drops the seal when it rewrites the file.

// Errors of a journal that cannot be trusted.
var (
	ErrDamaged = errors.New("the list is damaged")
	ErrMissing = fmt.Errorf("%w: the file is missing", ErrDamaged)
)

// maxLine is far above the size of any entry, in bytes.
const maxLine = 1 << 20

// Format describes the lines of a journal, without their line feeds.
type Format struct {
	IsEntry func(line []byte) bool
	// Header returns a header with the given seal. line is the first entry, or the previous header.
	// It must fit into a sector of 512 bytes, so that it can be overwritten atomically.
	Header func(line, seal string) string
	// CutSeal returns the seal of a header. It need not validate the rest of the line.
	CutSeal func(line string) (seal string, isHeader bool)
}

// seal describes a number of lines after the header.
type seal struct {
	size int64
	sum  uint32
}

// sealLayout has a fixed width, so that a header keeps its length.
const sealLayout = "%016x-%08x"

func (s seal) encode() string { return fmt.Sprintf(sealLayout, s.size, s.sum) }

// layout describes the content of a journal.
type layout struct {
	header  string // with its line feed, or "" if there is none
	sealed  seal   // according to the header
	written seal   // the entries up to the first invalid line
	lines   int    // the number of those entries
	torn    int64  // the size of the invalid lines after them
}

func (l *layout) end() int64 { return int64(len(l.header)) + l.written.size }

func (l *layout) add(line []byte) {
	l.written = seal{l.written.size + int64(len(line)), crc32.Update(l.written.sum, crc32.IEEETable, line)}
	l.lines++
}

// Check returns the error that Open would return for the journal at path. It changes nothing.
func (f Format) Check(path string) error {
	_, err := f.load(path, f.IsEntry)
	return err
}

// load is scan for a file, which need not exist unless it has a witness.
func (f Format) load(path string, apply func(line []byte) bool) (layout, error) {
	file, err := openJournal(path)
	if file == nil {
		return layout{}, err
	}
	defer file.Close() //nolint:errcheck // read-only
	return f.scan(path, file, apply)
}

// openJournal opens a journal for reading. It returns neither a file nor an error if the list has
// no entries.
func openJournal(path string) (*os.File, error) {
	file, err := os.Open(path)
	switch {
	case !errors.Is(err, fs.ErrNotExist):
		return file, err
	case witnessOf(path).exists():
		return nil, fmt.Errorf("%s: %w", path, ErrMissing)
	}
	return nil, nil
}

// scan reads the journal at path from r. It passes each line to apply, which reports whether it is
// valid. Damage is an error, because skipping a line could lift a ban or revive a user.
func (f Format) scan(path string, r io.Reader, apply func(line []byte) bool) (layout, error) {
	s := scanner{format: f, apply: apply}
	for lines := bufio.NewReaderSize(r, maxLine); ; {
		line, err := lines.ReadSlice('\n')
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, bufio.ErrBufferFull) {
			return layout{}, err
		}
		if len(line) == 0 {
			break
		}
		s.take(line)
	}

	damage := s.damage()
	if damage == "" && s.end() == 0 && witnessOf(path).exists() {
		damage = "it has lost all of its lines"
	}
	if damage != "" {
		return layout{}, fmt.Errorf("%s: %w: %s", path, ErrDamaged, damage)
	}
	return s.layout, nil
}

// scanner holds the state of one call to scan.
type scanner struct {
	layout
	format Format
	apply  func(line []byte) bool

	number   int  // of the current line
	verified seal // the lines that the header should describe
	firstBad int  // the number of the first invalid line, or 0
	finished bool // an invalid line was written up to its end
	zeros    bool // an invalid line contains zeros

	edit string // what an editor has done to the first invalid line, if that is evident
}

func (s *scanner) take(line []byte) {
	s.number++
	text, complete := line[:len(line)-1], line[len(line)-1] == '\n'
	if s.number == 1 && complete && s.takeHeader(string(text)) {
		s.edit = textfile.DescribeChange(line)
		return
	}
	switch {
	case !complete || !s.apply(text):
		if s.firstBad == 0 {
			s.firstBad, s.edit = s.number, describeEdit(line)
		}
		s.torn += int64(len(line))
		// If the text of an incomplete line is valid, its line feed was overwritten.
		s.finished = s.finished || complete || len(line) == maxLine || s.format.IsEntry(text)
		s.zeros = s.zeros || bytes.IndexByte(line, 0) >= 0
	case s.firstBad == 0:
		s.add(line)
		if s.written.size <= s.sealed.size {
			s.verified = s.written
		}
	}
}

func describeEdit(line []byte) string {
	switch {
	case len(bytes.TrimSpace(line)) == 0:
		return "it is blank"
	case bytes.HasSuffix(line, []byte("\r")):
		return textfile.DescribeChange(line)
	}
	// Any other CR may be damage.
	return textfile.DescribeChange(bytes.ReplaceAll(line, []byte("\r"), nil))
}

// takeHeader reports whether a line is a header, even a damaged one.
func (s *scanner) takeHeader(line string) bool {
	text, isHeader := s.format.CutSeal(line)
	if !isHeader {
		return false
	}
	_, err := fmt.Sscanf(text, sealLayout, &s.sealed.size, &s.sealed.sum)
	if err == nil && line == s.format.Header(line, s.sealed.encode()) {
		s.header = line + "\n"
	} else {
		s.firstBad, s.finished = 1, true
	}
	return true
}

// damage says what is wrong with the journal, or returns "".
func (s *scanner) damage() string {
	// A crash cuts a write short, and a power loss can also leave any of its blocks as zeros. Only
	// a seal can show that such a block did not belong to an earlier write.
	interrupted := !s.finished || (s.zeros && s.header != "")
	missing := s.sealed.size - s.written.size
	switch {
	case s.edit != "" && (s.firstBad == 1 || missing > 0 || !interrupted):
		return fmt.Sprintf("line %d is invalid, because %s: save the file in UTF-8 with LF, and without blank lines", s.firstBad, s.edit)
	case s.firstBad > 0 && (missing > 0 || !interrupted):
		return fmt.Sprintf("line %d is invalid", s.firstBad)
	case missing > 0:
		return fmt.Sprintf("it is %d bytes shorter than its first line says", missing)
	case s.verified != s.sealed:
		return "it does not match the checksum in its first line"
	}
	return ""
}
