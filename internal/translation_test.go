//go:build !race

package internal_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The Chinese README has the code blocks of the sections that it translates, in the same order, and
// no inline code that the English pages lack. It has every guarantee and limitation. Other tests
// run the English commands.
func TestChineseReadme(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile("../" + name)
		testutil.Must(t, err)
		return string(text)
	}
	between := func(page, from, to string) string {
		_, text, hasStart := strings.Cut(page, from)
		text, _, hasEnd := strings.Cut(text, to)
		if !hasStart || !hasEnd {
			t.Fatalf("found no text between %q and %q", from, to)
		}
		return text
	}
	chinese, readme, java := read("README.zh-CN.md"), read("README.md"), read("docs/migrate/java.md")
	english := between(readme, "## Quick start", "## When to choose it") + between(java, "## Migration steps", "\n## ")
	if got, want := fencedBlock.FindAllString(chinese, -1), fencedBlock.FindAllString(english, -1); !slices.Equal(got, want) {
		t.Errorf("got the commands\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	for _, code := range codeSpan.FindAllString(fencedBlock.ReplaceAllString(chinese, ""), -1) {
		if !strings.Contains(readme+java, code) {
			t.Errorf("%s is not in the English pages", code)
		}
	}

	items := regexp.MustCompile(`(?m)^(-|\d+\.) `)
	for heading, translated := range map[string]string{"## Guarantees": "## \u4fdd\u8bc1", "## Limitations": "## \u9650\u5236"} {
		got := items.FindAllString(between(chinese, translated, "\n## "), -1)
		if want := items.FindAllString(between(readme, heading, "\n## "), -1); !slices.Equal(got, want) {
			t.Errorf("the translation of %q has the items %q, want %q", heading, got, want)
		}
	}
}
