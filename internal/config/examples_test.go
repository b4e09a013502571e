package config

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A reader puts the keys of an example into the file that its page has last named.
func TestExamplesNameTheRightFile(t *testing.T) {
	pages, err := filepath.Glob(filepath.Join(root, "docs", "*", "*.md"))
	testutil.Must(t, err)
	keys, fileName := index(Keys()), regexp.MustCompile(`\b(connect|service|meta)\.conf\b`)
	for _, page := range pages {
		text, err := os.ReadFile(page)
		testutil.Must(t, err)
		file, endsWithBlock := "", false
		for line := range strings.Lines(string(text)) {
			name, _, _ := strings.Cut(line, "=")
			switch k := keys[name]; {
			case fileName.MatchString(line):
				file, endsWithBlock = fileName.FindString(line), strings.HasPrefix(line, "# ")
			case endsWithBlock && strings.HasPrefix(line, "```"):
				file = ""
			case k != nil && file != "" && k.File != file:
				t.Errorf("%s puts %s into %s instead of %s", page, name, file, k.File)
			}
		}
	}
}
