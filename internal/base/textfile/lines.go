package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"
)

// Errors of CheckLine. Neither case is converted, because that would activate lines that have had
// no effect so far, such as a grant that a lone CR has joined to a comment.
var (
	errLoneCR = errors.New("a lone carriage return (CR) does not end a line: save the file with LF or CRLF line endings")
	errMark   = errors.New("the line begins with an invisible byte order mark, as after files were joined: remove it")
)

// CheckLine returns an error if a line is not what an editor shows. It may include its line ending.
func CheckLine(line []byte) error {
	switch {
	case bytes.IndexByte(bytes.TrimSpace(line), '\r') >= 0:
		return errLoneCR
	case bytes.HasPrefix(line, []byte("\ufeff")):
		return errMark
	}
	return nil
}

// CheckLines returns the first error of CheckLine in the result of Decode, with the path and the
// line number.
func CheckLines(path string, text []byte) error {
	number := 0
	for line := range bytes.Lines(text) {
		number++
		if err := CheckLine(line); err != nil {
			return fmt.Errorf("%s:%d: %w", path, number, err)
		}
	}
	return nil
}

// CheckPasted returns an error if JSON begins with a line that came along when it was copied.
func CheckPasted(start []byte) error {
	if bytes.HasPrefix(start, []byte("```")) || bytes.HasPrefix(start, []byte("// ")) {
		return errors.New("it begins with a Markdown code fence or a // comment: delete such lines")
	}
	return nil
}

// CheckSecret returns an error if a secret, which is used byte for byte, has parts that an editor
// has probably added. A binary secret is accepted, whatever bytes it begins or ends with.
func CheckSecret(path string, secret []byte) error {
	var extra string
	switch text, err := toUTF8(secret); {
	case err != nil || !utf8.Valid(text):
		return nil
	case isUTF16(secret):
		extra = "is in UTF-16"
	case bytes.HasPrefix(secret, []byte("\ufeff")):
		extra = "begins with a byte order mark"
	case bytes.IndexByte(secret, 0) < 0 && len(bytes.TrimSpace(secret)) < len(secret):
		extra = "begins or ends with white space"
	default:
		return nil
	}
	return fmt.Errorf("%s %s, and the secret is used byte for byte: save only the secret, in UTF-8 without a byte order mark", path, extra)
}

// DescribeChange says how an editor or a shell has changed a file whose exact bytes matter. The
// file was written in UTF-8 with LF, and begins with the given bytes. The result is "" if there is
// no sign of a change.
func DescribeChange(start []byte) string {
	switch {
	case isUTF16(start):
		return "it was converted to UTF-16"
	case bytes.HasPrefix(start, []byte("\ufeff")):
		return "a byte order mark was added"
	case bytes.Contains(start, []byte("\r\n")):
		return "its line endings were converted to CRLF"
	case bytes.Contains(start, []byte("\r")):
		return "its line endings were converted to CR"
	}
	return ""
}

// isUTF16 reports whether text begins with a byte order mark of UTF-16, or with four Latin letters
// in that encoding.
func isUTF16(text []byte) bool {
	if bytes.HasPrefix(text, []byte("\xff\xfe")) || bytes.HasPrefix(text, []byte("\xfe\xff")) {
		return true
	}
	const size = 8
	if len(text) < size {
		return false
	}
	for i := range size - 1 {
		if (text[i] == 0) == (text[i+1] == 0) {
			return false
		}
	}
	return true
}
