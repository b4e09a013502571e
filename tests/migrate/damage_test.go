package migrate_test

import (
	"bytes"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// startWithLockouts starts a node with three users, and then revokes one and bans another.
func (n *userNode) startWithLockouts() *userNode {
	n.options.AllowErrors = true
	n.start().importUsers(mosquittoUsers)
	n.revoke("pump-1")
	n.banUser("mallory")
	n.banUser("zähler")
	return n
}

func (n *userNode) banUser(name string) {
	broker.MustCall(n.t, n.api, http.MethodPost, "/bans", `{"kind":"user","value":"`+name+`"}`)
}

func (n *userNode) expectLockouts() {
	n.t.Helper()
	n.expectLogin(false, "pump-1", "first")
	n.expectLogin(true, "pump 2", "sec:ond")
	n.expectLogin(false, "zähler", "drei€")
}

func (n *userNode) expectRefusal(parts ...string) {
	n.t.Helper()
	log := broker.ExpectRefusal(n.t, n.options)
	for _, want := range parts {
		if !strings.Contains(log, want) {
			n.t.Errorf("the refusal lacks %q:\n%s", want, log)
		}
	}
}

func loseLastLine(t *testing.T, path string) {
	t.Helper()
	testutil.Must(t, os.Truncate(path, int64(bytes.LastIndexByte(bytes.TrimSpace(readFile(t, path)), '\n')+1)))
}

func TestDamagedListIsReadFromRocketMQ(t *testing.T) {
	t.Parallel()
	n, f := newUserNode(t, "localAddress=127.0.0.1"), testkit.StartFakeCluster(t, 1, "MQTT_DEFAULT")
	f.Mu.Lock()
	f.ListSystem = true
	f.Mu.Unlock()
	n.options.Namesrv, n.options.Timers = f.NameServer.Addr(), broker.Failover()
	n.startWithLockouts()
	for _, file := range []string{"users.tsv", "bans.jsonl"} {
		n.Stop()
		path := filepath.Join(n.options.Dir, file)
		loseLastLine(t, path)
		n.expectRefusal(file, "move the file away")
		testutil.Must(t, os.Remove(path))
		n.start().expectLockouts()
	}
}

// The holes of a repair by version 0.5 do not fail a backup, even once its report is deleted.
func TestBackupAfterAReleasedRepair(t *testing.T) {
	t.Parallel()
	n := newUserNode(t)
	n.options.AllowErrors = true
	unzip(t, samples05+"repaired.zip", n.options.Dir)
	n.expect(0, []string{"backup", "-"})
	n.start().Stop()
	testutil.Must(t, os.RemoveAll(filepath.Join(n.options.Dir, "damaged")))
	n.expect(0, []string{"backup", "-"})
}
