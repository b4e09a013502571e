package main

import (
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// withEmptyValues returns a command line for each flag and argument of a command, by its name. In
// each line, only that value is empty.
func withEmptyValues(command *kong.Node) map[string][]string {
	var words []string
	for n := command; n.Parent != nil; n = n.Parent {
		words = slices.Insert(words, 0, n.Name)
	}
	var arguments, required []string
	for _, v := range command.Positional {
		value := "1"
		if v.Enum != "" {
			value = v.EnumSlice()[0]
		}
		arguments = append(arguments, value)
		if v.Required {
			required = append(required, value)
		}
	}

	lines := map[string][]string{}
	for i, v := range command.Positional {
		changed := slices.Clone(arguments)
		changed[i] = ""
		lines["<"+v.Name+">"] = slices.Concat(words, changed)
	}
	for _, f := range slices.Concat(command.AllFlags(false)...) {
		if f.Name != "help" {
			lines["--"+f.Name] = slices.Concat(words, required, []string{"--" + f.Name + "="})
		}
	}
	return lines
}

// Only the filters of listings, and the values that mean something, may be empty.
func TestEveryEmptyValueIsRefused(t *testing.T) {
	const clientFilters = "--subscription --user <search>"
	want := map[string]string{
		"bans add":         "--reason",
		"bench":            "--id --password",
		"clients list":     "--address --listener " + clientFilters,
		"delayed count":    "--client <filter>",
		"delayed list":     "--client <filter>",
		"doctor":           "--password",
		"events list":      "--address --client --what",
		"messages publish": "--content-type <payload>",
		"messages request": "--content-type <payload>",
		"retained count":   "<filter>",
		"retained list":    "<filter>",
		"sessions list":    clientFilters,
		"settings list":    "<search>",
		"storage queues":   "<topic>",
		"topics list":      "<words>",
		"topics tree":      "<branch>",
		"users list":       "<search>",
	}

	model, err := newParser(io.Discard, io.Discard)
	testutil.Must(t, err)
	for _, command := range model.Model.Leaves(false) {
		lines := withEmptyValues(command)
		var accepted []string
		for _, name := range slices.Sorted(maps.Keys(lines)) {
			// A parser remembers which values it has set.
			testutil.Must(t, kong.Visit(model.Model, func(node kong.Visitable, next kong.Next) error {
				if v, ok := node.(*kong.Value); ok {
					v.Set = false
				}
				return next(nil)
			}))
			parsed, err := model.Parse(lines[name])
			if err == nil {
				err = checkEmptyValues(parsed)
			}
			if err == nil {
				accepted = append(accepted, name)
			} else if !strings.Contains(err.Error(), name) {
				t.Errorf("%q fails for another reason: %v", lines[name], err)
			}
		}
		name, _, _ := strings.Cut(strings.ReplaceAll(command.FullPath(), "rocketmqtt ", ""), " (")
		if got := strings.Join(accepted, " "); got != want[name] {
			t.Errorf("%s accepts empty values for %q, want %q", name, got, want[name])
		}
	}
}

func TestEmptyValueSelectsNoOtherBroker(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, c := range []struct{ variable, line, want string }{
		{"", "retained|clear|#|--yes|--console|", "--console is empty; give it a value, or leave it out"},
		{"", "retained|clear|#|--yes|--console|http://:1", "want http://host:port"},
		{"", "retained|clear|#|--yes|--set|data_dir= ", "--set dataDir is empty"},
		{"", "retained|clear|#|--yes|--data-dir| ", "--data-dir is empty"},
		{"", "retained|clear||--yes", "the argument <filter> is empty; give it a value\n"},
		{"", "check|-c|", "--conf is empty"},
		{"ROCKETMQTT_CONF", "check", "ROCKETMQTT_CONF is empty"},
		{"ROCKETMQTT_CONF", "pub|-t|a|-n", "ROCKETMQTT_CONF is empty"},
		{"ROCKETMQTT_DATA_DIR", "users|delete|a|--yes", "ROCKETMQTT_DATA_DIR is empty"},
	} {
		t.Run(c.line, func(t *testing.T) {
			if c.variable != "" {
				t.Setenv(c.variable, "")
			}
			if code, _, stderr := run(t, strings.Split(c.line, "|")...); code != exitUsage || !strings.Contains(stderr, c.want) {
				t.Errorf("exit status %d: %s", code, stderr)
			}
		})
	}

	t.Setenv("ROCKETMQTT_CONF", "")
	testutil.Must(t, os.WriteFile("service.conf", nil, 0o600))
	if code, _, stderr := run(t, "check", "--conf", ".", "--set", "maxConn="); code != exitOK {
		t.Errorf("a flag does not override the empty variable, or a key cannot be empty: %s", stderr)
	}
}
