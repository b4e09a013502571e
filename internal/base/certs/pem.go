package certs

import (
	"bytes"
	"cmp"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"

	"github.com/rocketmqtt/rocketmqtt/internal/base/textfile"
)

// blockStart also matches the dashes that a word processor has replaced.
var blockStart = regexp.MustCompile(`[-–—]{1,5}BEGIN[ \x{a0}]`)

// DecodePEM converts the contents of a PEM file to UTF-8 without a byte order mark. It fails with
// the cause if the file has blocks, but none that can be decoded.
func DecodePEM(path string, b []byte) (text []byte, err error) {
	text = bytes.TrimPrefix(b, []byte("\ufeff"))
	// Files for embedded TLS libraries often end in a zero byte, which would look like UTF-16.
	if !bytes.Contains(text, []byte("-----BEGIN ")) {
		text, err = textfile.Decode(path, b)
		if err != nil {
			return nil, err
		}
	}
	if block, _ := pem.Decode(text); block == nil {
		err = CheckBlocks(path, text)
	}
	return text, err
}

// CheckBlocks describes the first PEM block in text that a parser skips silently, unless that block
// is commented out.
func CheckBlocks(path string, text []byte) error {
	starts := blockStart.FindAllIndex(text, -1)
	for i, at := range starts {
		end := len(text)
		if i+1 < len(starts) {
			end = starts[i+1][0]
		}
		lineStart := bytes.LastIndexByte(text[:at[0]], '\n') + 1
		before, block := text[lineStart:at[0]], text[at[0]:end]
		if decoded, _ := pem.Decode(block); len(before) == 0 && decoded != nil && isAtLineStart(text, end) {
			continue
		}
		if bytes.HasPrefix(before, []byte("#")) && !bytes.Contains(before, []byte("\r")) {
			continue
		}
		return fmt.Errorf("%s:%d: the PEM block cannot be read: %w", path, 1+bytes.Count(text[:lineStart], []byte("\n")),
			explainBlock(text[lineStart:end], len(before)))
	}
	return nil
}

// CheckRemains returns an error if text has the remains of a block that CheckBlocks cannot see,
// because its BEGIN line is lost or cut off, or because it was appended in DER.
func CheckRemains(path string, text []byte) error {
	const objectIdentifierTag = 0x06 // occurs in any DER structure, and in no text
	start := []byte("-----BEGIN ")
	isInBlock, number := false, 0
	for line := range bytes.Lines(text) {
		number++
		begins, ends := bytes.HasPrefix(line, start), bytes.HasPrefix(line, []byte("-----END "))
		isCutOff := bytes.HasPrefix(start, line)
		if (ends && !isInBlock) || isCutOff || bytes.IndexByte(line, objectIdentifierTag) >= 0 {
			return fmt.Errorf("%s:%d: this is not part of a complete PEM block: copy the file again, with every block in PEM", path, number)
		}
		isInBlock = begins || (isInBlock && !ends)
	}
	return nil
}

// isAtLineStart reports whether the next block, which is at the given offset, leaves the END line
// of the previous one alone.
func isAtLineStart(text []byte, offset int) bool {
	return offset == len(text) || !bytes.HasSuffix(text[:offset], []byte("-----"))
}

// explainBlock returns what is wrong with a block, which begins at the given offset of its line.
func explainBlock(lines []byte, offset int) error {
	first, _, _ := bytes.Cut(lines, []byte("\n"))
	cause := "it is truncated or damaged: copy it again, with its BEGIN and END lines as they are"
	switch {
	case bytes.Contains(first, []byte(`\n`)):
		cause = `its line breaks are written as \n: replace them with real ones`
	case bytes.Contains(first, []byte("-----END")):
		cause = "it has lost its line breaks: copy it again"
	case offset > 0:
		cause = "it is indented, or other text precedes BEGIN on its line: remove that"
	case bytes.Contains(lines, []byte("-----END")) && bytes.HasSuffix(lines, []byte("-----")):
		cause = "the next block begins on its END line: put a line break between them"
	}
	return cmp.Or(textfile.CheckLine(first), errors.New(cause))
}

// SkippedBlock returns an *Error for the first block that loading the certificate chain or the CA
// file skips. Such a file is still usable, so this is only a warning.
func (f *Files) SkippedBlock() error {
	for _, s := range []Source{f.Cert, f.CAFile} {
		if text, unreadable := readPEM(s.Path); unreadable == nil {
			if err := CheckBlocks(s.Path, text); err != nil {
				return s.fail(err)
			}
		}
	}
	return nil
}
