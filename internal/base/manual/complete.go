package manual

import (
	"embed"
	"slices"
	"strings"
)

//go:embed scripts
var scripts embed.FS

// Script returns the completion script for bash, zsh or fish. The script passes the words of the
// command line to "PROGRAM __complete", which must print the result of Complete. An installed
// script therefore stays correct when the program is upgraded.
func (c *Command) Script(shell string) (string, error) {
	text, err := scripts.ReadFile("scripts/completion." + shell)
	return strings.ReplaceAll(string(text), "PROGRAM", c.Name), err
}

// Complete returns the candidates for the last of the words, which follow the program's name. Each
// line has a candidate, a tab and a description. The single line :files or :dirs tells the shell to
// complete a path instead. For --flag=value, the candidates omit the flag.
func (c *Command) Complete(words []string) string {
	if len(words) == 0 {
		words = []string{""}
	}
	word := words[len(words)-1]
	at := position{command: c}
	for _, w := range words[:len(words)-1] {
		at.advance(w)
	}
	var all [][2]string
	name, value, attached := strings.Cut(word, "=")
	switch {
	case at.awaited != nil:
		return at.awaited.complete(word)
	case strings.HasPrefix(word, "--") && attached:
		return at.flag(name).complete(value)
	case strings.HasPrefix(word, "-"):
		for _, f := range at.flags() {
			for _, name := range f.Names {
				all = append(all, [2]string{name, f.Help})
			}
		}
	case len(at.command.Commands) > 0:
		for _, sub := range at.command.Commands {
			all = append(all, [2]string{sub.Name, sub.Help})
		}
	case at.args < len(at.command.Args):
		return at.command.Args[at.args].complete(word)
	}
	return matching(all, word)
}

// position is the state of the command line before a word.
type position struct {
	command   *Command
	inherited []Option
	args      int     // the number of positional arguments so far
	awaited   *Option // the flag whose value comes next
}

func (p *position) advance(word string) {
	switch sub := p.command.Find(word); {
	case p.awaited != nil:
		p.awaited = nil
	case strings.HasPrefix(word, "-") && word != "-":
		if f := p.flag(word); f.Value != "" {
			p.awaited = f
		}
	case sub != nil:
		p.enter(sub)
	default:
		if p.command.Default != nil {
			p.enter(p.command.Default)
		}
		p.args++
	}
}

func (p *position) enter(sub *Command) {
	p.inherited, p.command = slices.Concat(p.command.Flags, p.inherited), sub
}

// flags returns the flags that are valid here. If two have the same name, the first one applies.
func (p *position) flags() []Option {
	var ofDefault []Option
	if p.command.Default != nil {
		ofDefault = p.command.Default.Flags
	}
	return slices.Concat(ofDefault, p.command.Flags, p.inherited)
}

// flag returns the flag with the given name, or a switch if there is none.
func (p *position) flag(name string) *Option {
	for _, f := range p.flags() {
		if slices.Contains(f.Names, name) {
			return &f
		}
	}
	return &Option{}
}

func (o *Option) complete(word string) string {
	switch o.Value {
	case "FILE", "PATH":
		return ":files\n"
	case "DIR":
		return ":dirs\n"
	}
	var all [][2]string
	for _, choice := range o.Choices {
		all = append(all, [2]string{choice, ""})
	}
	return matching(all, word)
}

// matching formats the candidates that begin with word, with the first sentence of their help.
func matching(candidates [][2]string, word string) string {
	var b strings.Builder
	seen := map[string]bool{}
	for _, c := range candidates {
		if strings.HasPrefix(c[0], word) && !seen[c[0]] {
			seen[c[0]] = true
			sentence, _, _ := strings.Cut(c[1], ". ")
			b.WriteString(c[0] + "\t" + strings.TrimSuffix(sentence, ".") + "\n")
		}
	}
	return b.String()
}
