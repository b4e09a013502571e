package crash

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

func expectRetained(t *testing.T, addr, topic, payload string) {
	t.Helper()
	c := mqtttest.Connect(t, addr, mqtttest.Hello("reader"))
	c.Subscribe(topic, 1)
	c.ReceiveMessage(topic, payload, 1)
	c.Disconnect()
}

func TestBackupCommands(t *testing.T) {
	console := porttest.Addr(t)
	b := broker.Start(t, broker.Options{Dir: shortDir(t), Set: []string{broker.ConsoleAt(console)}})
	mqtttest.Connect(t, b.TCP, mqtttest.Hello("lamp")).PublishRetained("lamp", "on", 1)
	broker.MustCall(t, console, http.MethodPost, "/bans", `{"kind":"client","value":"eve"}`)
	archives := t.TempDir()
	file := filepath.Join(archives, "mqtt.tar.gz")

	piped := expectTool(t, 0, "1 retained message", nil, "backup", "-", "--console", "http://"+console)
	expectTool(t, 0, "verified", piped, "restore", "-", "--verify-only")
	expectTool(t, 1, "truncated", piped[:len(piped)/2], "restore", "-", "--verify-only")
	expectTool(t, 1, "another process", piped, "restore", "-", "--force", "--data-dir", b.Dir())
	expectTool(t, 2, "in the data directory", nil, "backup", filepath.Join(b.Dir(), "a.tar"), "--data-dir", b.Dir())
	b.Kill()
	expectTool(t, 0, "backed up", nil, "backup", file, "--data-dir", b.Dir())
	expectTool(t, 1, "no standalone store", nil, "backup", file, "--data-dir", t.TempDir())
	expectTool(t, 1, "rocketmqtt export", nil, "backup", file, "--data-dir", t.TempDir(), "--set", "NAMESRV_ADDR="+porttest.Addr(t))
	if left, err := os.ReadDir(archives); err != nil || len(left) != 1 {
		t.Errorf("failed backups left %v, %v", left, err)
	}
	expectTool(t, 1, "--force", nil, "restore", file, "--data-dir", b.Dir())
	expectTool(t, 0, "previous files", nil, "restore", file, "--force", "--data-dir", b.Dir())

	b.Start()
	expectRetained(t, b.TCP, "lamp", "on")
	if bans := broker.MustCall(t, console, http.MethodGet, "/bans", ""); !strings.Contains(bans, `"eve"`) {
		t.Errorf("the bans are %s", bans)
	}
}

// A broker that reads a damaged file of its view rebuilds the view without being restarted.
func TestViewDamagedUnderABroker(t *testing.T) {
	b := broker.Start(t, broker.Options{AllowErrors: true})
	c := mqtttest.Connect(t, b.TCP, mqtttest.Hello("lamps"))
	for i := range 50 { // too much for the blocks that startup reads into the cache
		c.PublishRetained(fmt.Sprint("lamp/", i), strings.Repeat("on", 2000), 1)
	}
	b.Stop()
	b.Start()
	testutil.Eventually(t, "the damage is found", func() bool {
		tables, err := filepath.Glob(filepath.Join(b.Dir(), "view", "*.sst"))
		testutil.Must(t, err)
		var files []*os.File // opened first, because a rebuilt view reuses the names
		for _, path := range tables {
			// a compaction may have removed it
			if f, err := os.OpenFile(path, os.O_WRONLY, 0); err == nil {
				files = append(files, f)
			}
		}
		for _, f := range files {
			testutil.Must(t, errors.Join(f.Truncate(10), f.Close()))
		}
		if reader, err := mqtttest.OpenAsync(b.TCP, "reader", new(mqtttest.Inbox)); err == nil {
			_ = reader.Subscribe(1, "lamp/#") // fails if the broker finds the damage first
			defer reader.Close()
		}
		return testutil.Within(testutil.Timeout/10, func() bool { return strings.Contains(b.Log(), "store failed") })
	}, b.Log)
	testutil.Eventually(t, "the broker is ready again", func() bool {
		_, after, _ := strings.Cut(b.Log(), "restarting the node")
		return strings.Contains(after, "msg=ready")
	}, b.Log)
	expectRetained(t, b.TCP, "lamp/25", strings.Repeat("on", 2000))
}
