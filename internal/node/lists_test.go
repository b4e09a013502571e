package node_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestCopiedListIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		path, cfg := filepath.Join(dir, users.FileName), nodetest.Config(t, dir, "login=users")
		n := nodetest.Start(t, cfg, nodetest.Options{})
		restart := func(meanwhile func() error) {
			n.Stop()
			testutil.Must(t, meanwhile())
			n = nodetest.Start(t, cfg, nodetest.Options{})
		}
		add := func(name string) {
			_, err := n.Node().Users().Set(t.Context(), []users.Change{{Name: name}})
			testutil.Must(t, err)
		}
		expect := func(step, wantHint string, wantAdmitted bool) {
			t.Helper()
			hint := ""
			for _, p := range n.Node().Problems().List(health.Reloads) {
				hint += p.Hint
			}
			admitted := n.Node().Users().Hashes("stolen") != nil
			if !strings.Contains(hint, wantHint) || (hint == "") != (wantHint == "") || admitted != wantAdmitted {
				t.Fatalf("%s: the hints are %q, and the user is admitted: %t", step, hint, admitted)
			}
		}
		add("pump")
		withoutStolen, err := os.ReadFile(path)
		testutil.Must(t, err)
		copyBack := func() {
			add("stolen")
			testutil.Must(t, os.WriteFile(path, withoutStolen, 0o600))
		}

		copyBack()
		time.Sleep(3 * time.Minute)
		expect("copied", "restart the node", true)
		if got := strings.Count(n.Log(), "ignoring a list's file"); got != 1 {
			t.Errorf("logged %d times", got)
		}
		restart(func() error { return nil })
		expect("restarted", "", false)

		copyBack()
		add("valve")
		n.Reload(cfg)
		expect("changed after the copy", "rename it to users.tsv", true)
		restart(func() error { return nil })
		expect("restarted without the file", "rename it to users.tsv", true)
		restart(func() error { return os.Rename(path+".ignored", path) })
		expect("renamed", "", false)

		copyBack()
		n.Reload(cfg)
		testutil.Must(t, os.Remove(path))
		time.Sleep(2 * time.Minute)
		expect("discarded", "", true)
		restart(func() error { return nil })
		expect("restarted after discarding", "", true)
	})
}
