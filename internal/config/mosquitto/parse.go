package mosquitto

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
	"github.com/rocketmqtt/rocketmqtt/internal/base/textfile"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// entry is one line of a file. The zero value stands for a directive that is absent.
type entry struct {
	name  string // as written
	value string // normalized by the directive's syntax; never empty
	from  string // file:line
	via   string // for a plugin's option, the file:line that applies the plugin here
}

func (e entry) with(value string) entry { e.value = value; return e }

func (e entry) isTrue() bool { return e.value == "true" }

// mention names a line in a message about another one. Only a boolean is certain to be no secret.
func (e entry) mention() string {
	switch {
	case e.name == "": // a flag or a variable
		return e.from
	case e.value == "true" || e.value == "false":
		return e.name + " " + e.value + " at " + e.from
	}
	return e.name + " at " + e.from
}

func (e entry) describe(format string, args ...any) string {
	if e.name == "" {
		return e.from + ": " + fmt.Sprintf(format, args...)
	}
	return e.from + ": " + e.name + ": " + fmt.Sprintf(format, args...)
}

// block holds the lines that configure the broker as a whole, a listener or a bridge.
type block struct {
	head    entry              // the line that begins the block
	entries map[string][]entry // by directive.name
}

func newBlock(head entry) *block { return &block{head: head, entries: map[string][]entry{}} }

func (b *block) add(name string, e entry) { b.entries[name] = append(b.entries[name], e) }

// get returns the last line with the given directive, which is the one that takes effect.
func (b *block) get(name string) entry {
	if all := b.entries[name]; len(all) > 0 {
		return all[len(all)-1]
	}
	return entry{}
}

func (b *block) has(name string) bool { return len(b.entries[name]) > 0 }

func (b *block) names() []string { return slices.Sorted(maps.Keys(b.entries)) }

// files gives the parser its input. The fuzz target replaces it, so that generated include_dir
// lines cannot read real files.
type files interface {
	read(path string) ([]byte, error)
	list(dir string) (names []string, err error)
}

type osFiles struct{}

func (osFiles) read(path string) ([]byte, error) { return textfile.Read(path, config.MaxFileSize) }

func (osFiles) list(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if !e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// position holds the blocks that the next line of a file belongs to. As in mosquitto, each file has
// its own position, so an included file cannot continue a listener of another file.
type position struct {
	main             bool // the file is not an included one
	listener, bridge *block
	plugin           *plugin
}

func (t *translator) parseFile(path string, main bool) {
	text, err := t.files.read(path)
	if err != nil {
		t.errs = append(t.errs, err)
		return
	}
	text, err = textfile.Decode(path, text)
	if err != nil {
		t.errs = append(t.errs, err)
		return
	}
	// limits the output for a file that is not a mosquitto.conf at all
	const maxProblems = 200
	at := &position{main: main, listener: t.defaultListener}
	for i, line := range strings.Split(string(text), "\n") {
		name, rest := cutWord(line)
		misread := textfile.CheckLine([]byte(line))
		if name == "" || (name[0] == '#' && misread == nil) {
			continue
		}
		e := entry{name: name, value: rest, from: fmt.Sprintf("%s:%d", path, i+1)}
		if len(t.errs) >= maxProblems {
			t.fail(entry{from: e.from}, "too many problems; is this a mosquitto.conf?")
			return
		}
		if misread != nil { // it may hide a directive
			t.fail(entry{from: e.from}, "%v", misread)
		} else {
			t.parseLine(at, e)
		}
	}
}

// blanks separate words. mosquitto accepts only spaces there, and refuses to start otherwise.
const blanks = " \t\r"

// cutWord splits text into its first word and the rest, both without surrounding blanks.
func cutWord(text string) (word, rest string) {
	text = strings.Trim(text, blanks)
	if i := strings.IndexAny(text, blanks); i >= 0 {
		return text[:i], strings.TrimLeft(text[i:], blanks)
	}
	return text, ""
}

// words splits text into words, up to a word that begins a comment.
func words(text string) (all []string) {
	for word, rest := cutWord(text); word != "" && word[0] != '#'; word, rest = cutWord(rest) {
		all = append(all, word)
	}
	return all
}

func (t *translator) parseLine(at *position, e entry) {
	d := t.directives[pluginOption.ReplaceAllString(e.name, "${1}*")]
	switch {
	case d == nil:
		t.rejectUnknown(e)
		return
	case e.value == "":
		t.fail(e, "the value is missing")
		return
	case !utf8.ValidString(e.value) || strings.ContainsFunc(e.value+e.name, func(r rune) bool { return r != '\t' && unicode.IsControl(r) }):
		t.fail(entry{name: d.name(), from: e.from}, "the line is not valid UTF-8 text: save it as UTF-8, without control characters")
		return
	}
	if d.treatment == translated && d.syntax.isOneWord() {
		t.reportExtraWords(e, 1)
	}
	var ok bool
	e.value, ok = t.normalize(d.syntax, e)
	if !ok {
		return
	}
	switch {
	case slices.Contains(d.accepted, e.value):
	case d.treatment == ignored:
		t.warn(e, "ignored, because %s", d.note)
	case d.treatment == rejected:
		t.fail(e, "not supported, and ignoring it would weaken security; %s", d.note)
	case d.begin != nil:
		d.begin(t, at, e)
	default:
		t.addToBlock(at, d, e)
	}
}

func (t *translator) addToBlock(at *position, d *directive, e entry) {
	b := t.global
	switch d.scope {
	case perListener:
		b = at.listener
	case perBridge:
		b = at.bridge
		if b == nil {
			t.fail(e, "it must follow a connection line in the same file")
			return
		}
	case security:
		b = t.securityOf(at.listener)
		t.hasSecurity = true
	}
	if first := b.get(d.name()); first.value != "" && (d.syntax == text || d.syntax == path) {
		t.fail(e, "it is already set at %s; keep only one of the lines", first.from)
		return
	}
	t.track(b, d, e)
}

// securityOf returns the block that holds the security options of a listener.
func (t *translator) securityOf(listener *block) *block {
	if t.global.get("per_listener_settings").isTrue() {
		return listener
	}
	return t.global
}

func (t *translator) setPerListener(_ *position, e entry) {
	// Otherwise it would be unclear which listeners the earlier options protect.
	if t.hasSecurity && e.isTrue() != t.global.get("per_listener_settings").isTrue() {
		t.fail(e, "it must come before all other security options")
	}
	t.track(t.global, t.directives[e.name], e)
}

func (t *translator) include(at *position, e entry) {
	if !at.main {
		// A copy of the main file names its own directory, so no file is left out.
		leavesOut := fsutil.Abs(e.value) != fsutil.Abs(filepath.Dir(e.from))
		t.report(e, leavesOut, "has no effect, because only the main file can include others, as in mosquitto; move the line there")
		return
	}
	names, err := t.files.list(e.value)
	if err != nil {
		t.fail(e, "%v", err)
		return
	}
	slices.SortFunc(names, compareFileNames)
	for _, name := range names {
		if strings.HasSuffix(name, ".conf") && name != ".conf" {
			t.parseFile(filepath.Join(e.value, name), false)
		}
	}
}

// compareFileNames orders included files as mosquitto does: letter by letter, with each uppercase
// letter just before its lowercase form. For example, A.conf, a.conf, B.conf.
func compareFileNames(a, b string) int {
	upper := func(c byte) byte {
		if 'a' <= c && c <= 'z' {
			return c - 'a' + 'A'
		}
		return c
	}
	return slices.CompareFunc([]byte(a), []byte(b), func(x, y byte) int {
		return cmp.Or(cmp.Compare(upper(x), upper(y)), cmp.Compare(x, y))
	})
}

var (
	pluginOption  = regexp.MustCompile(`^((?:plugin|auth)_opt_).+`)
	directiveName = regexp.MustCompile(`^[a-z][a-z0-9_.-]{1,48}$`)
)

// rejectUnknown rejects a line that no version of mosquitto accepts.
func (t *translator) rejectUnknown(e entry) {
	if !directiveName.MatchString(e.name) || e.value == "" {
		// The text is not shown, because it may be a secret that was wrapped onto its own line.
		t.fail(entry{from: e.from}, "want a mosquitto directive in lowercase, a space and a value")
		return
	}
	var names []string
	for _, d := range directives() {
		names = append(names, d.names...)
	}
	remedy := "remove the line"
	if nearest := config.Nearest(e.name, names); nearest != "" {
		remedy = "did you mean " + nearest + "?"
	}
	t.fail(e, "unknown directive; %s", remedy)
}
