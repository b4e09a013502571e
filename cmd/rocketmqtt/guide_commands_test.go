package main

import (
	"io"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/docs"
	"github.com/rocketmqtt/rocketmqtt/internal/base/manual"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

var (
	markdownCode = regexp.MustCompile("(?s)```.*?```|`[^`]+`")
	invocation   = regexp.MustCompile("(?m)(?:^ *|`|sudo |[$|] | /)rocketmqtt ([a-z][^\n`|;&#)]*)")
)

// Other tests run the manual's recipes. This one also covers the commands that it only mentions.
func TestManualUsesRealCommands(t *testing.T) {
	parser, err := newParser(io.Discard, io.Discard)
	testutil.Must(t, err)
	root := describeCommands(parser)
	for line, want := range map[string]string{"stauts": "stauts", "users ad x": "ad", "status --jsno": "--jsno", "status --json": ""} {
		if got := findUnknownWord(root, line); got != want {
			t.Errorf("%q: got the unknown word %q, want %q", line, got, want)
		}
	}

	pages, err := fs.Glob(docs.Pages, "*/*.md")
	testutil.Must(t, err)
	checked := 0
	for _, page := range pages {
		text, err := docs.Pages.ReadFile(page)
		testutil.Must(t, err)
		code := strings.Join(markdownCode.FindAllString(string(text), -1), "\n")
		for _, m := range invocation.FindAllStringSubmatch(strings.ReplaceAll(code, "\\\n", " "), -1) {
			if word := findUnknownWord(root, m[1]); word != "" {
				t.Errorf("%s: rocketmqtt %s: %s is unknown", page, m[1], word)
			}
			checked++
		}
	}
	if checked < 200 {
		t.Errorf("found only %d commands", checked)
	}
}

// findUnknownWord returns the first subcommand or long flag of a command line that does not exist.
func findUnknownWord(c *manual.Command, line string) string {
	words, flags := strings.Fields(line), c.Flags
	for len(c.Commands) > 0 && len(words) > 0 && words[0][0] != '-' {
		c = c.Find(words[0])
		if c == nil {
			return words[0]
		}
		words, flags = words[1:], slices.Concat(flags, c.Flags)
	}
	if c.Default != nil {
		flags = slices.Concat(flags, c.Default.Flags)
	}
	for _, word := range words {
		name, _, _ := strings.Cut(word, "=")
		known := slices.ContainsFunc(flags, func(f manual.Option) bool { return slices.Contains(f.Names, name) })
		if strings.HasPrefix(name, "--") && !known {
			return name
		}
	}
	return ""
}
