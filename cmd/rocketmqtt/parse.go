package main

import (
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// helpPrinted is the parser's error for a command line that asks for help.
type helpPrinted struct{ writeErr error }

// Error implements error.
func (helpPrinted) Error() string { return "help requested" }

// printHelp implements kong.HelpPrinter. It always returns an error, because kong would otherwise
// exit the process.
func printHelp(options kong.HelpOptions, ctx *kong.Context) error {
	err := kong.DefaultHelpPrinter(options, ctx)
	if err == nil && ctx.Selected() == nil {
		_, err = io.WriteString(ctx.Stdout, helpExamples)
	}
	return helpPrinted{err}
}

const helpExamples = `
Examples:
  rocketmqtt serve                        Run a broker for this machine only.
  rocketmqtt pub -t hello -m world -r     Publish a retained message.
  rocketmqtt sub -t "#" -v                Print all messages.
  sudo rocketmqtt init                    Secure the service for a network.
  sudo rocketmqtt status                  Check the service's health.

A path such as docs/start/secure.md is a page of the manual, which is in
/usr/share/doc/rocketmqtt, in the archive, and in the console.
`

// suggestCommand names the command that a misspelled first argument resembles. kong takes such a
// word for an argument of the default command, and therefore suggests nothing.
func suggestCommand(parser *kong.Kong, err error, first string) string {
	if err.Error() != "unexpected argument "+first {
		return ""
	}
	var names []string
	for _, c := range parser.Model.Children {
		names = append(names, c.Name)
	}
	if name := config.Nearest(first, names); name != "" {
		return fmt.Sprintf(", did you mean %q?", name)
	}
	return ""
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

// misusedCommand returns the command whose help explains a parser error.
func misusedCommand(err error) string {
	var names []string
	if parse, ok := errors.AsType[*kong.ParseError](err); ok && parse.Context != nil {
		// serve is left out, because it is also selected if the command is misspelled
		for n := parse.Context.Selected(); n != nil && n.Parent != nil && n.Name != "serve"; n = n.Parent {
			names = slices.Insert(names, 0, n.Name)
		}
	}
	return strings.Join(slices.Insert(names, 0, "rocketmqtt"), " ")
}
