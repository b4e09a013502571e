package migrate_test

// This file tests what format 5 adds to the samples. record_test.go in samples05 describes them.

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// checkUsers05 checks the users that addUsers has left, given the password that it has printed.
func checkUsers05(n *userNode, generated string) {
	n.t.Helper()
	n.expectLogin(true, "generated", generated)
	n.expectLogin(true, "rotated", "new")
	for _, name := range []string{"reset", "back"} {
		n.expectLogin(true, name, "new")
		n.expectLogin(false, name, "old")
	}

	// The rotation keeps the old password for 3,650 days, which is the maximum. Whether it is valid
	// after that depends on the clock that the node goes by.
	if time.Now().Before(time.Date(2036, time.December, 28, 0, 0, 0, 0, time.UTC)) {
		n.expectLogin(true, "rotated", "old")
	}

	// Only a tombstone keeps an import from bringing a deleted user back.
	n.importUsers(writeFile(n.t, []byte("username,password\nrevoked,old\n")), "(revoked): revoked earlier")
	n.expectLogin(false, "revoked", "old")
}

// start05 starts a node with the settings that the samples of single features were recorded with.
func start05(t *testing.T, o broker.Options) *userNode {
	o.Set = append(o.Set, "bindAddress=127.0.0.1", "login=users,anonymous", "maxSessionExpiry=never", "retentionTime=never")
	return (&userNode{t: t, options: o}).start()
}

// openInTheFuture opens a standalone sample after more than the longest plausible downtime. The
// store time then resumes where it had stopped, whatever today's date is.
func openInTheFuture(t *testing.T, dir string) *local.Store {
	t.Helper()
	s, err := local.Open(local.Options{Dir: dir, RetentionTime: -1, Wall: func() time.Time { return time.Now().AddDate(100, 0, 0) }})
	testutil.Must(t, err)
	return s
}

func expectBanned(t *testing.T, addr, client string) {
	t.Helper()
	if _, _, err := mqtttest.Open(addr, mqtttest.Hello(client)); !mqtttest.IsRefused(err, mqtt.Banned) {
		t.Errorf("the banned client %s got %v", client, err)
	}
}

// A temporary ban ends by the store time, so it holds although its end by the system clock is
// edited to be in the past. It lasts for a year, and a startup adds at most 30 days of downtime.
func TestReleasedTemporaryBan(t *testing.T) {
	t.Parallel()
	o := standalone(t)
	unzip(t, samples05+"standalone.zip", o.Dir)
	file := filepath.Join(o.Dir, "bans.jsonl")
	edited := regexp.MustCompile(`"(expires|keep)":\d+`).ReplaceAll(readFile(t, file), []byte(`"$1":1000`))
	if !strings.Contains(string(edited), `"expires":1000`) {
		t.Fatalf("the sample has no temporary ban: %s", edited)
	}
	testutil.Must(t, os.WriteFile(file, edited, 0o600))

	expectBanned(t, start05(t, o).TCP, "noisy")
}

func TestReleasedRepair(t *testing.T) {
	t.Parallel()
	o := standalone(t)
	unzip(t, samples05+"repaired.zip", o.Dir)

	// The last record is five seconds older than the shutdown, whose time only the view has.
	shutdown, began := time.UnixMilli(1798739250283), time.Now()
	s := openInTheFuture(t, o.Dir)
	if now := s.Now(); now.Before(shutdown) || now.After(shutdown.Add(time.Minute+time.Since(began))) {
		t.Errorf("the store time resumes at %v, but the shutdown was at %v", now, shutdown)
	}
	testutil.Must(t, s.Close())

	// The system clock is now back by a century, so no downtime is added, and the report is recent.
	n := start05(t, o)
	n.expect(3, []string{"status"}, "the disk has damaged", `"pump"`)
	pump := resume(t, n.TCP, "pump")
	pump.ReceiveMessage("t/cmd", "before", 1)
	pump.ReceiveMessage("t/cmd", "after", 1)
	finish(pump, publisher(t, n.TCP), "t/cmd")
}

func TestReleasedQuota(t *testing.T) {
	t.Parallel()
	const quota = 468067
	o := standalone(t)
	unzip(t, samples05+"quota.zip", o.Dir)
	none := func() int64 { return 0 }
	ledger := space.Open(space.Options{
		FS: vfs.Default, Dir: o.Dir, BallastDir: filepath.Join(o.Dir, "ballast"), Used: none, Compacting: none, Reclaim: func() {},
	})
	if got := ledger.Quota(); got != quota {
		t.Errorf("the quota is %d, want %d", got, quota)
	}

	// This disk has no quota, which a running broker finds out at once.
	n := start05(t, o)
	pump := resume(t, n.TCP, "pump")
	pump.ReceiveMessage("t/cmd", "start", 1)
	testutil.Eventually(t, "the quota is lifted", func() bool {
		_, err := os.Stat(filepath.Join(o.Dir, "ballast", fmt.Sprint("quota-", quota)))
		return os.IsNotExist(err)
	})
	finish(pump, publisher(t, n.TCP), "t/cmd")
}

// The first startup after a restore by version 0.5 marks all bridges, including one that is not
// configured. The other one delivers its backlog.
func TestReleasedRestore(t *testing.T) {
	t.Parallel()
	remote := broker.Start(t, standalone(t)).TCP
	watcher := connect(t, remote, "watcher")
	watcher.Subscribe("t/spare", 1)
	o := standalone(t, "bridge.spare.address="+remote, "bridge.spare.notifications=false", "bridge.spare.topics=t/spare out 1")
	unzip(t, samples05+"restored.zip", o.Dir)

	n := start05(t, o)
	watcher.ReceiveMessage("t/spare", "backlog", 1)
	n.Stop()

	if _, err := os.Stat(filepath.Join(o.Dir, "restore.done")); !os.IsNotExist(err) {
		t.Errorf("restore.done has not been deleted: %v", err)
	}
	s := openInTheFuture(t, o.Dir)
	defer func() { testutil.Must(t, s.Close()) }()
	cloud, err := s.Load("$bridge/cloud")
	testutil.Must(t, err)
	if cloud == nil || !slices.Contains(cloud.Facts(), store.RolledBackFact) {
		t.Errorf("the bridge is not marked as restored: %+v", cloud)
	}
}

// The sessions, retained messages, users and bans began on broker-b, which has been retired and is
// gone. A new node finds them through the layouts, and an upgraded one continues from its views.
func TestReleasedRetirement(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"new node", "upgraded node"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := standalone(t, "localAddress=127.0.0.1", "enableMetaModule=true")
			dump := unzipRocketMQ(t, samples05+"retirement.zip", o.Dir)
			if name == "new node" {
				o.Dir = t.TempDir()
			}
			f := testkit.StartFakeCluster(t, 1)
			f.Load(dump)
			f.Mu.Lock()
			f.Topics = map[string]int{
				"t": 1, "MQTT_SYS_TOPIC": 1, "MQTT_SYS_USERS": 1, "MQTT_SYS_SESSION_MOVED_1": 2, "MQTT_SYS_RETAINED_MOVED_1": 2,
			}
			f.Mu.Unlock()
			o.Namesrv, o.Timers = f.NameServer.Addr(), broker.Failover()

			n := start05(t, o)
			checkUsers05(n, "RSREFKSI6L7QMVSSOHZ5LJQOJI")
			expectBanned(t, n.TCP, "stolen")
			for _, id := range []string{"early", "late"} { // before and after the retirement
				c := resume(t, n.TCP, id)
				c.ReceiveMessage("t/cmd", "start", 1)
				c.Subscribe("t/state", 1)
				c.ReceiveMessage("t/state", "on", 1)
			}
			n.expect(0, []string{"retire", "broker-b", "--yes"}, "broker-b is retired")
		})
	}
}
