package broker

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Released builds rocketmqtt from an earlier commit and returns the path of the binary. The clone
// must contain that commit.
func Released(t testing.TB, commit string) string {
	t.Helper()
	return buildReleased(t, commit, "./cmd/rocketmqtt")
}

// ReleasedWith is like Released, but builds a program in one file that embeds that version.
func ReleasedWith(t testing.TB, commit, source string) string {
	t.Helper()
	source, err := filepath.Abs(source)
	testutil.Must(t, err)
	return buildReleased(t, commit, source)
}

func buildReleased(t testing.TB, commit, target string) string {
	t.Helper()
	root, err := Root()
	testutil.Must(t, err)
	dir := t.TempDir()
	for _, args := range [][]string{
		{"git", "-C", root, "archive", "-o", filepath.Join(dir, "source.tar"), commit},
		{"tar", "-xf", "source.tar"},
		{"go", "build", "-trimpath", "-buildvcs=false", "-o", "rocketmqtt", target},
	} {
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("build %s: %v: %v\n%s", commit, args, err, out)
		}
	}
	return filepath.Join(dir, "rocketmqtt")
}

// SetProgram changes Options.Program for the next Start.
func (b *Broker) SetProgram(path string) { b.opts.Program = path }
