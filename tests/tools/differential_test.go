//go:build mosquitto || long

package tools

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
)

// testCase is a command line of pub or sub. Unless it contains {port}, it is preceded by the peer's
// address.
type testCase struct {
	line, stdin string
	files       map[string]string
	script
	// differs names the difference in docs/migrate/mosquitto-tools.md that keeps the subcommand
	// from being compared.
	differs string
	// unsupported is a part of the error with which both of our variants refuse the case.
	unsupported string
	// loose reduces the output to the part that can be equal.
	loose func(string) string
}

type outcome struct {
	result
	seen []any
}

func (c testCase) run(t *testing.T, v variant) outcome {
	t.Helper()
	dir := newDir(t, c.files)
	p := startPeer(t, dir, &c.script)
	words := split(c.line, "{port}", p.port, "{socket}", p.socket)
	if i := slices.Index(words, "{closed}"); i >= 0 {
		words[i] = porttest.Port(t)
	}
	var args []string
	if !strings.Contains(c.line, "{port}") {
		args = []string{"-h", "127.0.0.1", "-p", p.port}
	}
	if v == subcommand && !slices.Contains(words, "-D") && !slices.Contains(words, "--property") {
		args = append(args, "-V", "311") // mosquitto's default
	}
	r := invocation{tool: words[0], dir: dir, stdin: c.stdin, args: append(args, words[1:]...)}.run(t, v)
	if c.loose != nil {
		r.stdout, r.stderr = c.loose(r.stdout), c.loose(r.stderr)
	}
	return outcome{r, p.stop(t)}
}

// Every case gives the same packets, output and exit status with mosquitto's tool and with our
// program under its name. The subcommand differs only as documented.
func TestSameAsMosquitto(t *testing.T) {
	each(t, allCases(), func(c testCase) string { return c.line }, func(t *testing.T, c testCase) {
		variants := []variant{original, linked, subcommand}
		if c.differs != "" {
			variants = variants[:2]
		}
		var outcomes [3]outcome
		each(t, variants, variant.String, func(t *testing.T, v variant) { outcomes[v] = c.run(t, v) })
		want, got := outcomes[original], outcomes[linked]
		if c.unsupported != "" {
			for i, o := range outcomes[linked:] {
				if o.status != i+1 || !strings.Contains(o.stderr, c.unsupported) || len(o.seen) > 0 {
					t.Errorf("got %+v, mosquitto %+v", o, want)
				}
			}
			return
		}
		if a, b := describe(got.seen, false), describe(want.seen, false); got.result != want.result || a != b {
			t.Errorf("link:\n%#v\n%s\nmosquitto:\n%#v\n%s", got.result, a, want.result, b)
		}
		if c.differs != "" {
			return
		}
		got = outcomes[subcommand]
		if a, b := describe(got.seen, true), describe(want.seen, true); !equivalent(got.result, want.result) || a != b {
			t.Errorf("subcommand:\n%#v\n%s\nmosquitto:\n%#v\n%s", got.result, a, want.result, b)
		}
	})
}

// equivalent reports whether a subcommand's result equals mosquitto's, except that it may explain
// more, and exits with status 1 or 2 after any failure but a timeout.
func equivalent(got, want result) bool {
	if want.status == 0 || want.status == 27 {
		return got == want
	}
	stderr, _, _ := strings.Cut(want.stderr, "\nUse 'mosquitto_")
	return (got.status == 1 || got.status == 2) && got.stdout == want.stdout && strings.HasPrefix(got.stderr, stderr)
}

// Each option that mosquitto's tools list in their help occurs in a case, and in our help.
func TestEveryOptionHasACase(t *testing.T) {
	option := regexp.MustCompile(`[ \[{](--?[A-Za-z][a-z0-9-]*)`)
	for _, tool := range []string{"pub", "sub"} {
		help := invocation{tool: tool, dir: newDir(t, nil), args: []string{"--help"}}
		theirs, ours := option.FindAllStringSubmatch(help.run(t, original).stdout, -1), help.run(t, subcommand).stdout
		if len(theirs) < 40 {
			t.Fatalf("the help of mosquitto_%s lists only %q", tool, theirs)
		}
		for _, o := range theirs {
			if !slices.ContainsFunc(allCases(), func(c testCase) bool {
				w := split(c.line)
				return w[0] == tool && slices.Contains(w, o[1])
			}) {
				t.Errorf("mosquitto_%s %s has no case", tool, o[1])
			}
			if !regexp.MustCompile(` ` + o[1] + `[ ,\n]`).MatchString(ours) {
				t.Errorf("rocketmqtt %s --help lacks %s", tool, o[1])
			}
		}
	}
}

// --random-filter prints about the given share of the messages, and -C counts all of them.
func TestRandomFilter(t *testing.T) {
	const n = 2000 // 50 % gives 1,000 ± 22
	c := testCase{line: "sub -t a --random-filter 50 -C " + strconv.Itoa(n)}
	for i := range n {
		c.messages = append(c.messages, mqtt.Publish{Topic: []byte("a"), Payload: fmt.Append(nil, i)})
	}
	if got := c.run(t, linked); got.status != 0 || strings.Count(got.stdout, "\n") < 800 || strings.Count(got.stdout, "\n") > 1200 {
		t.Errorf("exit status %d after %d lines", got.status, strings.Count(got.stdout, "\n"))
	}
}
