package mosquitto

import (
	"cmp"
	"fmt"
	"strings"
)

// Every line either takes effect or is reported. The parser tracks each line that it keeps, and the
// translation marks the lines that it uses. Whatever is left at the end is reported, so a line is
// never lost silently, even if no code has thought of its case.

// effects records what has become of each line. Its maps are keyed by entry.from.
type effects struct {
	tracked []trackedLine
	used    map[string]bool
	causes  map[string]cause
}

// trackedLine is a line that is stored in a block under the given name.
type trackedLine struct {
	entry
	block     *block
	storedAs  string
	neutral   bool // the line asks for nothing, so there is nothing to use
	restricts bool // without the line, clients may get more access
}

// cause explains why a line has no effect.
type cause struct {
	text     string // ends with the remedy
	harmless bool   // no client gets more access, even if the line restricts
}

// track adds a line to a block, and has it reported unless it is used.
func (t *translator) track(b *block, d *directive, e entry) {
	b.add(d.name(), e)
	t.tracked = append(t.tracked, trackedLine{e, b, d.name(), e.value == d.neutral, d.isRestriction(e)})
}

// use records that lines take effect, or that a warning covers them. set does that for the source
// of a key.
func (t *translator) use(lines ...entry) {
	for _, e := range lines {
		t.used[e.from], t.used[e.via] = true, true
	}
}

// bypass records why a line has no effect in one place. The line is reported only if nothing else
// uses it, because an option that all listeners share need not matter to each of them.
func (t *translator) bypass(e entry, format string, args ...any) {
	t.explain(e, cause{text: "has no effect, because " + fmt.Sprintf(format, args...)})
}

func (t *translator) explain(e entry, c cause) {
	for _, from := range []string{e.from, e.via} {
		t.causes[from] = cmp.Or(t.causes[from], c)
	}
}

// bypassAll is like bypass, for the lines of a block that have one of the names. mosquitto does not
// use these lines either.
func (t *translator) bypassAll(b *block, names []string, why, remedy string) {
	for _, name := range names {
		for _, e := range b.entries[name] {
			t.explain(e, cause{text: fmt.Sprintf("has no effect, as in mosquitto, because %s; %s", why, remedy)})
		}
	}
}

// report reports a line that does not do what its author expects. That is an error if the broker
// would be more open than the line says.
func (t *translator) report(e entry, leavesOpen bool, text string) {
	if leavesOpen {
		t.fail(e, "%s", text)
	} else {
		t.warn(e, "%s", text)
	}
}

// reportExtraWords reports a line whose value has more than n words.
func (t *translator) reportExtraWords(e entry, n int) {
	if len(words(e.value)) <= n {
		return
	}
	remedy := "remove the rest"
	if t.directives[e.name].isList {
		remedy = "give each value a line of its own"
	}
	t.warn(e, "what follows word %d of the value is ignored, as in mosquitto; %s", n, remedy)
}

// reportUnused reports the tracked lines that the translation has not used.
func (t *translator) reportUnused() {
	for _, l := range t.tracked {
		c, last := t.causes[l.from], l.block.get(l.storedAs)
		switch {
		case t.used[l.from]:
			continue
		case c.text != "":
		case last.value != l.value && !l.restricts && isInAnotherFile(last, l.entry):
			// That is what include_dir is for.
			t.Overridden = append(t.Overridden, l.describe("is overridden by %s", last.mention()))
			t.use(l.entry)
			continue
		case last.value != l.value:
			c.text = "has no effect, because " + describeReplacement(l.storedAs, last)
		case last.from != l.from, l.neutral: // the last line says the same
			continue
		default:
			c.text = "has no effect; remove the line"
		}
		t.report(l.entry, l.restricts && !c.harmless, c.text)
		t.use(l.entry) // a file may be included twice
	}
}

// isInAnotherFile is false if e is a flag or a variable.
func isInAnotherFile(e, than entry) bool {
	file := func(e entry) string { return e.from[:strings.LastIndexByte(e.from, ':')+1] }
	return e.name != "" && file(e) != file(than)
}

// describeReplacement says that the line last replaces an earlier one, and what to do about that.
func describeReplacement(name string, last entry) string {
	text := last.mention() + " replaces it; keep only one of them"
	switch name {
	case "allow_anonymous":
		return text + ", or write listener_allow_anonymous instead, after each listener line"
	case "acl_file", "password_file": // only a plugin's option can be repeated
		return text + ", or load the plugin once for each file, with a name and a plugin_use line of its own"
	case "port":
		return text + ", or write a listener line for each port"
	}
	return text
}
