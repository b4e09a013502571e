// Package manual generates the man page and the shell completion of a program from its command
// model.
//
// The libraries that do this for kong see only the flags that kong parses. Some of our commands
// parse their own, so this package has a small model to which a caller can add flags.
package manual

import (
	"cmp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// Command is a program or one of its subcommands.
type Command struct {
	Name     string
	Aliases  []string
	Help     string
	Detail   string
	Synopsis string // the words after the command's name in its usage line
	Args     []Option
	Flags    []Option // subcommands inherit them
	Commands []*Command
	Default  *Command // the subcommand that runs if none is named
}

// Option is a flag or a positional argument.
type Option struct {
	Names   []string // for a flag, including the dashes
	Value   string   // the placeholder, such as FILE; empty for a switch
	Help    string
	Choices []string
	Group   string // the man page describes the flags of a group only once, under this title
}

// FromKong converts a node of kong's model, and omits everything that is hidden.
func FromKong(n *kong.Node) *Command {
	c := &Command{Name: n.Name, Aliases: n.Aliases, Help: n.Help, Detail: n.Detail, Synopsis: "[flags]"}
	for _, arg := range n.Positional {
		name := strings.ToUpper(arg.Name)
		c.Args = append(c.Args, Option{Value: name, Help: arg.Help, Choices: choices(arg)})
		if arg.IsCumulative() {
			name += "..."
		}
		if !arg.Required {
			name = "[" + name + "]"
		}
		c.Synopsis += " " + name
	}
	for _, f := range n.Flags {
		if !f.Hidden {
			c.Flags = append(c.Flags, optionOf(f))
		}
	}
	for _, child := range n.Children {
		if child.Hidden {
			continue
		}
		sub := FromKong(child)
		c.Commands = append(c.Commands, sub)
		if child == n.DefaultCmd {
			c.Default = sub
		}
	}
	return c
}

func optionOf(f *kong.Flag) Option {
	o := Option{Names: []string{"--" + f.Name}, Help: f.Help, Choices: choices(f.Value)}
	if f.Short != 0 {
		o.Names = slices.Insert(o.Names, 0, "-"+string(f.Short))
	}
	if !f.IsBool() && !f.IsCounter() {
		o.Value = cmp.Or(f.PlaceHolder, strings.ToUpper(f.Name))
		if f.Default != "" && !strings.Contains(f.Help, "Default") {
			o.Help += " Default: " + f.Default + "."
		}
	}
	for _, name := range f.Envs {
		o.Help += " Environment variable: " + name + "."
	}
	if f.Group != nil {
		o.Group = strings.TrimSuffix(f.Group.Title, ":")
	}
	return o
}

func choices(v *kong.Value) []string {
	if v.Enum == "" {
		return nil
	}
	return v.EnumSlice()
}

// Find returns the subcommand with the given name or alias, or nil.
func (c *Command) Find(name string) *Command {
	for _, sub := range c.Commands {
		if sub.Name == name || slices.Contains(sub.Aliases, name) {
			return sub
		}
	}
	return nil
}
