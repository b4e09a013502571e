package migrate_test

import (
	"archive/zip"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// These directories hold data that the binaries of versions 0.4 to 0.8 wrote. Do not
// regenerate it, because it stands for the data that users have. record.sh in each directory ran
// one scenario on each store, and ended it with kill -9. The backup and the export were taken just
// before that. The RocketMQ brokers were in memory, and brokers.json in rocketmq.zip has their
// messages. The checks of releasedNode describe the samples, and hold on any later date.
const (
	samples04 = "testdata/51a2f37e/"
	samples05 = "testdata/e3e72807/"
	samples06 = "testdata/5fe25d37/"
	samples07 = "testdata/dab92286/"
	samples08 = "testdata/4e0bdac2/"
)

// recording holds the values that record.sh printed for one store.
type recording struct {
	release, dir          string
	format                int    // a sample has the features of its format and of all earlier ones
	acknowledged, pending string // the positions of two commands
	stalledJobs           []int  // the topics whose member of the ordered group had stalled
	generated             string // the generated password of a user

	// The following fields apply only to RocketMQ.
	beforeSnapshot int  // an offset of the session log before its last snapshot
	retainedInView int  // the number of records of the retained message log that the view has
	repeatsConnect bool // the crash lost the acknowledgment of the last connect event
}

func standaloneRecordings() []recording {
	return []recording{
		{
			release: "0.4", format: 4, dir: samples04, stalledJobs: []int{1, 4},
			acknowledged: "log-0-48-fffe1297799a71c9-1a2bd5f1c49", pending: "log-0-53-fffe750bcbe78974-1a2bd5f1ca0",
		},
		{
			release: "0.5", format: 5, dir: samples05, stalledJobs: []int{1, 4}, generated: "LR4YFK4Q3QQFXQXY66ZEVJTESM",
			acknowledged: "log-0-56-fffeccb031d7daa0-1a2cd35a9a4", pending: "log-0-61-fffe49839d77cbc6-1a2cd35a9e7",
		},
		{
			release: "0.6", format: 6, dir: samples06, stalledJobs: []int{1, 4}, generated: "HHKYDMMIIE4ZYAC455SPRHOCZL",
			acknowledged: "log-0-90-fffede1a51043d06-1a2d5e1c85d", pending: "log-0-95-fffe080b79a42799-1a2d5e1c8cb",
		},
		{
			release: "0.7", format: 7, dir: samples07, stalledJobs: []int{1, 4}, generated: "BVNFALYEPK3LCKTVNY572FPFC6",
			acknowledged: "log-0-90-fffeb5359365d69b-1a2e0d41312", pending: "log-0-96-fffec2a44da581a3-1a2e0d4138f",
		},
		{
			release: "0.8", format: 8, dir: samples08, stalledJobs: []int{1, 4}, generated: "LBHEUOSHTFJGSUXZ7MWVOXZAY7",
			acknowledged: "log-0-115-fffe31670cc970c8-1a2f6ff74e6", pending: "log-0-120-fffe08d742077cc9-1a2f6ff753d",
		},
	}
}

func rocketMQRecordings() []recording {
	const queue = "log-78b8bb63b325ec21-"
	return []recording{
		{
			release: "0.4", format: 4, dir: samples04, stalledJobs: []int{0, 2}, beforeSnapshot: 55, retainedInView: 3,
			acknowledged: queue + "5-fffea60303cdd76e-1a2bd5f2cd2", pending: queue + "6-fffee4a0ccd29fb6-1a2bd5f2d73",
		},
		{
			release: "0.5", format: 5, dir: samples05, stalledJobs: []int{1, 4}, beforeSnapshot: 65, retainedInView: 3,
			acknowledged: queue + "5-fffe043330b7707d-1a2cd35c546", pending: queue + "6-fffe734f0a48c1a9-1a2cd35c5c7",
			repeatsConnect: true, generated: "ZA5WOL737V57F62G2JBYMC5F4H",
		},
		{
			release: "0.6", format: 6, dir: samples06, stalledJobs: []int{1, 4}, beforeSnapshot: 89, retainedInView: 5,
			acknowledged: queue + "8-fffe3940e7711e34-1a2d5e1e881", pending: queue + "9-fffea1434b3f477b-1a2d5e1e8ea",
			generated: "ISYME2WZE5W4T7VHJKJOHH32ST",
		},
		{
			release: "0.7", format: 7, dir: samples07, stalledJobs: []int{1, 4}, beforeSnapshot: 91, retainedInView: 5,
			acknowledged: queue + "8-fffe9bdeae875f00-1a2e0d43252", pending: queue + "9-fffe0abc701793c7-1a2e0d4328f",
			generated: "PJL7ALH6HOFLXP5V5AG2DAMTXK",
		},
		{
			release: "0.8", format: 8, dir: samples08, stalledJobs: []int{0, 2}, beforeSnapshot: 108, retainedInView: 5,
			acknowledged: queue + "8-fffe09594b122fbe-1a2f6ff910b", pending: queue + "9-fffe795d56f1d7cb-1a2f6ff913c",
			repeatsConnect: true, generated: "U3BD27LNVV44OBMYUWTQCRXGVB",
		},
	}
}

// forEachRelease runs a subtest for each recording, with a node that has not started yet. The
// subtests share one slot of -parallel, because on RocketMQ they mostly wait for nodeTimeout.
func forEachRelease(t *testing.T, recordings []recording, test func(*testing.T, *releasedNode)) {
	t.Parallel()
	var running sync.WaitGroup
	for _, r := range recordings {
		running.Go(func() {
			t.Run(r.release, func(t *testing.T) { test(t, newReleasedNode(t, r)) })
		})
	}
	running.Wait()
}

func TestReleasedDataDirectory(t *testing.T) {
	forEachRelease(t, standaloneRecordings(), func(t *testing.T, n *releasedNode) {
		unzip(t, n.dir+"standalone.zip", n.options.Dir)
		n.start()
		n.checkAll()
	})
}

func TestReleasedBackup(t *testing.T) {
	forEachRelease(t, standaloneRecordings(), func(_ *testing.T, n *releasedNode) {
		out := n.run("restore", n.dir+"backup.tar.gz")
		if n.hasUsers() {
			n.expectText(out, "revoked since then can connect again")
		}
		n.start()
		n.checkAll()
	})
}

func TestReleasedExport(t *testing.T) {
	forEachRelease(t, standaloneRecordings(), func(t *testing.T, n *releasedNode) {
		importAll(t, n.options, n.dir+"export.jsonl")
		n.start()
		n.checkMessages()
		n.checkUsers()
	})
}

// A new node needs only the last snapshot of the session log, and the records that follow it.
func TestReleasedRocketMQLogs(t *testing.T) {
	forEachRelease(t, rocketMQRecordings(), func(t *testing.T, n *releasedNode) {
		n.useRocketMQ(unzipRocketMQ(t, n.dir+"rocketmq.zip", t.TempDir())).System.TrimSessionLog(n.beforeSnapshot)
		n.start()
		n.checkAll()
		n.checkSnapshotsLoaded("1")
	})
}

// An upgraded node continues from its views. It loads no snapshot, and has the retained messages
// although their records can no longer be decoded. Its users come from its own journal.
func TestReleasedRocketMQViews(t *testing.T) {
	forEachRelease(t, rocketMQRecordings(), func(t *testing.T, n *releasedNode) {
		dump := unzipRocketMQ(t, n.dir+"rocketmq.zip", n.options.Dir)
		// The view ends before the last records, which only rewrite retained messages.
		const queue = "MQTT_SYS_RETAINED/0"
		system := dump["broker-system"]
		system[queue] = system[queue][:n.retainedInView]
		for _, m := range system[queue] {
			clear(m.Body)
		}
		delete(system, "MQTT_SYS_USERS/0")

		n.useRocketMQ(dump)
		n.start()
		n.checkAll()
		n.checkSnapshotsLoaded("0")
	})
}

func unzip(t *testing.T, file, dir string) {
	t.Helper()
	r, err := zip.OpenReader(file)
	testutil.Must(t, err)
	defer func() { _ = r.Close() }()
	testutil.Must(t, os.CopyFS(dir, r))
}

// unzipRocketMQ puts the node's data directory into dir, and returns the brokers' messages.
func unzipRocketMQ(t *testing.T, file, dir string) (dump testkit.Dump) {
	t.Helper()
	unzip(t, file, dir)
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
	n.expectText(metrics, "rocketmqtt_rocketmq_retained_records_unreadable_total 0\n")
	for _, line := range []string{"snapshots_loaded_total " + want, "records_unreadable_total 0", "resets_total 0"} {
		if !strings.Contains(metrics, "rocketmqtt_rocketmq_session_"+line+"\n") {
			n.t.Errorf("the metrics of the session log lack %q", line)
		}
	}
}
