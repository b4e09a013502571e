package config

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
)

// A setting that is given either takes effect or is reported. There are three reasons why it may
// have no effect:
//
//   - A source with a higher precedence sets the same key (this file).
//   - It refines something that is turned off (prerequisites.go).
//   - It is a global key, and a listener has another value (bypass.go and bypass_login.go).
//
// The report is an error if the broker would be more open than the setting says (restriction.go).

// reportIneffective reports a setting without effect. The text names the setting, what is in its
// way, and the line that would work.
func (l *loader) reportIneffective(leavesOpen bool, format string, args ...any) {
	if leavesOpen {
		l.fail(format, args...)
	} else {
		l.warn(format, args...)
	}
}

// obstacle is what keeps a setting from taking effect.
type obstacle struct {
	key   string   // the key whose value is in the way
	lines []string // the key=value settings that would remove the obstacle; may be empty
}

// blocked is a key whose setting does not take effect.
type blocked struct {
	obstacle
	name      string
	listener  *Listener // nil if the obstacle does not belong to one listener
	isPartial bool      // the setting takes effect on another listener
}

// reportUnused reports every given setting that does not take effect. The configuration must be
// complete.
func (l *loader) reportUnused(confDir string) {
	for _, s := range l.overridden {
		if l.isGiven(s.old) && s.changesValue(confDir) {
			l.reportOverridden(s)
		}
	}

	var all []blocked
	var global []string // the keys whose prerequisites are met, and that listeners may bypass
	prerequisites := slices.Concat(l.portPrerequisites(), l.accessPrerequisites(), l.featurePrerequisites())
	for i := range l.keys {
		k := &l.keys[i]
		if k.IgnoredReason != "" || !l.isGiven(l.settings[k.Name]) {
			continue
		}
		switch b := (blocked{obstacle: l.unmetPrerequisites(k, prerequisites), name: k.Name}); {
		case b.key == "" && k.field == "":
			global = append(global, k.Name)
		case b.key != "" && !l.repeatsDefault(b):
			all = append(all, b)
		}
	}
	l.reportBlocked(append(all, l.findBypassed(global)...))
}

// isAmongDirectives reports whether a mosquitto.conf has both the setting and its obstacle. The
// translation reports those cases, in the terms of that file.
func (l *loader) isAmongDirectives(b blocked) bool {
	return l.layerOf(b.name) == baseLayer && l.layerOf(b.key) <= baseLayer
}

// repeatsDefault reports whether a setting only spells out its default, as a file that lists every
// key does. Someone who names a port, a file or a feature expects to get it, however, unless they
// have set the obstacle too.
func (l *loader) repeatsDefault(b blocked) bool {
	k := l.index[b.name]
	showsIntent := (k.isPath || matchesAny("*Port enable*", k.Name)) && l.layerOf(b.key) <= baseLayer
	return strings.EqualFold(l.settings[k.Name].text(), k.Default) && !showsIntent
}

// lineOfFile matches a source such as mosquitto.conf:12.
var lineOfFile = regexp.MustCompile(`:\d+$`)

// isGiven reports whether the operator wrote a setting. Options.Base also holds defaults.
func (l *loader) isGiven(s setting) bool {
	return s.text() != "" && (s.layer > baseLayer || lineOfFile.MatchString(s.from))
}

// layerOf returns the layer that sets a key, or 0.
func (l *loader) layerOf(key string) layer { return l.settingOf(key).layer }

// settingOf also accepts the alias of a key.
func (l *loader) settingOf(key string) setting {
	if k := l.index[key]; k != nil {
		key = k.Name
	}
	return l.settings[key]
}

// changesValue is false if both settings have the same text, or are two paths of one file.
func (s override) changesValue(confDir string) bool {
	before, after := s.old.text(), s.by.text()
	if s.key.isPath && s.key.Name != "dataDir" && after != "" {
		return !isSamePath(resolve(confDir, before), resolve(confDir, after))
	}
	return before != after
}

func isSamePath(a, b string) bool { return fsutil.Abs(a) == fsutil.Abs(b) }

// reportOverridden reports a setting that a source with a higher precedence has replaced. That is
// what such a source is for, so it is normally no fault.
func (l *loader) reportOverridden(s override) {
	if l.liftsRestriction(s) {
		l.fail("%s: the empty value would lift the restriction of %s (%s); give it a value, or remove one of them",
			s.by.from, s.key.Name, s.old.from)
		return
	}
	l.report.Overridden = append(l.report.Overridden, fmt.Sprintf("%s (%s) is overridden by %s", s.key.Name, s.old.from, s.by.from))
}

// reportRepeated reports a key that one source sets twice. Its author may expect both lines to
// apply, as with two ACL files or two lists of claims. A port is the exception, because a line that
// names it can mean only that it should be open.
func (l *loader) reportRepeated(s override) {
	before, after := s.old.text(), s.by.text()
	namesPort := matchesAny("*Port", s.key.Name) && after != ""
	if before != after && restricts(s.key, before) && !namesPort {
		l.fail("%s: %s was already set (%s), and that restriction would be lost; keep only one of them", s.by.from, s.by.key, s.old.from)
		return
	}
	l.warn("%s: %s was already set (%s); using this value", s.by.from, s.by.key, s.old.from)
}

// reportBlocked writes one report for all settings and listeners that have the same obstacle.
func (l *loader) reportBlocked(all []blocked) {
	for len(all) > 0 {
		first := all[0]
		var names, listeners []string
		leavesOpen := false
		from := first.key // the key whose source has the highest precedence
		all = slices.DeleteFunc(all, func(b blocked) bool {
			if b.key != first.key || !slices.Equal(b.lines, first.lines) || l.isDeliberate(b) != l.isDeliberate(first) {
				return false
			}
			names = appendNew(names, l.withSource(b.name))
			if b.listener != nil {
				listeners = appendNew(listeners, b.listener.Name)
			}
			leavesOpen = leavesOpen || l.leavesOpen(b)
			if l.layerOf(b.name) > l.layerOf(from) {
				from = b.name
			}
			return true
		})

		subject, verb, object := joinWords(names), "has", "it"
		if len(names) > 1 {
			verb, object = "have", "them"
		}
		if l.isDeliberate(first) {
			l.report.Overridden = append(l.report.Overridden, subject+": unused, because "+l.describeValue(first.key))
			continue
		}

		where, remedy := "", "remove "+object
		if listeners != nil {
			where = onListeners(listeners, l.config.AllListeners())
		}
		if first.lines != nil {
			remedy = "use " + l.spellLines(from, first.lines...)
		}
		if first.isPartial && l.valueOf(first.key) != "" {
			remedy += ", or confirm the listener's value with " + l.spellLines(from, first.key+"="+l.valueOf(first.key))
		}
		l.reportIneffective(leavesOpen, "%s %s no effect%s because %s; %s", subject, verb, where, l.describeValue(first.key), remedy)
	}
}

// isDeliberate reports whether a source with a higher precedence has put a setting out of use, as
// --set consolePort=off does.
func (l *loader) isDeliberate(b blocked) bool { return l.layerOf(b.key) > l.layerOf(b.name) }

// valueOf returns the effective value of a key as it would be written, with secrets masked.
func (l *loader) valueOf(key string) string {
	k := l.index[key]
	return cmp.Or(k.value(l.config), k.mask(l.settingOf(key).text())) // off may be stored as ""
}

// describeValue returns a clause such as "mqttPort is off (--set)".
func (l *loader) describeValue(key string) string {
	value := l.valueOf(key)
	if value == "" {
		return key + " is not set"
	}
	return fmt.Sprintf("%s is %s (%s)", key, value, cmp.Or(l.settingOf(key).from, l.reasons[key], "default"))
}

// spellLines writes key=value lines for a source that prevails over the given key's.
func (l *loader) spellLines(over string, lines ...string) string {
	source := l.layerOf(over)
	for _, line := range lines {
		key, _, _ := strings.Cut(line, "=")
		source = max(source, l.layerOf(key))
	}

	spelled, separator := make([]string, len(lines)), " "
	for i, line := range lines {
		key, value, _ := strings.Cut(line, "=")
		switch source {
		case filesLayer:
			spelled[i], separator = line, " and "
		case envLayer:
			spelled[i], separator = envPrefix+envName(key)+"="+value, " and "
		default:
			spelled[i] = "--set " + line
			if value != "" {
				spelled[i] = "--set " + key + "=" + termtext.ShellWord(value)
			}
		}
	}
	return strings.Join(spelled, separator)
}

// joinWords returns a list such as "a, b and c".
func joinWords(words []string) string {
	if last := len(words) - 1; last > 0 {
		return strings.Join(words[:last], ", ") + " and " + words[last]
	}
	return strings.Join(words, "")
}

// appendNew appends the items that list does not contain yet.
func appendNew(list []string, items ...string) []string {
	for _, item := range items {
		if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}
