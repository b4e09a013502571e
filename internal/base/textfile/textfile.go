// Package textfile reads the files that operators write, whichever editor they use.
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// ErrTooLarge is part of the error for a file that is larger than its limit.
var ErrTooLarge = errors.New("file is larger than the limit")

// Read reads a file. It fails with ErrTooLarge if the file is larger than maxBytes, without reading
// it if its size is known. A permission error includes the command that fixes it.
func Read(path string, maxBytes int64) ([]byte, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("%w%s", err, permissionHint(path))
	}
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // the file is only read

	var size int64 // a pipe or a device has none
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
		size = info.Size()
	}
	var b []byte
	if size <= maxBytes {
		b, err = readUpTo(f, size, maxBytes+1)
	}
	switch {
	case err != nil:
		return nil, err
	case max(size, int64(len(b))) > maxBytes:
		return nil, fmt.Errorf("%s: %w of %d bytes", path, ErrTooLarge, maxBytes)
	}
	return b, nil
}

// readUpTo reads at most limit bytes from r, which probably has the expected size.
//
// Unlike io.ReadAll, it copies nothing after it has reached the end, so the result is as recent as
// possible. Package filewatch needs that for files that keep growing.
func readUpTo(r io.Reader, expected, limit int64) ([]byte, error) {
	const spare = 4 << 10 // for the lines that are appended during the read
	b := make([]byte, 0, min(expected+spare, limit))
	for int64(len(b)) < limit {
		if len(b) == cap(b) {
			size := int64(len(b))
			b = append(make([]byte, 0, min(size+size/2, limit)), b...)
		}
		n, err := r.Read(b[len(b):cap(b)])
		b = b[:len(b)+n]
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
	}
	return b, nil
}

// permissionHint returns a shell command that the operator can run to give this process read access
// to a file.
func permissionHint(path string) string {
	// The effective group decides. It differs from the real one while root tries out runAsUser.
	gid := os.Getegid()
	if gid < 0 { // Windows
		return ""
	}
	group := strconv.Itoa(gid)
	if g, err := user.LookupGroupId(group); err == nil {
		group = g.Name
	}
	if dir := closedDirectory(path); dir != "" {
		return fmt.Sprintf("; move the file to a directory that this user may enter, or run as root: chgrp %s %q && chmod g+x %[2]q",
			group, dir)
	}
	return fmt.Sprintf("; run as root: chgrp %s %q && chmod g+r %[2]q", group, path)
}

// closedDirectory returns the first directory on the way to path that this process may not enter,
// or "" if there is none. It follows symbolic links, which certbot uses.
func closedDirectory(path string) string {
	const maxSteps = 255 // the parent of "." is ".", so the walk could otherwise be endless
	for range maxSteps {
		info, err := os.Stat(path)
		switch {
		case err == nil && info.IsDir():
			return path
		case !errors.Is(err, fs.ErrPermission):
			return ""
		}

		target, err := os.Readlink(path)
		switch {
		case err != nil:
			path = filepath.Dir(path)
		case filepath.IsAbs(target):
			path = target
		default:
			path = filepath.Join(filepath.Dir(path), target)
		}
	}
	return ""
}

// Decode converts the contents of a text file to UTF-8 without a byte order mark. It recognizes
// UTF-8, and also the UTF-16 that some Windows editors and shells produce. Other encodings cannot
// be detected reliably, so such input is returned unchanged. The path only names the file in an
// error.
func Decode(path string, b []byte) ([]byte, error) {
	text, err := toUTF8(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

func toUTF8(b []byte) ([]byte, error) {
	switch {
	case bytes.HasPrefix(b, []byte("\xef\xbb\xbf")):
		return b[3:], nil
	case bytes.HasPrefix(b, []byte("\xff\xfe")):
		return fromUTF16(b[2:], binary.LittleEndian)
	case bytes.HasPrefix(b, []byte("\xfe\xff")):
		return fromUTF16(b[2:], binary.BigEndian)
	case bytes.IndexByte(b, 0) < 0:
		return b, nil
	}
	// Only UTF-16 text contains zero bytes. For Latin letters every second byte is zero, so their
	// position reveals the byte order.
	zeros := [2]int{}
	for i, c := range b {
		if c == 0 {
			zeros[i%2]++
		}
	}
	if zeros[1] > zeros[0] {
		return fromUTF16(b, binary.LittleEndian)
	}
	return fromUTF16(b, binary.BigEndian)
}

var errNoText = errors.New("not a text file, or corrupted: save it as UTF-8")

func fromUTF16(b []byte, order binary.ByteOrder) ([]byte, error) {
	if len(b)%2 != 0 {
		return nil, errNoText
	}
	unit := func(i int) rune { return rune(order.Uint16(b[i:])) }
	var text []byte
	for i := 0; i < len(b); i += 2 {
		r := unit(i)
		if utf16.IsSurrogate(r) && i+2 < len(b) {
			i += 2
			r = utf16.DecodeRune(r, unit(i))
		}
		if r == 0 || r == utf8.RuneError || utf16.IsSurrogate(r) {
			return nil, errNoText
		}
		if text == nil { // not earlier, because a damaged file often has only zeros
			text = make([]byte, 0, len(b)/2)
		}
		text = utf8.AppendRune(text, r)
	}
	return text, nil
}
