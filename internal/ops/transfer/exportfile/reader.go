package exportfile

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/base/textfile"
)

// Limits on the length of a line. A record can hold MQTT's largest payload, 256 MiB, in Base64.
const (
	maxHeader  = 4 << 10
	maxRecord  = 350 << 20
	maxTrailer = 64 << 10
)

// ErrInvalid is wrapped by every error that is caused by the contents of a file.
var ErrInvalid = errors.New("not a valid rocketmqtt export")

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

// Reader reads a file and validates each record. The checksum comes last, so a caller that must not
// act on a damaged file reads the file twice.
type Reader struct {
	Header Header

	in      *bufio.Reader
	sum     hash.Hash
	line    []byte
	number  int   // of the current line
	offset  int64 // of the next line
	context validator
}

// NewReader reads the header.
func NewReader(in io.Reader) (*Reader, error) {
	r := &Reader{in: bufio.NewReaderSize(in, 64<<10), sum: sha256.New()}
	err := r.readLine(maxHeader, maxHeader)
	switch change := textfile.DescribeChange(r.line); {
	case err != nil && !errors.Is(err, ErrInvalid):
		return nil, err
	case change != "" && Matches(r.line):
		return nil, invalid("%s, as by an editor or PowerShell's >: export it to a file again, "+
			"or convert it back to UTF-8 with LF and no byte order mark", change)
	case len(r.line) == 0:
		return nil, invalid("the file is empty")
	case json.Unmarshal(r.line, &r.Header) != nil || r.Header.Format != Format:
		return nil, invalid("the first line is not the header of an export, or it was edited")
	case err != nil:
		return nil, err
	case r.Header.Version != Version && r.Header.Version != VersionWithUsers:
		return nil, invalid("the file has format version %d, but this release reads up to version %d; import it with a newer release",
			r.Header.Version, VersionWithUsers)
	case r.Header.ID == "":
		return nil, invalid("the header has no id")
	}
	r.context.inUsers = r.Header.Version == VersionWithUsers
	r.sum.Write(r.line)
	return r, nil
}

// VerifyChecksum reads a whole file in constant memory, without validating its records. It comes
// before any use of Next, because damage can look like one huge record, which Next would load.
func VerifyChecksum(in io.Reader) error {
	r, err := NewReader(in)
	if err != nil {
		return err
	}
	for {
		if err := r.readLine(maxRecord, maxTrailer); err != nil {
			return err
		}

		// Decoding is slow, so it is limited to the lines that may be the trailer.
		_, err := r.in.Peek(1)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if isLast := err != nil; isLast || bytes.HasPrefix(r.line, []byte(`{"end"`)) {
			var rec Record
			if json.Unmarshal(r.line, &rec) == nil && rec.End != nil {
				if err := r.checkEnd(rec.End); !errors.Is(err, io.EOF) {
					return err
				}
				return nil
			}
		}
		r.sum.Write(r.line)
	}
}

// readLine sets r.line to the next line. Of a line that is longer than keep, only the end may
// remain, and the rest has then been added to the checksum.
func (r *Reader) readLine(limit int64, keep int) error {
	r.line = r.line[:0]
	r.number++
	for start := r.offset; ; {
		if len(r.line) > keep {
			r.sum.Write(r.line)
			r.line = r.line[:0]
		}
		part, err := r.in.ReadSlice('\n')
		r.line = append(r.line, part...)
		r.offset += int64(len(part))
		switch {
		case r.offset-start > limit:
			return invalid("line %d is longer than %d bytes", r.number, limit)
		case errors.Is(err, io.EOF):
			return invalid("the file is truncated at line %d, or has lost its final line feed; export or copy it again", r.number)
		case !errors.Is(err, bufio.ErrBufferFull):
			return err
		}
	}
}

// Next returns the next record, or io.EOF once it has verified the trailer.
func (r *Reader) Next() (*Record, error) {
	if err := r.readLine(maxRecord, maxRecord); err != nil {
		return nil, err
	}
	rec := new(Record)
	err := json.Unmarshal(r.line, rec)
	if err == nil && !utf8.Valid(r.line) {
		err = errors.New("the text is not UTF-8")
	}
	if err != nil && len(bytes.TrimSpace(r.line)) == 0 {
		err = errors.New("it is blank, so the file was edited")
	}
	if err == nil {
		err = r.context.check(rec)
	}
	if err != nil {
		return nil, invalid("line %d: %v", r.number, err)
	}
	if rec.End != nil {
		return nil, r.checkEnd(rec.End)
	}
	r.sum.Write(r.line)
	return rec, nil
}

func (r *Reader) checkEnd(end *End) error {
	if end.SHA256 != hex.EncodeToString(r.sum.Sum(nil)) {
		return invalid("the checksum does not match, so the file was damaged or edited")
	}
	_, err := r.in.ReadByte()
	if err == nil {
		return invalid("more data follows the trailer in line %d, if only a blank line", r.number)
	}
	return err
}

// Extent is the location of a line in a file.
type Extent struct {
	Offset int64
	Length int
}

// Extent returns the location of the record that Next has just returned.
func (r *Reader) Extent() Extent { return Extent{r.offset - int64(len(r.line)), len(r.line)} }

// ReadMessage rereads the Message record at the given location.
func ReadMessage(file io.ReaderAt, at Extent) (*Message, error) {
	line := make([]byte, at.Length)
	if _, err := file.ReadAt(line, at.Offset); err != nil {
		return nil, err
	}
	var rec Record
	if err := json.Unmarshal(line, &rec); err != nil || rec.Message == nil {
		return nil, invalid("the file changed while it was being read")
	}
	return rec.Message, nil
}

// Matches reports whether a file that begins with the given bytes looks like an export.
func Matches(start []byte) bool {
	first, _, _ := bytes.Cut(start, []byte("\n"))
	first = bytes.ReplaceAll(first, []byte{0}, nil) // NewReader explains UTF-16
	return bytes.Contains(first, []byte(`"`+Format+`"`))
}
