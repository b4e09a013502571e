package record

// This file writes the samples; see record.sh. It runs in a copy of 51a2f37e.

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

var (
	out     = flag.String("out", "", "the directory for the samples")
	program = flag.String("program", "", "a binary of 51a2f37e; by default, one is built")
)

func TestStandalone(t *testing.T) {
	s := start(t, broker.Options{})
	s.populate()
	s.addTail()
	s.run("backup", filepath.Join(*out, "backup.tar.gz"))
	s.run("export", filepath.Join(*out, "export.jsonl"))
	s.node.Kill()
	s.save("standalone.zip")
}

func TestRocketMQ(t *testing.T) {
	f := testkit.StartFakeCluster(t, 1, "t", "events", "MQTT_DEFAULT")
	f.Mu.Lock()
	f.ListSystem = true
	f.Mu.Unlock()
	s := start(t, broker.Options{Namesrv: f.NameServer.Addr()})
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
	dump, err := json.Marshal(f.Dump())
	testutil.Must(t, err)
	testutil.Must(t, os.WriteFile(filepath.Join(s.node.Dir(), "brokers.json"), dump, 0o600))
	s.save("rocketmq.zip")
}

type site struct {
	*testing.T
	options      broker.Options
	node, remote *broker.Broker
}

func start(t *testing.T, o broker.Options) *site {
	if *program == "" {
		var err error
		*program, err = broker.Binary()
		testutil.Must(t, err)
	}
	passwords := filepath.Join(t.TempDir(), "passwords")
	testutil.Must(t, exec.Command(*program, "passwd", "-c", "-b", passwords, "ann", "secret").Run())
	failing := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(failing.Close)
	remote := broker.Start(t, broker.Options{Program: *program})
	o.Program, o.Set = *program, []string{
		"bindAddress=127.0.0.1", "localAddress=127.0.0.1", "passwordFile=" + passwords, "allowAnonymous=true",
		"enableMetaModule=true", "maxSessionExpiry=never", "showPublishersTo=*", "orderedGroups=workers", "clientEventTopic=events",
		"webhook.app.url=" + failing.URL, "webhook.app.topics=t/data",
		"bridge.cloud.address=" + remote.TCP, "bridge.cloud.clientId=site", "bridge.cloud.notifications=false",
		"bridge.cloud.topics=t/mirror out 0",
	}
	return &site{t, o, broker.Start(t, o), remote}
}

func (s *site) run(args ...string) string {
	s.Helper()
	text, err := exec.Command(*program, append(args, "--data-dir", s.node.Dir())...).CombinedOutput()
	if err != nil {
		s.Fatalf("%v: %v\n%s", args, err, text)
	}
	return string(text)
}

func (s *site) connect(id string, options ...mqtttest.Option) *mqtttest.Client {
	forever := func(p *mqtt.Connect) { p.CleanStart, p.SessionExpiry = false, 1<<32-1 }
	return mqtttest.Connect(s, s.node.TCP, mqtttest.Hello(id, append(options, forever)...))
}

func (s *site) panel() *mqtttest.Client {
	return mqtttest.Connect(s, s.node.TCP, mqtttest.Hello("panel", func(p *mqtt.Connect) {
		p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte("ann"), true, []byte("secret")
	}))
}

// populate ends with a restart, which writes the state to the views.
func (s *site) populate() {
	panel := s.panel()
	s.missDeletion(panel)

	c := s.connect("backend")
	c.Subscribe("t/data", 1, func(p *mqtt.Subscribe) {
		p.User = []mqtt.UserProperty{{Key: []byte("rocketmqtt-publisher"), Value: []byte("1")}}
	})
	c.Disconnect()
	p := panel.Message("t/data", "first", 1)
	p.ContentType, p.ResponseTopic, p.CorrelationData = []byte("text/plain"), []byte("t/reply"), []byte{0, 1, 255}
	p.User = []mqtt.UserProperty{{Key: []byte("unit"), Value: []byte("bar")}}
	panel.PublishPacket(p)
	panel.PublishRetained("t/state", "on", 1)

	c = s.connect("rewound")
	c.Subscribe("t/once", 2)
	panel.Publish("t/once", "again", 2)
	c.ReceiveMessage("t/once", "again", 2)
	c.Disconnect()
	s.run("rewind", "session", "rewound", "beginning", "--yes")

	c = s.connect("pump")
	c.Subscribe("t/cmd", 1)
	s.Log("acknowledged:", s.run("messages", "publish", "t/cmd", "start", "--receipt"))
	c.ReceiveMessage("t/cmd", "start", 1)
	c.Disconnect()
	s.Log("pending:", s.run("messages", "publish", "t/cmd", "stop", "--receipt"))

	s.run("bans", "add", "client", "stolen", "--purge", "--yes")
	s.stallGroup(panel)
	panel.Disconnect()
	s.node.Stop()
	s.node.Start()
}

// missDeletion clears a retained message at QoS 0 while the bridge is down.
func (s *site) missDeletion(panel *mqtttest.Client) {
	c := mqtttest.Connect(s, s.remote.TCP, mqtttest.Hello("watcher"))
	c.Subscribe("t/mirror", 0)
	panel.PublishRetained("t/mirror", "stale", 1)
	c.Receive()
	s.remote.Stop()
	testutil.Eventually(s, "the bridge is down", func() bool { return strings.Contains(s.run("bridges"), "disconnected") })
	panel.PublishRetained("t/mirror", "", 0)
}

// stallGroup lets only one of two members acknowledge, so that the cursors of the units differ.
func (s *site) stallGroup(panel *mqtttest.Client) {
	const filter = "$share/workers/t/jobs/+"
	stalled, worker := s.connect("stalled", func(p *mqtt.Connect) { p.ReceiveMaximum = 1 }), s.connect("worker")
	stalled.Subscribe(filter, 1)
	worker.Subscribe(filter, 1)
	testutil.Eventually(s, "the group is ordered", func() bool { return strings.Contains(s.run("groups", "--json"), `"ordered":true`) })
	for _, payload := range []string{"1", "2", "3"} {
		for i := range 6 {
			panel.Publish(fmt.Sprint("t/jobs/", i), payload, 1)
		}
	}
	latest := map[string]string{}
	for n := 0; n == 0 || n < 3*len(latest); n++ {
		p := worker.Receive()
		latest[string(p.Topic)] = string(p.Payload)
	}
	s.Log("finished:", latest)
	worker.Disconnect()
	testutil.Must(s, stalled.Close())
}

// addTail writes the records that follow the restart and the snapshot. "panel" stays connected.
func (s *site) addTail() {
	c := s.connect("monitor")
	c.Subscribe("events/panel", 1)
	panel := s.panel()
	c.Receive()
	c.Disconnect()
	panel.Publish("t/data", "second", 1)
}

// save archives the data directory without its socket and its ballast, which holds no data.
func (s *site) save(name string) {
	for _, skip := range []string{"api.sock", "ballast"} {
		testutil.Must(s, os.RemoveAll(filepath.Join(s.node.Dir(), skip)))
	}
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	testutil.Must(s, w.AddFS(os.DirFS(s.node.Dir())))
	testutil.Must(s, w.Close())
	testutil.Must(s, os.WriteFile(filepath.Join(*out, name), b.Bytes(), 0o644))
}
