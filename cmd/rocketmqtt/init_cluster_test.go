package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// nodeFiles is what every node gets.
const nodeFiles = "acl ca.crt console-users mqtt.crt mqtt.key passwords service.conf"

func expectEntries(t *testing.T, dir, want string) {
	t.Helper()
	paths, err := filepath.Glob(dir + "/*")
	testutil.Must(t, err)
	if got := strings.ReplaceAll(strings.Join(paths, " "), dir+"/", ""); got != want {
		t.Errorf("%s holds %q, want %q", dir, got, want)
	}
}

func TestInitNewCluster(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	for flags, want := range map[string]string{
		"=": "is empty", "=;": "host:port", "=localhost:x": "host:port", "=a:secret@localhost:1": "host:port",
		"=localhost:1 --ca-key conf/key": "which every node gets", "=localhost:1 --data-dir d": "together",
		"=localhost:1 --renew": "together",
	} {
		if out := m.expect("init --namesrv"+flags, exitUsage, want); strings.Contains(out, "secret") {
			t.Errorf("a password was printed: %s", out)
		}
	}
	expectEntries(t, m.home, "")

	m.expect("init --namesrv localhost:1 --namesrv [::1]:2", exitOK, m.home+"/conf-ca.key", m.home+"/conf-data")
	m.expect("init --namesrv localhost:1;[::1]:2", exitOK, "already set up")
	m.expect("init --namesrv localhost:3", exitFailed, "edit NAMESRV_ADDR")
	m.expect("init --renew --host mqtt-3", exitOK, "mqtt-3", "Copy mqtt.crt to every node")
	expectEntries(t, m.home, "conf conf-ca.key")
	expectEntries(t, m.home+"/conf", nodeFiles)

	testutil.Must(t, os.CopyFS(m.home+"/second", os.DirFS(m.home+"/conf")))
	m.expect("init --json --conf second", exitOK, `"dataDir":"`+m.home+`/second-data"`)
	m.expect("init --renew --conf second", exitFailed, "on the host", "--ca-key")
}

func TestInitMovesEditedBrokerToCluster(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.expect("init", exitOK)
	conf := m.home + "/conf"
	testutil.Must(t, os.Rename(conf+"/ca.key", conf+"/moved.key"))
	m.write(conf+"/devices.tsv", "pump-7\tsecret\n")
	m.write(conf+"/empty", "")
	m.write(m.conf+"/acl", "topic read #\n")
	written, err := os.ReadFile(conf + "/service.conf")
	testutil.Must(t, err)
	m.write(conf+"/service.conf", strings.Replace(string(written), "aclFile=acl\n", "", 1))
	m.write(conf+"/meta.conf", "# mine\nmaxConn=77\nstore = embedded\ndata_dir=\\\n  old\nlocalAddress=first\nlogFile=mqtt.log\n"+
		"listener.a.port=1999\nlistener.a.aclFile="+conf+"/empty\naclFile="+m.conf+"/acl")
	before := contents(t, conf)

	const move = "init --namesrv localhost:1 --host mqtt-2"
	m.expect(move, exitFailed, "--ca-key")
	expectEntries(t, m.home, "conf")
	m.expect(move+" --ca-key conf/moved.key", exitOK, "mqtt-2", "every node needs its own "+m.conf+"/acl", "logFile was left out")
	m.expect(move+" --json", exitOK, `"dataDir":"`+conf+`-cluster-data"`)
	m.expect(move+" --host mqtt-3", exitFailed, "init --renew --conf "+conf+"-cluster --host mqtt-3")

	expectEntries(t, conf+"-cluster", "ca.crt console-users empty meta.conf mqtt.crt mqtt.key passwords service.conf")
	want := "# mine\nmaxConn=77\nlistener.a.port=1999\nlistener.a.aclFile=empty\naclFile=" + m.conf + "/acl"
	if got, err := os.ReadFile(conf + "-cluster/meta.conf"); string(got) != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	if contents(t, conf) != before {
		t.Error("the standalone broker's files have changed")
	}
}
