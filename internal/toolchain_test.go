//go:build !race

package internal_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// pinnedGo returns the toolchain that builds releases, in the form of GOTOOLCHAIN.
func pinnedGo(t *testing.T) string {
	t.Helper()
	return "go" + strings.TrimSpace(readFile(t, "packaging", "go-version"))
}

func TestPinnedGoIsNamedConsistently(t *testing.T) {
	pinned := pinnedGo(t)
	minor := regexp.MustCompile(`^go(1\.\d+)\.\d+$`).FindStringSubmatch(pinned)
	if minor == nil {
		t.Fatalf("packaging/go-version selects %s, which is not a patch release", pinned)
	}

	for name, want := range map[string]string{
		"go.mod":                               "\ngo " + minor[1] + ".",
		"Dockerfile":                           "/golang:" + minor[1] + " ",
		"docs/start/install.md":                "export GOTOOLCHAIN=" + pinned,
		"internal/base/version/unsupported.go": "export GOTOOLCHAIN=" + pinned,
	} {
		if !strings.Contains(readFile(t, name), want) {
			t.Errorf("%s lacks %q", name, want)
		}
	}
	if strings.Contains(readFile(t, "go.mod"), "\ntoolchain ") {
		t.Error("go.mod has a toolchain line, which would replace the user's Go in every build")
	}

	advice := regexp.MustCompile(`GOTOOLCHAIN=(go[\d.]*\d)`)
	for name, text := range readTextFiles(t, os.DirFS("..")) {
		for _, m := range advice.FindAllStringSubmatch(text, -1) {
			if m[1] != pinned && name != "CHANGELOG.md" {
				t.Errorf("%s recommends %s, but packaging/go-version has %s", name, m[1], pinned)
			}
		}
	}
}

// fakeGo stands in for a go command that ignores GOTOOLCHAIN. It records the toolchain that each
// build asks for, and its binaries are scripts that do nothing.
const fakeGo = `#!/bin/sh
case $1 in
version) echo "$2: go1.0.1" ;;
env) echo fake ;;
run) echo "$GOTOOLCHAIN" >>toolchains ;;
build)
	echo "$GOTOOLCHAIN" >>toolchains
	while [ "$1" != -o ]; do shift; done
	mkdir -p "$(dirname "$2")" && echo '#!/bin/sh' >"$2" && chmod +x "$2" ;;
esac
`

// makeWithFakeGo runs a target of the real Makefile and build scripts in a temporary directory, for
// a user who has chosen the installed Go. It returns the toolchains that the target has asked for.
func makeWithFakeGo(t *testing.T, target string) (toolchains []string, output string, err error) {
	t.Helper()
	files := map[string]string{"fake/go": fakeGo, "fake/git": "#!/bin/sh\n", ".git": "", "tests/install": "#!/bin/sh\n"}
	for _, name := range []string{"Makefile", "packaging/build", "packaging/compile", "packaging/go-version", "tests/goflags"} {
		files[name] = readFile(t, name)
	}
	dir := t.TempDir()
	for name, text := range files {
		file := filepath.Join(dir, name)
		testutil.Must(t, os.MkdirAll(filepath.Dir(file), 0o700))
		testutil.Must(t, os.WriteFile(file, []byte(text), 0o700))
	}

	command := exec.CommandContext(t.Context(), "make", target)
	command.Dir = dir
	command.Env = []string{"PATH=" + filepath.Join(dir, "fake") + ":" + os.Getenv("PATH"), "GOTOOLCHAIN=local"}
	out, err := command.CombinedOutput()

	recorded, readErr := os.ReadFile(filepath.Join(dir, "toolchains"))
	if readErr != nil {
		t.Fatalf("make %s has built nothing: %v\n%s", target, err, out)
	}
	return slices.Compact(strings.Fields(string(recorded))), string(out), err
}

func TestOnlyReleasesUseThePinnedGo(t *testing.T) {
	pinned := pinnedGo(t)
	for target, want := range map[string]string{"run": "local", "build": "local", "test": "local", "dist": pinned, "vulncheck": pinned} {
		got, output, _ := makeWithFakeGo(t, target)
		if !slices.Equal(got, []string{want}) {
			t.Errorf("make %s uses the toolchains %q, want %s:\n%s", target, got, want, output)
		}
	}
}

// tests/dist/version checks the files of a build that succeeds.
func TestDistRefusesAnotherGo(t *testing.T) {
	_, output, err := makeWithFakeGo(t, "dist")
	want := "was built by go1.0.1, but packaging/go-version requires " + pinnedGo(t)
	if err == nil || !strings.Contains(output, want) || strings.Contains(output, "packaging/licenses") {
		t.Errorf("make dist ends with %v, and should stop at %q:\n%s", err, want, output)
	}
}
