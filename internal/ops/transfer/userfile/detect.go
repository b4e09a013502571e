package userfile

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"regexp"
	"strings"

	"golang.org/x/text/encoding/unicode"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/dynsec"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/mosquittodb"
)

const byteOrderMark = "\ufeff"

var (
	// A bracket alone is not enough, because a name in a password file may begin with one.
	jsonStart = regexp.MustCompile(`^\s*(\[\s*([\[\]{"]|$)|\{\s*["}])`)
	// Excel reads the separator from such a first line.
	separatorLine = regexp.MustCompile(`(?i)^"?sep=([[:punct:]\t])"?[,;\s]*$`)
	// An object with a user name of its own is a row, even if it also has roles or groups.
	userObject = regexp.MustCompile(`(?i)^[^{]*\{[^{]*"user_?(name|id)"`)
	formStart  = regexp.MustCompile(`(?i)^--.*\ncontent-`)
)

// Matches reports whether a file that begins with the given bytes looks like a file of users.
func Matches(start []byte) bool {
	for r := NewReader(bytes.NewReader(start)); r.err == nil; {
		var next row
		next, r.err = r.next()
		if next.Name != "" {
			return true
		}
	}
	return false
}

// detect reads up to the first row, and returns the function that reads the rows.
func (r *Reader) detect(in io.Reader) (func() (row, error), error) {
	text, err := decode(in)
	if err != nil {
		return nil, err
	}
	start, err := peek(text)
	if err != nil {
		return nil, err
	}
	if jsonStart.Match(start) {
		return newJSONRows(text, bytes.TrimSpace(start)[0] == '[', r.ignore).next, nil
	}
	lines, separators := newLineReader(text), ",;\t"
	for {
		line, err := lines.next()
		if err != nil {
			return nil, err
		}
		if m := separatorLine.FindStringSubmatch(line); m != nil {
			separators = m[1]
			continue
		}
		// A comment may name columns, but a column of row numbers may also have the title #.
		if rows := findHeader(line, separators, lines); rows != nil && !strings.HasPrefix(line, "# ") {
			return rows.next, rows.readHeader(line, r.ignore)
		}
		switch {
		case strings.HasPrefix(line, "#") || strings.Trim(line, separators+`" `) == "":
		case strings.Contains(line, ":") && (auth.LooksHashed(line) || !strings.ContainsAny(line, separators)):
			lines.unread()
			return func() (row, error) { return nextPasswordLine(lines) }, nil
		default:
			return nil, invalid("line %d is neither name:hash nor JSON, and CSV must begin with a header such as "+
				"username,password or user_id,password_hash,salt", lines.number)
		}
	}
}

func peek(in *bufio.Reader) ([]byte, error) {
	start, err := in.Peek(in.Size())
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return start, err
}

// decode converts UTF-16 to UTF-8, and removes a byte order mark. It leaves other encodings alone,
// because they cannot be told apart, and do no harm in a column that is ignored.
func decode(in io.Reader) (*bufio.Reader, error) {
	raw := bufio.NewReader(in)
	start, err := peek(raw)
	if err != nil {
		return nil, err
	}
	if other := describeOtherFile(start); other != "" {
		return nil, invalid("it is %s", other)
	}
	order := unicode.LittleEndian
	switch {
	case hasPrefix(start, byteOrderMark):
		_, err = raw.Discard(len(byteOrderMark))
		return raw, err
	case hasPrefix(start, "\xfe\xff"), hasPrefix(start, "\x00"):
		order = unicode.BigEndian
	case !hasPrefix(start, "\xff\xfe") && bytes.IndexByte(start, 0) != 1:
		return raw, nil
	}
	return bufio.NewReader(unicode.UTF16(order, unicode.UseBOM).NewDecoder().Reader(raw)), nil
}

// describeOtherFile names a kind of file that is sent by mistake, or returns "".
func describeOtherFile(start []byte) string {
	switch {
	case hasPrefix(start, "PK\x03\x04"), hasPrefix(start, "\xd0\xcf\x11\xe0"):
		return "a workbook or a ZIP archive: save the sheet as CSV UTF-8"
	case hasPrefix(start, "\x1f\x8b"):
		return "compressed with gzip: decompress it first"
	case formStart.Match(start):
		return "a multipart form: send the file itself as the body, as curl --data-binary @FILE does"
	case exportfile.Matches(start), mosquittodb.Matches(start):
		return "an export or a mosquitto.db: use rocketmqtt import"
	case dynsec.Matches(start) && !userObject.Match(start):
		return "a dynamic-security.json: convert it with rocketmqtt import, and import the resulting password file"
	}
	return ""
}

func hasPrefix(b []byte, prefix string) bool { return bytes.HasPrefix(b, []byte(prefix)) }
