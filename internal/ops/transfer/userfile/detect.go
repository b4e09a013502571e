package userfile

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"strings"

	"golang.org/x/text/encoding/unicode"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/textfile"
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
	formStart     = regexp.MustCompile(`(?i)^--.*\ncontent-`)
)

// Matches reports whether a file that begins with the given bytes looks like a file of users.
func Matches(start []byte) bool {
	if emqx4Export.Match(start) {
		return true
	}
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
	if other := describeOtherFile(start); other != "" { // it was hidden by its encoding
		return nil, invalid("it is %s", other)
	}
	isDocument := !isUserObject(start)
	switch pasted := textfile.CheckPasted(start); {
	case pasted != nil:
		return nil, invalid("%v", pasted)
	case isDocument && emqx4Export.Match(start):
		return newEMQX4Rows(newJSONRows(text, false, r.ignore)).next, nil
	case isDocument && dynsec.Matches(start):
		return newDynsecRows(text).next, nil
	case jsonStart.Match(start):
		return newJSONRows(text, bytes.TrimSpace(start)[0] == '[', r.ignore).next, nil
	}
	return r.detectLines(newLineReader(text))
}

// detectLines is detect for CSV and password files.
func (r *Reader) detectLines(lines *lineReader) (func() (row, error), error) {
	separators := ",;\t|"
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
		case strings.HasPrefix(line, "#") || strings.Trim(line, separators+`" `) == "" || isTableFrame(line):
		case strings.Contains(line, ":") && (auth.LooksHashed(line) || !strings.ContainsAny(line, separators)):
			lines.unread()
			return func() (row, error) { return nextPasswordLine(lines) }, nil
		default:
			return nil, invalid("line %d is neither name:hash nor JSON, and CSV must begin with a header such as "+
				"username,password or user_id,password_hash,salt: "+
				"add the names of the columns, or delete the lines above them", lines.number)
		}
	}
}

// isUserObject reports whether the text begins with an object that has a user name of its own. That
// is a row, even if it also has roles or groups.
func isUserObject(start []byte) bool {
	decoder := json.NewDecoder(bytes.NewReader(start))
	if token, _ := decoder.Token(); token != json.Delim('{') {
		return false
	}
	for {
		token, _ := decoder.Token()
		key, isKey := token.(string)
		if isNameTitle(normalize(key)) {
			return true
		}
		if !isKey || decoder.Decode(new(json.RawMessage)) != nil {
			return false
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
	return toUTF8(raw, start), nil
}

// toUTF8 does the conversion for decode. start is the result of peek.
func toUTF8(raw *bufio.Reader, start []byte) *bufio.Reader {
	order := unicode.LittleEndian
	switch {
	case hasPrefix(start, byteOrderMark):
		_, _ = raw.Discard(len(byteOrderMark)) // these bytes are buffered
		return raw
	case hasPrefix(start, "\xfe\xff"), hasPrefix(start, "\x00"):
		order = unicode.BigEndian
	case !hasPrefix(start, "\xff\xfe") && bytes.IndexByte(start, 0) != 1:
		return raw
	}
	return bufio.NewReader(unicode.UTF16(order, unicode.UseBOM).NewDecoder().Reader(raw))
}

// describeOtherFile names a kind of file that is sent by mistake, or returns "".
func describeOtherFile(start []byte) string {
	switch {
	case hasPrefix(start, "PK\x03\x04"), hasPrefix(start, "\xd0\xcf\x11\xe0"):
		return "a workbook or a ZIP archive: save the sheet as CSV UTF-8"
	case hasPrefix(start, "\x1f\x8b"):
		return "compressed with gzip: decompress it first, or see docs/reference/user-files.md if it is a backup of EMQX 5"
	case bytes.Contains(start, []byte("ustar")) && bytes.Contains(start, []byte("META.hocon\x00")):
		return "a backup of EMQX 5, which only EMQX can read: export its users as docs/reference/user-files.md shows"
	case formStart.Match(start):
		return "a multipart form: send the file itself as the body, as curl --data-binary @FILE does"
	case exportfile.Matches(start), mosquittodb.Matches(start):
		return "an export or a mosquitto.db: use rocketmqtt import"
	}
	return describeDatabaseFile(start)
}

func hasPrefix(b []byte, prefix string) bool { return bytes.HasPrefix(b, []byte(prefix)) }
