package acl

import (
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func parseLines(t *testing.T, text string) *Rules {
	t.Helper()
	r, err := Parse("acl", []byte(strings.ReplaceAll(text, "; ", "\n")))
	testutil.Must(t, err)
	return r
}

// errorOf returns the error for a file whose lines are separated by "; ", or "".
func errorOf(text string) string {
	if _, err := Parse("acl", []byte(strings.ReplaceAll(text, "; ", "\n"))); err != nil {
		return err.Error()
	}
	return ""
}

func TestExceptionWithoutEffectIsRejected(t *testing.T) {
	for text, want := range map[string]string{
		"topic readwrite #; topic read locks/#":                `acl:2: "locks/#": read has no effect, because acl:1 still allows writing`,
		"topic write a/b; topic a/+":                           `acl:1: "a/b": write has no effect, because acl:2 still allows reading`,
		"user u; topic a; user v; user u; topic read a":        "acl:5: ",
		"topic read #; topic write a/#; topic read a/b":        `acl:3: "a/b": read has no effect, because acl:2 `,
		"pattern %u/#; pattern write %u/config":                "replace that line with patterns",
		"pattern d/%u/#; user pump; topic write d/pump/#":      `add "pattern deny d/pump/#"`,
		"pattern #; pattern deny x; topic write locks/#":       `add "pattern deny locks/#"`,
		"pattern %u/#; pattern read %u/config":                 `write "pattern denywrite %u/config"`,
		"pattern d/%u/#; user pump; topic read d/pump/#":       `write "topic denywrite `,
		"pattern #; pattern denyfilter #; topic read a":        `write "topic denywrite `,
		"topic #; pattern denywrite locks/#":                   `write "topic denywrite locks/#"`,
		"topic #; pattern denyfilter #":                        `write "topic denyfilter #"`,
		"topic readwrite #; pattern deny locks/#":              `write "topic deny locks/#"`,
		"topic #; pattern deny locks/#; user u; topic a":       `write "topic deny locks/#"`,
		"pattern a; topic #; pattern deny locks/#":             `write "topic deny locks/#"`,
		"user u; topic #; pattern deny d/%u/%c":                `write "topic deny d/u/+"`,
		"topic #; topic deny $queue/#":                         `write "topic deny $share/$queue/#"`,
		"topic #; topic denywrite $delayed/+/a/#":              `write "topic denywrite a/#"`,
		"pattern #; pattern deny $delayed/#":                   "set delayedPublish=false",
		"user u; topic #; topic read a; pattern deny $share/#": "acl:3: ",
	} {
		if got := errorOf(text); strings.Contains(got, "\n") || !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestCommonFilesHaveNoWarning(t *testing.T) {
	for _, text := range []string{
		"topic read #; topic write commands/#",
		"topic write #; topic read a",
		"topic read #; topic read a; topic read a",
		"topic read #; topic write #; topic read a; topic write a",
		"topic readwrite #; topic readwrite a/#; topic read $SYS/#; topic deny locks/#",
		"topic a/+; topic read a/#",
		"topic #; topic read locks/#; topic denywrite locks/#",
		"pattern #; pattern read locks/#; pattern denywrite locks/#; pattern denyfilter #",
		"topic read a; user admin; topic #; pattern denyfilter #",
		"topic read locks/#; pattern deny locks/#; pattern readwrite #",
		"topic read d/pump/#; pattern deny d/%c/#; pattern readwrite #",
		"topic read a; user admin; topic #",
		"pattern #; pattern denyfilter #; user archiver; topic read #",
		"pattern read #; user admin; topic #",
		"pattern d/%u/#; pattern read d/%c/x; pattern read d/all; user operator; topic read d/#; topic write d/pump/cmd",
		"pattern deny secret/#; user admin; topic #",
		"pattern #; user admin; topic #; pattern deny secret/#",
		"user admin; topic #; pattern deny #",
		"topic #; topic denywrite locks/#",
		"topic a; pattern deny locks/#",
		"topic read #; pattern denywrite locks/#",
		"topic denywrite #; pattern deny locks/#",
		"user w; topic consume $share/g/#; user admin; topic #; pattern deny secret/#",
		"pattern deny $share/#; user w; topic read a; topic $share/g/#; topic read $share/g/a",
		"user app; topic #; topic read $share/#; topic read $replay/#",
		"pattern deny $replay/#; user app; topic #; topic read $replay/#",
		"topic $queue/#; topic deny $queue/secret",
	} {
		if got := parseLines(t, text).Warnings(); got != nil {
			t.Errorf("%q: %q", text, got)
		}
	}
}

// The first example makes one device read-only, and the second one a branch.
func TestReadOnlyExceptions(t *testing.T) {
	examples := []string{
		"pattern readwrite devices/%u/#; user pump-7; topic denywrite devices/pump-7/#; user operator; topic read devices/#",
		"pattern readwrite #; pattern denywrite locks/#; user keeper; topic write locks/#",
	}
	for _, c := range []struct {
		example     int
		user, name  string
		read, write bool
	}{
		{0, "pump-7", "devices/pump-7/state", true, false},
		{0, "pump-8", "devices/pump-8/state", true, true},
		{0, "pump-8", "devices/pump-7/state", false, false},
		{0, "operator", "devices/pump-7/state", true, false},
		{1, "", "locks/door", true, false},
		{1, "", "lights/hall", true, true},
		{1, "keeper", "locks/door", true, true},
		{1, "other", "locks/door", true, false},
	} {
		r := parseLines(t, examples[c.example])
		p := r.For("id", c.user, nil)
		if p.MayRead(c.name).Allowed != c.read || p.MayPublish(c.name).Allowed != c.write || r.Warnings() != nil {
			t.Errorf("%+v does not hold, or there are warnings: %q", c, r.Warnings())
		}
	}
}

func TestSearchForOverlapsIsBounded(t *testing.T) {
	lines := strings.Repeat("topic read a\n", 3000)
	got := errorOf("topic b/#; topic read b/early\n" + lines + "topic read b/late")
	if !strings.Contains(got, "early") || strings.Contains(got, "late") {
		t.Errorf("got %q, want only the early line", got)
	}
}
