package config

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"github.com/magiconair/properties"

	"github.com/rocketmqtt/rocketmqtt/internal/base/textfile"
)

// MaxFileSize is the size limit for conf files and other small files, in bytes. The Java proxy's
// conf files have a few hundred bytes.
const MaxFileSize = 1 << 20

// setting is one key-value pair together with its source.
type setting struct {
	key   string
	value string
	from  string // "conf/connect.conf:12", "ROCKETMQTT_MQTT_PORT", "--set"
	file  string // base name of the conf file; empty for other sources
	layer layer
}

// text returns the value without the spaces and quotes around it.
func (s setting) text() string { return unquoted(strings.TrimSpace(s.value)) }

// readDir reads the conf files in dir. A missing file is treated as empty. It is an error if all of
// them are missing, because the directory name is then probably mistyped.
func readDir(dir string) (settings []setting, warnings []string, errs []error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, nil, []error{fmt.Errorf("conf directory: %w", err)}
	}
	found := 0
	for _, name := range confFiles() {
		path := filepath.Join(dir, name)
		b, err := textfile.Read(path, MaxFileSize)
		if errors.Is(err, fs.ErrNotExist) {
			if other := findMisnamed(entries, name); other != "" {
				errs = append(errs, fmt.Errorf("%s would be ignored: rename it to %s, or move it away", filepath.Join(dir, other), name))
			}
			continue
		}
		if err == nil {
			b, err = textfile.Decode(path, b)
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
		errs = append(errs, fmt.Errorf("conf directory %s does not contain connect.conf, service.conf or meta.conf", dir))
	}
	return settings, warnings, errs
}

// findMisnamed returns the directory entry that differs from the given name only in letter case or
// by a .txt suffix, or "" if there is none. Both mistakes are common on Windows, which hides
// extensions and ignores case.
func findMisnamed(entries []os.DirEntry, name string) string {
	for _, e := range entries {
		if strings.TrimSuffix(strings.ToLower(e.Name()), ".txt") == name {
			return e.Name()
		}
	}
	return ""
}

// lostBackslashes returns a warning for each entry that contains a backslash that the parser drops.
func lostBackslashes(path string, b []byte) (warnings []string) {
	for _, l := range logicalLines(b) {
		if m := droppedBackslash.FindSubmatch(l.text); m != nil {
			warnings = append(warnings, fmt.Sprintf("%s:%d: the backslash before %q is dropped: double it to keep it",
				path, l.number, m[1]))
		}
	}
	return warnings
}

// parseFile parses Java properties. As in Java, "${" is plain text and is not expanded. The input
// is UTF-8, whereas the Java proxy reads ISO-8859-1. The two agree on ASCII, and both parsers
// understand \uXXXX.
func parseFile(path string, b []byte) (settings []setting, errs []error) {
	loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
	for _, l := range logicalLines(b) {
		from := fmt.Sprintf("%s:%d", path, l.number)
		if !utf8.Valid(l.text) {
			errs = append(errs, fmt.Errorf("%s: not valid UTF-8: save the file as UTF-8, or write non-ASCII characters as \\uXXXX", from))
			continue
		}
		p, err := loader.LoadBytes(l.text)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: invalid Java properties syntax: %w", from, err))
			continue
		}
		for _, k := range p.Keys() { // one key, or none if the line is only whitespace
			v, _ := p.Get(k)
			settings = append(settings, setting{key: k, value: v, from: from, file: filepath.Base(path)})
		}
	}
	return settings, errs
}

type logicalLine struct {
	number int // 1-based number of the first physical line
	text   []byte
}

// logicalLines splits Java properties into entries. Each entry is then parsed separately so that
// errors can include the line number, which the library does not report. An entry is a line that is
// neither blank nor a comment, plus any lines joined to it by a trailing backslash.
func logicalLines(b []byte) []logicalLine {
	b = bytes.TrimPrefix(b, []byte("\ufeff"))
	var out []logicalLine
	joined := false // the previous line ended in a backslash
	for number := 1; len(b) > 0; number++ {
		line, end := cutLine(b)
		b = b[end:]
		body := bytes.TrimLeft(line, " \t\f")
		switch {
		case joined:
			last := &out[len(out)-1].text
			*last = (*last)[:len(*last)+end] // the lines are contiguous in memory
		case len(body) == 0 || body[0] == '#' || body[0] == '!':
			continue
		default:
			out = append(out, logicalLine{number, line[:end:cap(line)]})
		}
		joined = endsInBackslash(line)
	}
	return out
}

// cutLine returns the first line of b without its terminator, and the offset of the next line.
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
