package record

// This file writes the samples; see record.sh. It runs in a copy of e3e72807, together with the
// file that wrote the samples of version 0.4.

import (
	"archive/zip"
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

func TestRecordStandalone(t *testing.T) {
	s := start(t, broker.Options{})
	s.addUsers()
	s.run("bans", "add", "client", "noisy", "--for", "365d", "--yes")
	s.populate()
	s.addTail()
	s.run("backup", filepath.Join(*out, "backup.tar.gz"))
	s.run("export", filepath.Join(*out, "export.jsonl"))
	s.node.Kill()
	s.save("standalone.zip")
}

func TestRecordRocketMQ(t *testing.T) {
	f := testkit.StartFakeCluster(t, 1, "t", "events", "MQTT_DEFAULT")
	f.Mu.Lock()
	f.ListSystem = true
	f.Mu.Unlock()
	s := start(t, broker.Options{Namesrv: f.NameServer.Addr()})
	s.addUsers()
	s.populate()

	// A new node that finds the log trimmed makes the first one write a snapshot.
	s.connect("probe").Disconnect()
	first := len(f.System.SessionLog()) - 3
	f.System.TrimSessionLog(first)
	t.Log("the last snapshot follows offset", first)
	second := broker.Start(t, s.options)
	conn, _, err := mqtttest.OpenRetrying(second.TCP, mqtttest.Hello("probe", mqtttest.Persistent))
	testutil.Must(t, err)
	testutil.Must(t, conn.Close())
	second.Stop()

	s.addTail()
	s.node.Kill()
	s.saveBrokers(f.Dump())
	s.save("rocketmq.zip")
}

// The only broker, "broker-b", is retired in favor of the new "broker-a".
func TestRecordRetirement(t *testing.T) {
	m := testkit.StartElasticCluster(t, "broker-b")
	old := m.Broker("broker-b")
	s := startPlain(t, broker.Options{
		Namesrv: m.NameServer.Addr(), Timers: broker.NoFailover(),
		Set: []string{"localAddress=127.0.0.1", "enableMetaModule=true", "nodeHeartbeatInterval=5s"},
	})
	s.addUsers()
	s.run("bans", "add", "client", "stolen", "--yes")
	s.leaveSession("early", "t/cmd")
	s.connect("panel").PublishRetained("t/state", "on", 1)

	target := m.Add("broker-a")
	retire := func(want string) {
		testutil.Eventually(t, want, func() bool {
			text, _ := exec.Command(*program, "retire", "broker-b", "--to", "broker-a", "--yes", "--data-dir", s.node.Dir()).CombinedOutput()
			t.Logf("%s", text)
			return strings.Contains(string(text), want)
		})
	}
	retire("still takes messages")
	m.SetDrained("broker-b", true)
	retire("safe to stop")

	s.leaveSession("late", "t/cmd")
	panel := s.connect("panel")
	panel.Publish("t/cmd", "start", 1)
	panel.Disconnect()
	s.node.Stop()
	t.Log("the topics of broker-a:", target.Topics)

	both := testkit.FakeCluster{Brokers: []*testkit.FakeBroker{old.FakeBroker, target.FakeBroker}}
	both.System = testkit.StartFakeCluster(t, 0).System
	s.saveBrokers(both.Dump())
	s.save("retirement.zip")
}

// Two bridges have backlogs from an outage when a backup is taken. restored.zip is the result of
// its restore. bridges.zip is that directory after a run with only "cloud", and during the outage.
func TestRecordBridges(t *testing.T) {
	remote := startPlain(t, broker.Options{}).node
	bridge := func(name string, topics string) []string {
		key := "bridge." + name + "."
		return []string{key + "address=" + remote.TCP, key + "clientId=" + name, key + "notifications=false", key + "topics=" + topics}
	}
	cloud := bridge("cloud", "t/both/# both 1")
	s := startPlain(t, broker.Options{Set: append(bridge("spare", "t/spare out 1"), cloud...)})

	// A value that comes in is one that the bridge remembers.
	c := mqtttest.Connect(t, s.node.TCP, mqtttest.Hello("watcher"))
	c.Subscribe("t/both/remote", 1)
	mqtttest.Connect(t, remote.TCP, mqtttest.Hello("cloud-app")).PublishRetained("t/both/remote", "theirs", 1)
	c.Receive()
	c.Disconnect()
	remote.Stop()
	testutil.Eventually(t, "the bridges are down", func() bool { return strings.Count(s.run("bridges"), "disconnected") == 2 })

	panel := mqtttest.Connect(t, s.node.TCP, mqtttest.Hello("panel"))
	panel.PublishRetained("t/both/local", "ours", 1)
	panel.PublishRetained("t/both/quick", "unqueued", 0)
	panel.Publish("t/spare", "backlog", 1)
	panel.Disconnect()
	s.node.Stop()
	backup := filepath.Join(t.TempDir(), "backup.tar")
	s.run("backup", backup)

	dir := t.TempDir()
	if text, err := exec.Command(*program, "restore", backup, "--data-dir", dir).CombinedOutput(); err != nil {
		t.Fatalf("restore: %v\n%s", err, text)
	}
	saveDir(t, dir, "restored.zip")

	s = startPlain(t, broker.Options{Dir: dir, Set: cloud})
	testutil.Eventually(t, "the bridge has tried to connect", func() bool { return strings.Contains(s.run("bridges"), "refused") })
	s.node.Stop()
	s.save("bridges.zip")
}

// The second of three pending messages is damaged, and the broker repairs the directory. It then
// stays idle for a while, so that only the view knows the store time of the shutdown.
func TestRecordRepair(t *testing.T) {
	s := startPlain(t, broker.Options{})
	s.leaveSession("pump", "t/cmd")
	panel := mqtttest.Connect(t, s.node.TCP, mqtttest.Hello("panel"))
	for _, payload := range []string{"before", "damaged", "after"} {
		panel.Publish("t/cmd", payload, 1)
	}
	panel.Disconnect()
	s.node.Stop()

	segments, err := filepath.Glob(filepath.Join(s.node.Dir(), "log", "*"))
	testutil.Must(t, err)
	b, err := os.ReadFile(segments[0])
	testutil.Must(t, err)
	testutil.Must(t, os.WriteFile(segments[0], bytes.Replace(b, []byte("damaged"), []byte("DAMAGED"), 1), 0o600))

	s = startPlain(t, broker.Options{Dir: s.node.Dir(), Flags: []string{"--repair"}, AllowErrors: true})
	idleUntil := time.Now().Add(5 * time.Second)
	testutil.Eventually(t, "the broker has been idle", func() bool { return time.Now().After(idleUntil) })
	t.Log("the shutdown begins at", time.Now().UnixMilli())
	s.node.Stop()
	s.save("repaired.zip")
}

// A file system without free inodes refuses writes although it reports free space, like a quota.
func TestRecordQuota(t *testing.T) {
	disk := t.TempDir()
	testutil.Must(t, syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=1g,nr_inodes=400"))
	t.Cleanup(func() { testutil.Must(t, syscall.Unmount(disk, 0)) })
	dir := filepath.Join(disk, "data")
	s := startPlain(t, broker.Options{Dir: dir, Set: []string{"segmentSize=2MB"}, AllowErrors: true})
	s.leaveSession("pump", "t/cmd")
	panel := mqtttest.Connect(t, s.node.TCP, mqtttest.Hello("panel"))
	panel.Publish("t/cmd", "start", 1)
	s.node.Stop()

	s.node.Start()
	for i := 0; os.WriteFile(filepath.Join(disk, fmt.Sprint(i)), nil, 0o600) == nil; i++ {
	}
	panel = mqtttest.Connect(t, s.node.TCP, mqtttest.Hello("panel"))
	var found []string
	testutil.Eventually(t, "the broker has stored a quota", func() bool {
		panel.MustSend(panel.Message("t/filler", strings.Repeat("x", 100_000), 1))
		panel.Next()
		found, _ = filepath.Glob(filepath.Join(dir, "ballast", "quota-*"))
		return len(found) > 0
	})
	s.node.Kill()
	t.Log("the quota:", filepath.Base(found[0]))
	saveDir(t, dir, "quota.zip")
}

// startPlain starts a broker without the bridge and the webhook of start.
func startPlain(t *testing.T, o broker.Options) *site {
	built, err := broker.Binary()
	testutil.Must(t, err)
	*program = cmp.Or(*program, built)
	o.Program = *program
	o.Set = append(o.Set, "bindAddress=127.0.0.1", "login=users,anonymous", "maxSessionExpiry=never", "retentionTime=never")
	return &site{T: t, options: o, node: broker.Start(t, o)}
}

func (s *site) leaveSession(id, filter string) {
	c := s.connect(id)
	c.Subscribe(filter, 1)
	c.Disconnect()
}

func (s *site) addUsers() {
	set := func(name, password string, flags ...string) {
		cmd := exec.Command(*program, append([]string{"users", "set", name, "--ask-password", "--data-dir", s.node.Dir()}, flags...)...)
		cmd.Stdin = strings.NewReader(password)
		if text, err := cmd.CombinedOutput(); err != nil {
			s.Fatalf("set %s: %v\n%s", name, err, text)
		}
	}
	s.Log("generated:", s.run("users", "set", "generated"))
	set("rotated", "old")
	set("rotated", "new", "--keep-old", "3650d")
	set("reset", "old")
	set("reset", "new")
	set("revoked", "old")
	set("back", "old")
	s.run("users", "delete", "revoked", "back", "--yes")
	set("back", "new")
}

func (s *site) saveBrokers(d testkit.Dump) {
	text, err := json.Marshal(d)
	testutil.Must(s, err)
	testutil.Must(s, os.WriteFile(filepath.Join(s.node.Dir(), "brokers.json"), text, 0o600))
}

// saveDir is like site.save, but keeps the file of a quota.
func saveDir(t *testing.T, dir, name string) {
	pieces, err := filepath.Glob(filepath.Join(dir, "ballast", "[0-9]*"))
	testutil.Must(t, err)
	for _, skip := range append(pieces, filepath.Join(dir, "api.sock")) {
		testutil.Must(t, os.RemoveAll(skip))
	}
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	testutil.Must(t, w.AddFS(os.DirFS(dir)))
	testutil.Must(t, w.Close())
	testutil.Must(t, os.WriteFile(filepath.Join(*out, name), b.Bytes(), 0o644))
}
