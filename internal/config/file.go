package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/magiconair/properties"
)

// MaxFileSize bounds what is read of a conf file; the Java proxy's have a few hundred bytes.
const MaxFileSize = 1 << 20

// setting is one value and where it was said.
type setting struct {
	key   string
	value string
	from  string // "conf/connect.conf:12", "ROCKETMQTT_MQTT_PORT", "--set"
	file  string // base name of the conf file, else empty
}

// readDir reads the conf files of dir. A missing one is as good as an empty one, but one of them must be there: a
// directory without any is a mistyped one.
func readDir(dir string) (settings []setting, warnings []string, errs []error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, nil, []error{fmt.Errorf("conf directory: %w", err)}
	}
	found := 0
	for _, name := range confFiles() {
		path := filepath.Join(dir, name)
		b, err := ReadFile(path, MaxFileSize)
		if errors.Is(err, fs.ErrNotExist) {
			if other := misnamed(entries, name); other != "" {
				warnings = append(warnings, fmt.Sprintf("%s is not read: its name must be %s", filepath.Join(dir, other), name))
			}
			continue
		}
		if err == nil {
			if b, err = DecodeText(b); err != nil {
				err = fmt.Errorf("%s: %w", path, err)
			}
		}
		found++
		if err != nil {
			errs = append(errs, err)
			continue
		}
		b = keepBackslashes(b)
		s, es := parseFile(path, b)
		settings = append(settings, s...)
		warnings = append(warnings, lostBackslashes(path, b)...)
		errs = append(errs, es...)
	}
	if found == 0 {
		errs = append(errs, fmt.Errorf("conf directory %s: it has none of connect.conf, service.conf and meta.conf", dir))
	}
	return settings, warnings, errs
}

// misnamed is the entry that was meant to be name: Windows hides what is behind the last dot, and tells no case; empty: there is none.
func misnamed(entries []os.DirEntry, name string) string {
	for _, e := range entries {
		if strings.TrimSuffix(strings.ToLower(e.Name()), ".txt") == name {
			return e.Name()
		}
	}
	return ""
}

// lostBackslashes says where a value loses one.
func lostBackslashes(path string, b []byte) (warnings []string) {
	for _, l := range logicalLines(b) {
		if m := dropped.FindSubmatch(l.text); m != nil {
			warnings = append(warnings, fmt.Sprintf("%s:%d: the backslash before %q is left out: double the backslash to keep it", path, l.number, m[1]))
		}
	}
	return warnings
}

// ReadFile reads a file of at most that many bytes.
func ReadFile(path string, most int64) ([]byte, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("%w%s", err, permissionHint(path))
	}
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // read only
	b, err := io.ReadAll(io.LimitReader(f, most+1))
	if err != nil {
		return nil, err
	}
	if int64(len(b)) > most {
		return nil, fmt.Errorf("%s: larger than %d bytes, which no such file is", path, most)
	}
	return b, nil
}

// permissionHint returns the command that lets this process read a file.
func permissionHint(path string) string {
	if os.Getgid() < 0 { // Windows
		return ""
	}
	group := strconv.Itoa(os.Getgid())
	if g, err := user.LookupGroupId(group); err == nil {
		group = g.Name
	}
	return fmt.Sprintf("; run as root: chgrp %s %q && chmod g+r %[2]q", group, path)
}

// parseFile reads Java properties. Values are not expanded: "${" is text, as in Java. The text is UTF-8; the Java proxy
// read ISO-8859-1, which differs only beyond ASCII, and both understand \uXXXX.
func parseFile(path string, b []byte) (settings []setting, errs []error) {
	loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
	for _, l := range logicalLines(b) {
		from := fmt.Sprintf("%s:%d", path, l.number)
		if !utf8.Valid(l.text) {
			errs = append(errs, fmt.Errorf("%s: not UTF-8, but in the code page of some machine: save the file as UTF-8, or write what is beyond ASCII as \\uXXXX", from))
			continue
		}
		p, err := loader.LoadBytes(l.text)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: not a line of Java properties: %w", from, err))
			continue
		}
		for _, k := range p.Keys() { // one, or none of a line of white space
			v, _ := p.Get(k)
			settings = append(settings, setting{key: k, value: v, from: from, file: filepath.Base(path)})
		}
	}
	return settings, errs
}

type logicalLine struct {
	number int // of its first line, from 1
	text   []byte
}

// logicalLines splits Java properties into their entries, so that each can be parsed alone and errors can name the line:
// the library does not tell it. An entry is a line that is neither blank nor a comment, with the lines that a backslash
// at the end joins to it.
func logicalLines(b []byte) []logicalLine {
	b = bytes.TrimPrefix(b, []byte("\ufeff"))
	var out []logicalLine
	joined := false // the line before ended in a backslash
	for number := 1; len(b) > 0; number++ {
		line, end := cutLine(b)
		b = b[end:]
		body := bytes.TrimLeft(line, " \t\f")
		switch {
		case joined:
			last := &out[len(out)-1].text
			*last = (*last)[:len(*last)+end] // lines follow each other in memory
		case len(body) == 0 || body[0] == '#' || body[0] == '!':
			continue
		default:
			out = append(out, logicalLine{number, line[:end:cap(line)]})
		}
		joined = endsInBackslash(line)
	}
	return out
}

// cutLine returns the first line of b without its end, and where the next one begins.
func cutLine(b []byte) (line []byte, next int) {
	i := bytes.IndexAny(b, "\r\n")
	switch {
	case i < 0:
		return b, len(b)
	case b[i] == '\r' && i+1 < len(b) && b[i+1] == '\n':
		return b[:i], i + 2
	default:
		return b[:i], i + 1
	}
}

func endsInBackslash(line []byte) bool {
	n := len(line) - len(bytes.TrimRight(line, `\`))
	return n%2 == 1
}
