package version

import (
	"os"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestVersionIsThatOfTheBroker(t *testing.T) {
	const revision = "0123456789abcdef0123456789abcdef01234567"
	checkout := func(modified string) []debug.BuildSetting {
		return []debug.BuildSetting{{Key: "vcs.revision", Value: revision}, {Key: "vcs.modified", Value: modified}}
	}
	ours := func(version string) debug.Module { return debug.Module{Path: modulePath, Version: version} }
	pseudo, host := ours("v0.0.0-20261231120000-0123456789ab"), debug.Module{Path: "example.com/host", Version: "v9.0.0"}
	replaced := debug.Module{Path: modulePath, Version: "v0.0.0", Replace: &debug.Module{Version: "(devel)"}}

	for _, c := range []struct {
		name   string
		info   debug.BuildInfo
		suffix string
	}{
		{"go build", debug.BuildInfo{Main: pseudo, Settings: checkout("false")}, "+01234567"},
		{"uncommitted changes", debug.BuildInfo{Main: pseudo, Settings: checkout("true")}, "+01234567.dirty"},
		{"a tag", debug.BuildInfo{Main: ours("v9.0.0"), Settings: checkout("false")}, "+01234567"},
		{"go run, or a source archive", debug.BuildInfo{Main: ours("(devel)")}, ""},
		{"embedded", debug.BuildInfo{Main: host, Deps: []*debug.Module{&host, &pseudo}, Settings: checkout("true")}, ""},
		{"embedded from a clone", debug.BuildInfo{Main: host, Deps: []*debug.Module{&replaced}, Settings: checkout("false")}, ""},
		{"no module", debug.BuildInfo{}, ""},
	} {
		if got, want := fromBuildInfo(&c.info), Source+c.suffix; got != want {
			t.Errorf("%s: got %s, want %s", c.name, got, want)
		}
	}
}

// A release changes Source and the changelog together. Source names either the latest release, or a
// development version that has no section yet.
func TestSourceAgreesWithTheChangelog(t *testing.T) {
	// packaging/version relies on this form.
	if !regexp.MustCompile(`^\d+\.\d+\.\d+(-dev)?$`).MatchString(Source) {
		t.Fatalf("%q is neither X.Y.Z nor X.Y.Z-dev", Source)
	}
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	testutil.Must(t, err)

	number, isDevelopment := strings.CutSuffix(Source, "-dev")
	heading := "\n## " + strings.TrimSuffix(number, ".0") + "\n"
	if isReleased := strings.Contains(string(changelog), heading); isReleased == isDevelopment {
		t.Errorf("the version is %s, but CHANGELOG.md has the heading %q: %v", Source, heading, isReleased)
	}
	if !isDevelopment && strings.Contains(string(changelog), "\n## Unreleased\n") {
		t.Errorf("CHANGELOG.md has unreleased changes, but the version %s lacks the suffix -dev", Source)
	}
}
