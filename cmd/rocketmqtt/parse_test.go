package main

import (
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// parseArgs accepts the same command lines as kong's Parse, with the same values and errors. This
// fails if a command starts to use a feature of kong that parseArgs does not implement.
func TestParseArgsAgreesWithKong(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	outcomes := map[string]int{}
	whole, err := newParser(io.Discard, io.Discard)
	testutil.Must(t, err)
	for _, command := range whole.Model.Leaves(false) {
		for _, args := range commandLines(random, command) {
			ours, theirs, helped := parserOf(t, args[0]), parserOf(t, args[0]), false
			theirs.Exit = func(int) { helped = true }
			_, want := theirs.Parse(args)
			if helped {
				want = errHelp
			}
			_, got := parseArgs(ours, args)
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("%q: got error %v, want %v", args, got, want)
			} else if got == nil && !reflect.DeepEqual(ours.Model.Target.Interface(), theirs.Model.Target.Interface()) {
				t.Errorf("%q: the values differ", args)
			}
			for _, text := range []string{"<nil>", "must be one of", "used together", "expected", errHelp.Error()} {
				if strings.Contains(fmt.Sprint(got), text) {
					outcomes[text]++
				}
			}
		}
	}
	if len(outcomes) != 5 {
		t.Errorf("the command lines do not lead to every outcome: %v", outcomes)
	}
}

// parserOf returns a parser that knows only one top-level command, and is much faster to build.
func parserOf(t *testing.T, name string) *kong.Kong {
	t.Helper()
	field, _ := reflect.TypeFor[commands]().FieldByNameFunc(func(field string) bool { return strings.EqualFold(field, name) })
	parser, err := kong.New(reflect.New(reflect.StructOf([]reflect.StructField{field})).Interface(), kong.Writers(io.Discard, io.Discard))
	testutil.Must(t, err)
	return parser
}

// commandLines returns valid and invalid uses of a command.
func commandLines(random *rand.Rand, command *kong.Node) [][]string {
	var path, exclusive []string
	for n := command; n.Parent != nil; n = n.Parent {
		path = append([]string{n.Name}, path...)
	}
	complete := append([]string{}, path...)
	for _, v := range command.Positional {
		complete = append(complete, sampleValue(v))
	}
	with := func(words ...string) []string { return append(complete[:len(complete):len(complete)], words...) }
	all := [][]string{path[:1], path, complete, append(path[:len(path):len(path)], "wrong", "wrong")}
	var some []string
	for _, f := range command.Flags {
		switch {
		case len(f.Xor) > 0:
			exclusive = append(exclusive, "--"+f.Name)
		case f.Enum != "":
			all = append(all, with("--"+f.Name, "7"))
		case f.IsBool():
			some = append(some, "--"+f.Name)
		case random.IntN(2) == 0:
			some = append(some, "--"+f.Name, sampleValue(f.Value))
		}
	}
	return append(all, with(exclusive...), with(some...), with("--help"))
}

func sampleValue(v *kong.Value) string {
	switch {
	case v.Enum != "":
		return v.EnumSlice()[0]
	case v.HasDefault:
		return v.Default
	}
	return "1"
}
