package main

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"
)

// errHelp means that the command line asks for help.
var errHelp = errors.New("help requested")

// parseArgs fills in the parser's model from the command line. The context is also returned with an
// error, and then says how far the command line was understood.
//
// It replaces kong's Parse and Validate, which look up methods by name for features that we do not
// use. Such a lookup makes the linker keep every exported method of every dependency, or 3 MB.
func parseArgs(parser *kong.Kong, args []string) (*kong.Context, error) {
	ctx, err := kong.Trace(parser, args)
	if err != nil {
		return ctx, err
	}
	if ctx.Error != nil {
		return ctx, ctx.Error
	}
	if slices.ContainsFunc(ctx.Path, func(p *kong.Path) bool { return p.Flag == parser.Model.HelpFlag }) {
		return ctx, errHelp
	}
	if err := ctx.Reset(); err != nil { // applies defaults and environment variables
		return ctx, err
	}
	if _, err := ctx.Apply(); err != nil {
		return ctx, err
	}
	for _, p := range ctx.Path {
		if n := p.Node(); n != nil {
			if err := checkValues(n); err != nil {
				return ctx, err
			}
		}
	}
	return ctx, checkComplete(ctx.Selected())
}

// decodeString keeps the bytes of an argument. kong's own decoder passes it through JSON, which
// replaces the bytes that are not UTF-8 in a payload or a file name.
func decodeString(ctx *kong.DecodeContext, target reflect.Value) error {
	token, err := ctx.Scan.PopValue("string")
	if err == nil {
		target.SetString(fmt.Sprint(token.Value))
	}
	return err
}

// checkValues enforces the enum and xor tags of a command's flags and arguments.
func checkValues(n *kong.Node) error {
	for _, v := range n.Values() {
		if got := fmt.Sprint(v.Target); v.Enum != "" && v.Set && !slices.Contains(v.EnumSlice(), got) {
			return fmt.Errorf("%s must be one of %s but got %q", v.ShortSummary(), quoteAll(v.EnumSlice(), ","), got)
		}
	}
	chosen := map[string]string{}
	for _, f := range n.Flags {
		if !f.Set {
			continue
		}
		for _, group := range f.Xor {
			if other, ok := chosen[group]; ok {
				return fmt.Errorf("--%s and --%s can't be used together", other, f.Name)
			}
			chosen[group] = f.Name
		}
	}
	return nil
}

// checkComplete returns an error if the selected command lacks an argument or a subcommand.
func checkComplete(n *kong.Node) error {
	var arguments, subcommands []string
	for _, v := range n.Positional {
		if v.Required && !v.Set {
			arguments = append(arguments, v.Summary())
		}
	}
	for _, child := range n.Children {
		subcommands = append(subcommands, child.Name)
	}
	switch {
	case len(arguments) > 0:
		return fmt.Errorf("expected %q", strings.Join(arguments, " "))
	case len(subcommands) > 0:
		return fmt.Errorf("expected one of %s", quoteAll(subcommands, ", "))
	}
	return nil
}

func quoteAll(words []string, separator string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = strconv.Quote(word)
	}
	return strings.Join(quoted, separator)
}

// misusedCommand returns the command whose help explains a parser error.
func misusedCommand(ctx *kong.Context) string {
	var names []string
	if ctx != nil {
		// serve is left out, because it is also selected if the command is misspelled
		for n := ctx.Selected(); n != nil && n.Parent != nil && n.Name != "serve"; n = n.Parent {
			names = slices.Insert(names, 0, n.Name)
		}
	}
	return strings.Join(slices.Insert(names, 0, "rocketmqtt"), " ")
}
