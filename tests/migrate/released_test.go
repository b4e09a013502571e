package migrate_test

import (
	"archive/zip"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// samples04 holds data that the binary of version 0.4 wrote. Do not regenerate it, because it
// stands for the data that users have. record.sh in that directory ran one scenario on each store,
// and ended it with kill -9. The backup and the export were taken just before that. The RocketMQ
// brokers were in memory, and brokers.json in rocketmq.zip has their messages.
//
// No session, message or ban in the samples expires. The checks of releasedNode describe them.
const samples04 = "testdata/51a2f37e/"

// recording holds the values that record.sh printed for one store.
type recording struct {
	acknowledged, pending string // the positions of two commands
	stalledJobs           []int  // the topics whose member of the ordered group had stalled
}

func standalone04() recording {
	return recording{"log-0-48-fffe1297799a71c9-1a2bd5f1c49", "log-0-53-fffe750bcbe78974-1a2bd5f1ca0", []int{1, 4}}
}

func rocketMQ04() recording {
	const queue = "log-78b8bb63b325ec21-"
	return recording{queue + "5-fffea60303cdd76e-1a2bd5f2cd2", queue + "6-fffee4a0ccd29fb6-1a2bd5f2d73", []int{0, 2}}
}

func TestReleasedDataDirectory(t *testing.T) {
	t.Parallel()
	n := newReleasedNode(t, standalone04())
	unzip(t, samples04+"standalone.zip", n.options.Dir)
	n.start()
	n.checkAll()
}

func TestReleasedBackup(t *testing.T) {
	t.Parallel()
	n := newReleasedNode(t, standalone04())
	n.run("restore", samples04+"backup.tar.gz")
	n.start()
	n.checkAll()
}

func TestReleasedExport(t *testing.T) {
	t.Parallel()
	n := newReleasedNode(t, standalone04())
	importAll(t, n.options, samples04+"export.jsonl")
	n.start()
	n.checkMessages()
}

// A new node needs only the last snapshot of the session log, and the records that follow it.
func TestReleasedRocketMQLogs(t *testing.T) {
	t.Parallel()
	const beforeSnapshot = 55
	n := newReleasedNode(t, rocketMQ04())
	n.useRocketMQ(unzipRocketMQ(t, t.TempDir())).System.TrimSessionLog(beforeSnapshot)
	n.start()
	n.checkAll()
	n.checkSnapshotsLoaded("1")
}

// An upgraded node continues from its views. It loads no snapshot, and has the retained messages
// although their records can no longer be decoded.
func TestReleasedRocketMQViews(t *testing.T) {
	t.Parallel()
	n := newReleasedNode(t, rocketMQ04())
	dump := unzipRocketMQ(t, n.options.Dir)
	// The view ends before the last record, which only rewrites the retained message.
	const queue, inView = "MQTT_SYS_RETAINED/0", 3
	system := dump["broker-system"]
	system[queue] = system[queue][:inView]
	for _, m := range system[queue] {
		clear(m.Body)
	}
	n.useRocketMQ(dump)
	n.start()
	n.checkAll()
	n.checkSnapshotsLoaded("0")
}

func unzip(t *testing.T, file, dir string) {
	t.Helper()
	r, err := zip.OpenReader(file)
	testutil.Must(t, err)
	defer func() { _ = r.Close() }()
	testutil.Must(t, os.CopyFS(dir, r))
}

// unzipRocketMQ puts the node's data directory into dir, and returns the brokers' messages.
func unzipRocketMQ(t *testing.T, dir string) (dump testkit.Dump) {
	t.Helper()
	unzip(t, samples04+"rocketmq.zip", dir)
	b, err := os.ReadFile(filepath.Join(dir, "brokers.json"))
	testutil.Must(t, err)
	testutil.Must(t, json.Unmarshal(b, &dump))
	return dump
}

func (n *releasedNode) useRocketMQ(dump testkit.Dump) *testkit.FakeCluster {
	f := testkit.StartFakeCluster(n.t, 1, "t", "events", "MQTT_DEFAULT")
	f.Load(dump)
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.ListSystem = true
	n.options.Namesrv, n.options.Timers, n.options.Exporter = f.NameServer.Addr(), broker.Failover(), true
	return f
}

// get returns the body of an HTTP response.
func get(t *testing.T, url string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	testutil.Must(t, err)
	response, err := http.DefaultClient.Do(request)
	testutil.Must(t, err)
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	testutil.Must(t, err)
	return string(body)
}

func (n *releasedNode) checkSnapshotsLoaded(want string) {
	metrics := get(n.t, "http://"+n.node.Exporter+"/metrics")
	for _, line := range []string{"snapshots_loaded_total " + want, "records_unreadable_total 0", "resets_total 0"} {
		if !strings.Contains(metrics, "rocketmqtt_rocketmq_session_"+line+"\n") {
			n.t.Errorf("the metrics of the session log lack %q", line)
		}
	}
}
