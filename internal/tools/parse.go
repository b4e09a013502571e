package tools

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// tool is a set of tools.
type tool byte

const (
	pub tool = 1 << iota
	sub
	passwd
	both = pub | sub
)

func (t tool) String() string { return map[tool]string{pub: "pub", sub: "sub", passwd: "passwd"}[t] }

// command returns the words that start the tool.
func (t tool) command(mosquitto bool) string {
	if mosquitto {
		return "mosquitto_" + t.String()
	}
	return "rocketmqtt " + t.String()
}

// option is a row of the table of options. T holds the values of all options.
type option[T any] struct {
	tools tool
	// names lists mosquitto's names, and after a bar those that only the subcommand accepts
	names string
	value string // placeholder; empty for a switch
	// missing is the noun in the error for a missing value, or the whole sentence
	missing string
	help    string
	set     func(to *T, value string) error
}

// allNames returns the option's names in a dialect.
func (f *option[T]) allNames(mosquitto bool) []string {
	theirs, ours, _ := strings.Cut(f.names, "|")
	if mosquitto {
		ours = ""
	}
	return strings.Fields(theirs + " " + ours)
}

// setValue applies an option that takes a value. An empty one is usually an unset shell variable.
// If it counted as absent, the tool could use another broker, or send a password without TLS.
func (f *option[T]) setValue(to *T, name, value string) error {
	// For these, an empty value means something, or is harmless and works in mosquitto's tools.
	mayBeEmpty := []string{"-m", "--will-payload", "-u", "-P", "-i", "-I", "-F", "-q", "--will-qos", "--repeat-delay"}
	if value == "" && !slices.Contains(mayBeEmpty, f.allNames(false)[0]) {
		return badArgument("The value of %s is empty.\n", name)
	}
	return f.set(to, value)
}

var (
	errHelp    = errors.New("--help")
	errVersion = errors.New("--version")
)

// scanner reads a command line. Like mosquitto's tools, it takes the word after an option as its
// value, whatever that word looks like. The subcommands also accept --name=value, -q1 and -rn.
type scanner[T any] struct {
	tool      tool
	mosquitto bool
	table     []option[T]
	args      []string // the words that are left
}

// pop returns the next word.
func (s *scanner[T]) pop() (word string, ok bool) {
	if len(s.args) == 0 {
		return "", false
	}
	word, s.args = s.args[0], s.args[1:]
	return word, true
}

func (s *scanner[T]) push(word string) { s.args = append([]string{word}, s.args...) }

func (s *scanner[T]) find(name string) *option[T] {
	for i := range s.table {
		if f := &s.table[i]; f.tools&s.tool != 0 && slices.Contains(f.allNames(s.mosquitto), name) {
			return f
		}
	}
	return nil
}

// apply applies the option in word, and takes its value from the following words. It returns a nil
// option if word is not a known option.
func (s *scanner[T]) apply(to *T, word string) (*option[T], error) {
	name, attached, hasAttached := word, "", false
	switch {
	case s.mosquitto:
	case strings.HasPrefix(word, "--"):
		name, attached, hasAttached = strings.Cut(word, "=")
	case len(word) > 2 && word[0] == '-':
		name, attached, hasAttached = word[:2], word[2:], true
	}
	f := s.find(name)
	switch {
	case f == nil:
		return nil, nil //nolint:nilnil // the caller decides what an unknown word means
	case f.value != "" && hasAttached:
		return f, f.setValue(to, name, attached)
	case f.value != "":
		if value, ok := s.pop(); ok {
			return f, f.setValue(to, name, value)
		}
		if strings.HasPrefix(f.missing, "-") {
			return f, badArgument("%s", f.missing)
		}
		return f, badArgument("%s argument given but no %s specified.\n\n", f.allNames(false)[0], f.missing)
	case !hasAttached:
	case len(name) == 2:
		s.push("-" + attached)
	case slices.Contains([]string{"false", "no", "0"}, strings.ToLower(attached)):
		return f, nil
	case !slices.Contains([]string{"true", "yes", "1"}, strings.ToLower(attached)):
		return f, badArgument("%s takes no value.\n", name)
	}
	return f, f.set(to, "")
}

// unknown returns the error for a word that is not an option. The subcommands do not repeat a word
// that may be a secret, such as the second half of a password that lacks quotes.
func (s *scanner[T]) unknown(word string) error {
	switch {
	case s.mosquitto:
	case strings.HasPrefix(word, "--"):
		word, _, _ = strings.Cut(word, "=")
	case len(word) > 1 && word[0] == '-':
		word = word[:2]
	default:
		return badArgument("Unknown option, which is not shown because it may be a secret.\n")
	}
	return badArgument("Unknown option '%s'.\n", word)
}

// atoi converts the digits at the start of text, like the C function. It returns 0 if there are
// none.
func atoi(text string) int64 {
	text = strings.TrimLeft(text, " \t\n\v\f\r")
	rest := strings.TrimLeft(strings.TrimLeft(text, "+-"), "0123456789")
	// 0 or the nearest limit on failure
	n, _ := strconv.ParseInt(text[:len(text)-len(rest)], 10, 64)
	return n
}

// atof converts the number at the start of text, like the C function.
func atof(text string) float64 {
	for text = strings.TrimSpace(text); text != ""; text = text[:len(text)-1] {
		if f, err := strconv.ParseFloat(text, 64); err == nil {
			return f
		}
	}
	return 0
}

// parseNumber converts the value of an option. mosquitto's tools ignore whatever follows the
// digits, but the subcommands reject it.
func parseNumber(mosquitto bool, name, text string) (int64, error) {
	if mosquitto {
		return atoi(text), nil
	}
	for _, base := range []int{0, 10} {
		if n, err := strconv.ParseInt(text, base, 64); err == nil {
			return n, nil
		}
	}
	return 0, badArgument("%s requires a whole number.\n", name)
}

// Flag describes an option for help texts, shell completion and the man page.
type Flag struct {
	Names []string // such as -t and --topic
	Value string   // placeholder for the value; empty for a switch
	Help  string
}

// Flags returns the options of the subcommand pub, sub or passwd, and nil for any other name.
func Flags(command string) []Flag { return flagsOf(toolNamed(command), false) }

// Synopsis returns the arguments of the subcommand pub, sub or passwd, as a usage line shows them.
func Synopsis(command string) string {
	return map[tool]string{
		pub:    "-t TOPIC {-m MESSAGE | -f FILE | -l | -s | -n} [OPTION]...",
		sub:    "-t FILTER [OPTION]...",
		passwd: "[OPTION]... FILE [USER [PASSWORD]]",
	}[toolNamed(command)]
}

func toolNamed(command string) tool {
	return map[string]tool{"pub": pub, "sub": sub, "passwd": passwd}[command]
}

func flagsOf(t tool, mosquitto bool) []Flag {
	return append(describe(clientOptions(), t, mosquitto), describe(passwdOptions(), t, mosquitto)...)
}

func describe[T any](table []option[T], t tool, mosquitto bool) (flags []Flag) {
	for _, f := range table {
		if names := f.allNames(mosquitto); f.tools&t != 0 && len(names) > 0 {
			flags = append(flags, Flag{Names: names, Value: f.value, Help: f.help})
		}
	}
	return flags
}

// help returns the output of --help.
func help(t tool, mosquitto bool) string {
	var b strings.Builder
	fmt.Fprintf(&b, "Usage: %s %s\n\n", t.command(mosquitto), Synopsis(t.String()))
	fmt.Fprintf(&b, "It takes the options of mosquitto_%s 2.0. docs/migrate/mosquitto-tools.md lists the differences.\n\nOptions:\n", t)
	for _, f := range flagsOf(t, mosquitto) {
		fmt.Fprintf(&b, "  %s\n     ", strings.TrimSpace(strings.Join(f.Names, ", ")+" "+f.Value))
		const width = 74
		used := 0
		for word := range strings.FieldsSeq(f.Help) {
			used += 1 + len(word)
			if used > width {
				b.WriteString("\n     ")
				used = 1 + len(word)
			}
			b.WriteString(" " + word)
		}
		b.WriteString("\n")
	}
	return b.String()
}
