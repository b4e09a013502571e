package systemd

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Unit describes how systemd starts a service, after the operator's overrides.
type Unit struct {
	Command          []string          // ExecStart, with the variables replaced
	Environment      map[string]string // omits the environment files that cannot be read
	User, Group      string            // empty for root and for the user's own group
	WorkingDirectory string
}

// UnitDirs returns the directories that systemd searches for units, highest precedence first.
// override is the value of SYSTEMD_UNIT_PATH, which replaces them unless it ends with a colon.
func UnitDirs(override string) []string {
	usual := []string{
		"/etc/systemd/system", "/run/systemd/system", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system",
	}
	dirs := slices.DeleteFunc(filepath.SplitList(override), func(dir string) bool { return dir == "" })
	if override == "" || strings.HasSuffix(override, ":") {
		return append(dirs, usual...)
	}
	return dirs
}

// ReadUnit reads a unit and its drop-in files, so it works while systemd is not running. It returns
// nil if the unit is missing or masked.
func ReadUnit(name string, dirs []string) *Unit {
	var s serviceSection
	for _, path := range unitFiles(name, dirs) {
		text, _ := os.ReadFile(path) //nolint:gosec // systemd ignores an unreadable drop-in file too
		s.parse(string(text))
	}
	if len(s.command) == 0 {
		return nil
	}

	u := &Unit{Environment: map[string]string{}, User: s.user, Group: s.group, WorkingDirectory: cmp.Or(s.dir, "/")}
	for _, assignment := range s.environment {
		if key, value, ok := strings.Cut(assignment, "="); ok {
			u.Environment[key] = value
		}
	}
	for _, pattern := range s.environmentFiles {
		paths, _ := filepath.Glob(pattern) // an invalid pattern matches nothing
		for _, path := range paths {
			text, _ := os.ReadFile(path) //nolint:gosec // secrets are often readable only by root
			maps.Copy(u.Environment, parseEnvironmentFile(string(text)))
		}
	}
	u.Command = expandVariables(s.command, u.Environment)
	return u
}

// unitFiles returns the unit's file, and then its drop-in files in the order in which they apply.
func unitFiles(name string, dirs []string) (paths []string) {
	dropIns := map[string]string{} // by base name
	for _, dir := range dirs {
		path := filepath.Join(dir, name)
		if info, err := os.Stat(path); err == nil && paths == nil {
			if info.Size() == 0 { // masked
				return nil
			}
			paths = []string{path}
		}
		entries, _ := os.ReadDir(path + ".d") // most units have none
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), ".conf") && dropIns[e.Name()] == "" {
				dropIns[e.Name()] = filepath.Join(path+".d", e.Name())
			}
		}
	}
	if paths == nil {
		return nil
	}
	for _, base := range slices.Sorted(maps.Keys(dropIns)) {
		paths = append(paths, dropIns[base])
	}
	return paths
}

// serviceSection collects the settings under [Service].
type serviceSection struct {
	command, environment, environmentFiles []string
	user, group, dir                       string
}

func (s *serviceSection) parse(text string) {
	specifiers := strings.NewReplacer("%%", "%", "%S", "/var/lib", "%E", "/etc", "%t", "/run")
	section, continued := "", ""
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if isComment(line) {
			continue
		}
		if start, ok := strings.CutSuffix(line, `\`); ok {
			continued += start + " "
			continue
		}
		line, continued = continued+line, ""
		if strings.HasPrefix(line, "[") {
			section = line
		}
		if key, value, ok := strings.Cut(line, "="); ok && section == "[Service]" {
			s.set(strings.TrimSpace(key), specifiers.Replace(strings.TrimSpace(value)))
		}
	}
}

func isComment(line string) bool { return strings.HasPrefix(line, "#") || strings.HasPrefix(line, ";") }

func (s *serviceSection) set(key, value string) {
	// An empty value resets a list.
	add := func(list *[]string, items ...string) {
		*list = append(*list, items...)
		if value == "" {
			*list = nil
		}
	}
	path := strings.TrimPrefix(value, "-") // the dash makes it optional
	switch key {
	case "ExecStart":
		s.command = splitWords(value)
	case "Environment":
		add(&s.environment, splitWords(value)...)
	case "EnvironmentFile":
		add(&s.environmentFiles, path)
	case "User":
		s.user = value
	case "Group":
		s.group = value
	case "WorkingDirectory":
		s.dir = path
	}
}

// splitWords splits text at the white space that is neither quoted nor escaped.
func splitWords(text string) (words []string) {
	var word strings.Builder
	var quote byte
	started := false
	for i := 0; i < len(text); i++ {
		c := text[i]
		switch {
		case c == '\\' && i+1 < len(text):
			i++
			word.WriteByte(text[i])
		case quote != 0 && c == quote:
			quote = 0
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		case quote == 0 && (c == ' ' || c == '\t'):
			if started {
				words = append(words, word.String())
			}
			word.Reset()
			started = false
			continue
		default:
			word.WriteByte(c)
		}
		started = true
	}
	if started {
		words = append(words, word.String())
	}
	return words
}

// expandVariables replaces ${NAME} within a word, and a word $NAME by any number of words.
func expandVariables(words []string, variables map[string]string) (expanded []string) {
	var pairs []string
	for name, value := range variables {
		pairs = append(pairs, "${"+name+"}", value)
	}
	braced := strings.NewReplacer(pairs...)
	for _, word := range words {
		if name, ok := strings.CutPrefix(word, "$"); ok && !strings.HasPrefix(name, "{") {
			expanded = append(expanded, splitWords(variables[name])...)
		} else {
			expanded = append(expanded, braced.Replace(word))
		}
	}
	return expanded
}
