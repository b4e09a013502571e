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
	"strings"
	"unicode/utf16"
)

// Read reads a file, and fails if it is larger than maxBytes. A permission error includes the
// command that fixes it.
func Read(path string, maxBytes int64) ([]byte, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("%w%s", err, permissionHint(path))
	}
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // the file is only read
	// Unlike io.ReadAll, a Buffer copies nothing after it has reached the end of the file, so the
	// result is as recent as possible. Package filewatch needs that for files that keep growing.
	var b bytes.Buffer
	if info, err := f.Stat(); err == nil {
		b.Grow(int(min(info.Size(), maxBytes)) + bytes.MinRead)
	}
	if _, err := b.ReadFrom(io.LimitReader(f, maxBytes+1)); err != nil {
		return nil, err
	}
	if int64(b.Len()) > maxBytes {
		return nil, fmt.Errorf("%s: file is larger than the limit of %d bytes", path, maxBytes)
	}
	return b.Bytes(), nil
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
	units := make([]uint16, len(b)/2)
	for i := range units {
		units[i] = order.Uint16(b[2*i:])
	}
	s := string(utf16.Decode(units))
	if strings.ContainsAny(s, "\x00\uFFFD") {
		return nil, errNoText
	}
	return []byte(s), nil
}
