package config

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// sections returns every kind of named section.
func sections() []section {
	return []section{
		listenerSection(),
		bridgeSection(),
		webhookSection(),
	}
}

// section is a group of keys that can be repeated under any number of names, in the form
// prefix.NAME.field. A name exists once any of its keys has a value.
type section struct {
	prefix string
	keys   func(name string) []Key
	add    func(c *Config, name string)
	names  func(*Config) []string // sorted
	// a reload applies every change, including added and removed names
	reloadable bool
}

// instance is one name of a section whose values are stored in an S.
type instance[S any] struct {
	prefix, name string
	all          func(*Config) *map[string]*S
}

// newSection declares a section. The function all returns the Config field that stores the values
// by name, and the function keys declares the keys with field.
func newSection[S any](prefix string, all func(*Config) *map[string]*S, keys func(instance[S]) []Key) section {
	return section{
		prefix: prefix,
		keys:   func(name string) []Key { return keys(instance[S]{prefix, name, all}) },
		add: func(c *Config, name string) {
			if *all(c) == nil {
				*all(c) = map[string]*S{}
			}
			(*all(c))[name] = new(S)
		},
		names: func(c *Config) []string { return slices.Sorted(maps.Keys(*all(c))) },
	}
}

// field declares one key of a section. It is the counterpart of key. The name must not contain a
// dot.
func field[S, T any](s instance[S], name, def string, t kind[T], at func(*S) *T, doc string, opts ...option) Key {
	k := key(ConnectConf, s.prefix+"."+s.name+"."+name, def, t, func(c *Config) *T { return at((*s.all(c))[s.name]) }, doc, opts...)
	k.field = name
	return k
}

// anyName stands for the name of a section in the documentation and in suggestions.
const anyName = "NAME"

// SectionKeys returns the keys of all sections, with NAME in place of the name.
func SectionKeys() (all []Key) {
	for _, s := range sections() {
		all = append(all, s.keys(anyName)...)
	}
	return all
}

// changedSections is the part of Changed that covers sections. A name that was added or removed is
// reported as prefix.NAME.
func changedSections(old, next *Config) (changed []string) {
	for _, s := range sections() {
		if s.reloadable {
			continue
		}
		before, after := s.names(old), s.names(next)
		for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(before, after)))) {
			if slices.Contains(before, name) && slices.Contains(after, name) {
				changed = append(changed, changedKeys(s.keys(name), old, next)...)
			} else {
				changed = append(changed, s.prefix+"."+name)
			}
		}
	}
	return changed
}

// MaxSections limits the number of listeners, of bridges and of webhooks.
const MaxSections = 1000

var sectionName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}$`)

// declareSections adds the keys of every name that the layers mention, and rewrites the keys of
// their settings to the declared spelling.
func (l *loader) declareSections(layers [][]setting) {
	for _, s := range sections() {
		p := sectionParser{loader: l, section: s}
		for _, k := range s.keys(anyName) {
			p.fields = append(p.fields, k.field)
		}
		// The environment comes second, because its names are matched against the keys of the other
		// sources.
		for _, fromEnv := range []bool{false, true} {
			for i, layer := range layers {
				layers[i] = p.parseLayer(layer, fromEnv)
			}
		}
		slices.Sort(p.names)
		for _, name := range p.names {
			s.add(l.config, name)
			l.keys = append(l.keys, s.keys(name)...)
		}
	}
}

// sectionParser finds the settings of one section.
type sectionParser struct {
	loader  *loader
	section section
	fields  []string
	names   []string // found so far
}

// parseLayer returns the layer with the section's keys in their declared spelling, and without the
// section's invalid settings.
func (p *sectionParser) parseLayer(layer []setting, fromEnv bool) (kept []setting) {
	for _, s := range layer {
		if len(p.loader.errs) >= maxErrors {
			return nil
		}
		split := p.splitKey
		if fromEnv {
			split = p.splitVariable
		}
		name, field, ours := split(s.key)
		if !ours || fromEnv != strings.HasPrefix(s.from, envPrefix) {
			kept = append(kept, s)
			continue
		}
		i := p.fieldIndex(field)
		switch known := slices.Contains(p.names, name); {
		case i < 0 || (!fromEnv && !strings.HasPrefix(strings.ToLower(s.key), p.section.prefix+".")):
			p.reportUnknown(s, name, field, fromEnv)
			continue
		case !sectionName.MatchString(name):
			p.loader.fail("%s: %q: want %s.NAME.%s, with a NAME of up to 64 letters, digits, dots, dashes and underscores",
				s.from, s.key, p.section.prefix, p.fields[i])
			continue
		case !known && strings.TrimSpace(s.value) == "":
			continue
		case !known && len(p.names) == MaxSections:
			p.loader.fail("%s: a configuration may have at most %d %ss", s.from, MaxSections, p.section.prefix)
			return nil
		case !known:
			p.names = append(p.names, name)
		}
		s.key = p.section.prefix + "." + name + "." + p.fields[i]
		kept = append(kept, s)
	}
	return kept
}

func (p *sectionParser) fieldIndex(field string) int {
	return slices.IndexFunc(p.fields, func(f string) bool { return NormalizeKey(f) == NormalizeKey(field) })
}

// splitKey splits prefix.NAME.field. It also claims keys whose prefix is slightly misspelled, so
// that they are reported as errors.
func (p *sectionParser) splitKey(key string) (name, field string, ours bool) {
	prefix, rest, dotted := strings.Cut(key, ".")
	dot := strings.LastIndexByte(rest, '.')
	name, field = rest[:max(dot, 0)], rest[dot+1:]
	if !dotted || strings.EqualFold(prefix, p.section.prefix) {
		return name, field, dotted
	}
	if editDistance(strings.ToLower(prefix), p.section.prefix) > 2 || p.fieldIndex(field) < 0 {
		return "", "", false
	}
	return name, field, true
}

// splitVariable splits PREFIX_NAME_FIELD. Variables cannot contain dots or dashes, so NAME selects
// an existing name that differs only in separators and letter case. Otherwise the longest field
// wins, and the name is NAME in lower case.
func (p *sectionParser) splitVariable(variable string) (name, field string, ours bool) {
	rest, ours := strings.CutPrefix(variable, strings.ToUpper(p.section.prefix)+"_")
	if !ours {
		return "", "", false
	}
	words := strings.Split(rest, "_")
	name, field = strings.ToLower(words[0]), strings.Join(words[1:], "_")
	for i := len(words) - 1; i > 0; i-- {
		head, tail := strings.Join(words[:i], "_"), strings.Join(words[i:], "_")
		if p.fieldIndex(tail) < 0 {
			continue
		}
		if j := slices.IndexFunc(p.names, func(n string) bool { return NormalizeKey(n) == NormalizeKey(head) }); j >= 0 {
			return p.names[j], tail, true
		}
		name, field = strings.ToLower(head), tail
	}
	return name, field, true
}

func (p *sectionParser) reportUnknown(s setting, name, field string, fromEnv bool) {
	if name == "" {
		name = anyName
	}
	hint := ""
	if f := nearest(NormalizeKey(field), p.fields); f != "" {
		key := p.section.prefix + "." + name + "." + f
		if fromEnv {
			key = envPrefix + envName(key)
		}
		hint = "; did you mean " + key + "?"
	}
	p.loader.fail("%s: unknown key %q%s", s.from, s.key, hint)
}
