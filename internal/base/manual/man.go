package manual

import (
	"fmt"
	"slices"
	"strings"
)

// Section is a part of the man page that does not come from the command model.
type Section struct {
	Title   string
	Entries [][2]string // a term, which may be empty, and its description
}

// manPage accumulates roff source.
type manPage struct {
	strings.Builder
	groups []Section // the grouped flags, which follow the commands
}

// ManPage returns the man page of a program in roff format. It has no date, so that builds are
// reproducible.
func (c *Command) ManPage(summary, version string, more ...Section) string {
	var p manPage
	fmt.Fprintf(&p.Builder, ".TH %s 1 \"\" \"%s %s\" \"User Commands\"\n.nh\n.ad l\n", strings.ToUpper(c.Name), c.Name, roff(version))
	fmt.Fprintf(&p.Builder, ".SH NAME\n%s \\- %s\n", c.Name, roff(summary))
	fmt.Fprintf(&p.Builder, ".SH SYNOPSIS\n.B %s\n[\\fICOMMAND\\fR] [\\fIflags\\fR] [\\fIARGUMENT\\fR...]\n", c.Name)
	p.section(Section{"Description", [][2]string{{"", c.Help}}})
	p.WriteString(".SH COMMANDS\n")
	for _, sub := range c.Commands {
		p.command(c.Name, sub, nil)
	}
	for _, s := range slices.Concat(p.groups, more) {
		p.section(s)
	}
	return p.String()
}

func (p *manPage) command(parent string, c *Command, inherited []Option) {
	path, flags := parent+" "+c.Name, slices.Concat(c.Flags, inherited)
	if len(c.Commands) > 0 {
		for _, sub := range c.Commands {
			p.command(path, sub, flags)
		}
		return
	}
	fmt.Fprintf(&p.Builder, ".SS \"%s\"\n", strings.ReplaceAll(roff(path+" "+c.Synopsis), `"`, `\(dq`))
	p.entry("", c.Help)
	p.entry("", c.Detail)
	if len(c.Aliases) > 0 {
		p.entry("", "Also named: "+strings.Join(c.Aliases, ", ")+".")
	}
	var groups []string
	for _, o := range slices.Concat(c.Args, flags) {
		term := strings.TrimSpace(strings.Join(o.Names, ", ") + " " + o.Value)
		if o.Group == "" {
			p.entry(term, o.Help)
			continue
		}
		p.addToGroup(o.Group, [2]string{term, o.Help})
		if !slices.Contains(groups, o.Group) {
			groups = append(groups, o.Group)
		}
	}
	for _, title := range groups {
		p.entry("", "See also "+strings.ToUpper(title)+".")
	}
}

func (p *manPage) addToGroup(title string, entry [2]string) {
	i := slices.IndexFunc(p.groups, func(s Section) bool { return s.Title == title })
	if i < 0 {
		i, p.groups = len(p.groups), append(p.groups, Section{Title: title})
	}
	if !slices.Contains(p.groups[i].Entries, entry) {
		p.groups[i].Entries = append(p.groups[i].Entries, entry)
	}
}

func (p *manPage) section(s Section) {
	fmt.Fprintf(&p.Builder, ".SH \"%s\"\n", strings.ToUpper(s.Title))
	for _, e := range s.Entries {
		p.entry(e[0], e[1])
	}
}

func (p *manPage) entry(term, text string) {
	// \& keeps a line that begins with a period from being read as a request.
	if term != "" {
		fmt.Fprintf(&p.Builder, ".TP\n\\fB%s\\fR\n\\&%s\n", roff(term), roff(text))
	} else if text != "" {
		fmt.Fprintf(&p.Builder, ".PP\n\\&%s\n", roff(text))
	}
}

// roff escapes text as one line. It keeps hyphens and quotes ASCII, so that examples can be pasted.
func roff(text string) string {
	return strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "~", `\(ti`, "^", `\(ha`, "\n", " ").Replace(text)
}
