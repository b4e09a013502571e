//go:build long

package migrate_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Version 0.4 reads an export without users. It refuses one with users until the commands in the
// manual have removed them.
func TestExportsFor04(t *testing.T) {
	old, dir := broker.Released(t, "51a2f37e"), t.TempDir()
	importInto04 := func(file, want string) (created int) {
		t.Helper()
		data := t.TempDir()
		out, _ := exec.CommandContext(t.Context(), old, "import", file, "--data-dir", data).CombinedOutput()
		if !strings.Contains(string(out), want) {
			t.Fatalf("want %q, got %s", want, out)
		}
		entries, err := os.ReadDir(data)
		testutil.Must(t, err)
		return len(entries)
	}
	n := newUserNode(t)
	importAll(t, n.options, writeBacklogs(t, "a", 2, 1))
	importInto04(export(t, n.options), "imported 2 sessions")
	importAll(t, n.options, sampleWithUsers)
	run(t, n.options, "export", filepath.Join(dir, "fleet.jsonl"))
	if importInto04(filepath.Join(dir, "fleet.jsonl"), "import it with a newer release") > 0 {
		t.Error("the refused import has created files")
	}

	_, section, _ := strings.Cut(string(readFile(t, "../../CHANGELOG.md")), "#### Going back to 0.4")
	recipe := exec.CommandContext(t.Context(), "sh", "-ec", strings.TrimPrefix(strings.Split(section, "```")[1], "sh"))
	recipe.Dir = dir
	testutil.Must(t, recipe.Run())
	importInto04(filepath.Join(dir, "for-0.4.jsonl"), "imported 2 sessions")
}
