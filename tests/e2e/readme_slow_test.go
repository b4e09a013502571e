//go:build slow || long

package e2e

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestReadmeWithoutMake(t *testing.T) {
	command := findIn(t, "README.md", "`(go run [^`]+)`")[0]
	startShell(t, command, quickStartEnv(t)...).await("msg=ready")
}

// Each Go release sets a build tag with its name, so the tag stands in for the release.
func TestUnsupportedGoNamesTheRemedy(t *testing.T) {
	doc := findIn(t, "docs/start/install.md", "(?s)(Go 1\\.\\d+).*?`(export GOTOOLCHAIN=[^`]+)`")
	build := exec.CommandContext(t.Context(), "go", "-C", repository, "build", "-tags=go1.28", "-o", os.DevNull, "./cmd/rocketmqtt")
	out, _ := build.CombinedOutput()

	// If swiss has stopped failing, our own limit must be raised too.
	for _, want := range append(doc, "cockroachdb/swiss") {
		if !strings.Contains(string(out), want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}
