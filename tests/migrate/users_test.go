package migrate_test

import (
	"bytes"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const sampleWithUsers = "../../internal/ops/transfer/exportfile/testdata/v2.jsonl"

// save runs export or backup on a node that has users, and returns the file.
func (n *userNode) save(how string) string {
	n.t.Helper()
	return n.saveTo(how, filepath.Join(n.t.TempDir(), how))
}

func (n *userNode) saveTo(how, file string) string {
	n.t.Helper()
	n.expect(0, []string{how, file}, "holds secrets")
	info, err := os.Stat(file)
	testutil.Must(n.t, err)
	if (runtime.GOOS != "windows" && info.Mode().Perm() != 0o600) || !bytes.Contains(readFile(n.t, file), []byte(`"secrets":`)) {
		n.t.Errorf("the %s has the mode %v, or no notice", how, info.Mode())
	}
	return file
}

func userLines(t *testing.T, export string) []string {
	lines := slices.Sorted(strings.Lines(string(readFile(t, export))))
	return slices.DeleteFunc(lines, func(line string) bool { return !strings.HasPrefix(line, `{"user"`) })
}

func TestSampleWithUsers(t *testing.T) {
	t.Parallel()
	// The sample keeps an old password for ten years, which is the maximum.
	old := regexp.MustCompile(`,"old":.*"until":"(.*)"}]`).FindStringSubmatch(string(readFile(t, sampleWithUsers)))
	want, ended := strings.Join(userLines(t, sampleWithUsers), ""), time.Now().UTC().Format(time.RFC3339) > old[1]
	// Its end is converted between clocks, and so may move by a millisecond.
	withoutOld := func(lines string) string { return regexp.MustCompile(`,"old":.*]`).ReplaceAllString(lines, "") }
	kinds := []string{"embedded", "fake"}
	if testutil.Long {
		kinds = append(kinds, "rocketmq")
	}
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			n := newUserNode(t, "localAddress=127.0.0.1")
			switch kind {
			case "rocketmq":
				n.options.Cluster, n.options.Timers = rocketmqtest.Shared(t), broker.NoFailover()
			case "fake":
				f := testkit.StartFakeCluster(t, 1, "MQTT_DEFAULT")
				f.Mu.Lock()
				f.ListSystem = true
				f.Mu.Unlock()
				n.options.Namesrv, n.options.Timers = f.NameServer.Addr(), broker.Failover()
			}
			n.expect(0, []string{"import", "--dry-run", sampleWithUsers}, "contains 5 users, 1 revocation,")
			n.expect(0, []string{"import", sampleWithUsers}, "imported 5 users, 1 revocation,")
			if kind != "embedded" { // the users must not depend on the journal
				n.options.Dir = t.TempDir()
			}
			for _, file := range []string{n.save("export"), n.start().save("export")} {
				if got := strings.Join(userLines(t, file), ""); withoutOld(got) != withoutOld(want) || strings.Contains(got, `"old"`) == ended {
					t.Errorf("exported %s", got)
				}
			}
			n.expect(0, []string{"import", sampleWithUsers}, "already has 6 users")
			for _, login := range [][2]string{
				{"csv:prefix", "one"},
				{"csv:bcrypt", "four"},
				{"csv:suffix", "rotated"},
				{"back", "again"},
				{"generated", "3EZISNVGUH7YVWPUHVBXWYYO3K"},
			} {
				n.expectLogin(true, login[0], login[1])
			}
			n.expectLogin(!ended, "csv:suffix", "two")
			n.importUsers("testdata/users/emqx.csv", "(csv:unsalted): revoked")
		})
	}
}

func TestImportNeverUndoesARevocation(t *testing.T) {
	t.Parallel()
	a, b := newUserNode(t).start(), newUserNode(t).start()
	if file := readFile(t, export(t, a.options)); !bytes.Contains(file, []byte(`"version":1,`)) || bytes.Contains(file, []byte("secrets")) {
		t.Errorf("an export without users has a new format: %s", file)
	}
	a.importUsers(mosquittoUsers)
	before := a.save("export")
	a.revoke("pump-1")
	broker.MustCall(t, a.api, http.MethodPost, "/users", `{"username":"pump 2","password":"newer"}`)
	a.expect(0, []string{"import", "--again", before}, "left out 1 user", "pump-1", "already has 2 users")
	a.expectLogin(false, "pump-1", "first")
	a.expectLogin(true, "pump 2", "newer")

	b.importUsers(mosquittoUsers) // later than the revocation, but without knowing of it
	device := connect(t, b.TCP, "device", asUser("pump-1", "first"))
	b.expect(0, []string{"import", a.save("export")}, "1 revocation")
	device.ReadToEnd()
	b.expectLogin(false, "pump-1", "first")
}

func TestExportWithUsersNeedsTheLoginMethod(t *testing.T) {
	t.Parallel()
	n := newUserNode(t, "login=anonymous")
	n.expect(1, []string{"import", sampleWithUsers}, "nothing was imported", "login=users")
	n.start().expect(1, []string{"import", sampleWithUsers}, "nothing was imported", "login=users")
	if r := run(t, n.options, "export", os.DevNull); r.Users+r.Revocations+r.Retained > 0 {
		t.Errorf("the node has %+v", r)
	}
}

func TestRestoreKeepsDeletions(t *testing.T) {
	t.Parallel()
	n, empty := newUserNode(t).start(), filepath.Join(t.TempDir(), "empty.tar")
	out := n.expect(0, []string{"backup", empty}) + newUserNode(t).expect(0, []string{"restore", empty})
	if strings.Contains(out, "secrets") || strings.Contains(out, "warning") {
		t.Errorf("without users: %s", out)
	}
	n.importUsers(mosquittoUsers)
	full := n.save("backup")
	n.revoke("pump-1")
	n.Stop()
	n.save("backup")
	if runtime.GOOS == "linux" { // the temporary file's name would then be too long
		for _, how := range []string{"backup", "export"} {
			inPlace := filepath.Join(t.TempDir(), strings.Repeat("x", 250))
			testutil.Must(t, os.WriteFile(inPlace, nil, 0o644))
			n.saveTo(how, inPlace)
		}
	}

	// On a new machine, the operator follows the warning.
	moved := newUserNode(t)
	moved.expect(0, []string{"restore", full}, "revoked since then can connect again", "copy it into")
	journal := filepath.Join(n.options.Dir, "users.tsv")
	testutil.Must(t, os.WriteFile(filepath.Join(moved.options.Dir, "users.tsv"), readFile(t, journal), 0o600))
	moved.expect(0, []string{"restore", "--force", full}, "0 added, 0 changed, 1 deleted", "(pump-1)", "to undo a mistaken deletion")
	moved.start().expectLogin(false, "pump-1", "first")

	if out := n.expect(0, []string{"restore", "--force", "--quiet", empty}); out != "" {
		t.Errorf("with --quiet: %s", out)
	}
	n.Start()
	n.expectLogin(false, "pump-1", "first")
	n.expectLogin(true, "pump 2", "sec:ond")
	n.Stop()

	// "Undo a mistaken deletion" in the manual removes the first line and that of the user.
	lines := slices.Collect(strings.Lines(string(readFile(t, journal))))[1:]
	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, "pump-1\t") })
	testutil.Must(t, os.WriteFile(journal, []byte(strings.Join(lines, "")), 0o600))
	testutil.Must(t, os.Remove(journal+".witness"))
	n.expect(0, []string{"restore", "--force", full})
	n.Start()
	n.expectLogin(true, "pump-1", "first")
}

func TestRestoreOverDamagedLists(t *testing.T) {
	t.Parallel()
	n := newUserNode(t).start()
	n.importUsers(mosquittoUsers)
	archive := n.save("backup")
	n.revoke("pump-1")
	n.banUser("zähler")
	n.banUser("mallory")
	n.Kill()

	// The witness still has the deletion.
	testutil.Must(t, os.Remove(filepath.Join(n.options.Dir, "users.tsv")))
	testutil.Must(t, os.Mkdir(filepath.Join(n.options.Dir, "users.tsv"), 0o700))
	loseLastLine(t, filepath.Join(n.options.Dir, "bans.jsonl"))
	n.expect(0, []string{"restore", "--force", archive},
		"changes of the users since the backup may be lost", "bans.jsonl: the list is damaged")
	n.start().expectLockouts()
}
