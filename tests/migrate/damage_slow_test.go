//go:build slow || long

package migrate_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestRemediesForADamagedList(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"users.tsv", "bans.jsonl"} {
		n := newUserNode(t).startWithLockouts()
		n.Kill()
		path := filepath.Join(n.options.Dir, file)
		intact := readFile(t, path)
		loseLastLine(t, path)
		n.expectRefusal(file, "shorter", "serve --repair")
		n.expect(1, []string{"backup", "-"}, "serve --repair")
		n.options.Flags = []string{"--repair"}
		n.start().expectLockouts()
		n.expect(3, []string{"status"}, "the disk has damaged "+file)
		n.Kill()

		n.options.Flags = nil
		testutil.Must(t, os.Remove(path))
		n.expectRefusal(file, "missing", "put back an intact copy")
		n.expect(1, []string{"backup", "-"}, "the file is missing")
		testutil.Must(t, os.WriteFile(path, intact, 0o600))
		n.start().expectLockouts()
	}
}

func TestEditedBansAreKeptAsTheErrorSays(t *testing.T) {
	t.Parallel()
	n := newUserNode(t).startWithLockouts()
	path := filepath.Join(n.options.Dir, "bans.jsonl")
	for _, left := range []int{1, 0} {
		n.Kill()
		loseLastLine(t, path)
		n.expectRefusal("delete bans.jsonl.witness, and the first line")
		_, entries, _ := bytes.Cut(readFile(t, path), []byte("\n"))
		testutil.Must(t, os.WriteFile(path, entries, 0o600))
		testutil.Must(t, os.Remove(path+".witness"))

		listed := n.start().expect(0, []string{"bans", "list", "--json"})
		if got := strings.Count(listed, `"kind"`); got != left {
			t.Errorf("want %d bans: %s", left, listed)
		}
	}
}

func TestDamageNeverReplacesAGoodBackup(t *testing.T) {
	t.Parallel()
	n := newUserNode(t).startWithLockouts()
	connect(t, n.TCP, "pump", asUser("pump 2", "sec:ond")).Publish("t", "victim", 1)
	archive := n.save("backup")
	expectFailure := func(parts ...string) {
		t.Helper()
		good := readFile(t, archive)
		n.expect(1, []string{"backup", archive}, parts...)
		if !bytes.Equal(readFile(t, archive), good) {
			t.Error("the good archive was replaced")
		}
	}
	for _, file := range []string{"users.tsv", "bans.jsonl"} {
		loseLastLine(t, filepath.Join(n.options.Dir, file))
		expectFailure(file, "repeat the backup")
		n.saveTo("backup", archive)
	}

	segment, err := os.OpenFile(filepath.Join(n.options.Dir, "log", "00000000000000000000.log"), os.O_WRONLY, 0)
	testutil.Must(t, err)
	defer segment.Close()
	_, err = segment.WriteAt([]byte("x"), int64(bytes.Index(readFile(t, segment.Name()), []byte("victim"))))
	testutil.Must(t, err)
	expectFailure("serve --repair")
	n.Stop()
	expectFailure("serve --repair")
	n.options.Flags = []string{"--repair"}
	n.start().saveTo("backup", archive)

	restored := newUserNode(t)
	restored.options.AllowErrors = true
	restored.expect(0, []string{"restore", "--verify-only", archive}, "verified", "damaged before the backup: 1")
	restored.expect(0, []string{"restore", archive})
	restored.start().expectLockouts()
	restored.save("backup")
}
