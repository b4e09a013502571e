package record

// This file writes the samples; see record.sh. It runs in a copy of dab92286, together with the
// files that wrote the samples of versions 0.4 to 0.6.

import (
	"flag"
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

var earlier = flag.String("earlier", "", "a binary of 5fe25d37")

// On each store, the user "ann" gets banned from the client ID "flapping", and anonymous clients
// from "nameless". On RocketMQ, an export follows, whose process writes idle heartbeats.
func TestRecordIsolation(t *testing.T) {
	record := func(o broker.Options) *site {
		o.Set = append(o.Set, "isolateUsers=true", "flappingLimit=2", "flappingBanTime=24h")
		s := startPlain(t, o)
		set := exec.Command(*program, "users", "set", "ann", "--ask-password", "--data-dir", s.node.Dir())
		set.Stdin = strings.NewReader("secret")
		testutil.Must(t, set.Run())

		ann := mqtttest.Hello("flapping", func(p *mqtt.Connect) {
			p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte("ann"), true, []byte("secret")
		})
		for _, hello := range []*mqtt.Connect{ann, mqtttest.Hello("nameless")} {
			testutil.Eventually(t, "the client is banned", func() bool {
				conn, _, err := mqtttest.Open(s.node.TCP, hello)
				if err == nil {
					_ = conn.Close()
				}
				return mqtttest.IsRefused(err, mqtt.Banned)
			})
		}
		s.leaveSession("pump", "t/cmd")
		return s
	}

	s := record(broker.Options{})
	s.node.Stop()
	s.save("isolated.zip")

	f := testkit.StartFakeCluster(t, 1, "t", "events", "MQTT_DEFAULT")
	f.Mu.Lock()
	f.ListSystem = true
	f.Mu.Unlock()
	s = record(broker.Options{Namesrv: f.NameServer.Addr(), Timers: broker.NoFailover(), Set: []string{"localAddress=127.0.0.1"}})
	testutil.Eventually(t, "RocketMQ has the bans", func() bool {
		var notes string
		for _, queues := range f.Dump() {
			for _, m := range queues["MQTT_SYS_TOPIC/0"] {
				notes += string(m.Body)
			}
		}
		return strings.Contains(notes, "flapping") && strings.Contains(notes, "nameless")
	})
	s.node.Stop()
	t.Log("the export begins at offset", len(f.System.SessionLog()))
	s.run("export", filepath.Join(t.TempDir(), "export.jsonl"),
		"--set", "NAMESRV_ADDR="+f.NameServer.Addr(), "--set", "localAddress=127.0.0.1")
	s.saveBrokers(f.Dump())
	s.save("isolated-rocketmq.zip")
}

// Version 0.6 stores a retained and pending message with 129 levels, and 0.7 exports it.
func TestRecordDeepTopic(t *testing.T) {
	old := broker.Start(t, broker.Options{Program: *earlier, Set: []string{"maxSessionExpiry=never"}})
	s := &site{T: t, node: old}
	s.leaveSession("pump", "t/#")
	mqtttest.Connect(t, old.TCP, mqtttest.Hello("panel")).PublishRetained("t"+strings.Repeat("/x", 128), "deep", 1)
	old.Stop()

	startPlain(t, broker.Options{Dir: old.Dir()}).run("export", filepath.Join(*out, "deep.jsonl"))
}

// The bridge "cloud" has connected with its default client ID.
func TestRecordDefaultID(t *testing.T) {
	remote := startPlain(t, broker.Options{}).node
	s := startPlain(t, broker.Options{Set: []string{"bridge.cloud.address=" + remote.TCP, "bridge.cloud.topics=t/cmd in 1"}})
	testutil.Eventually(t, "the bridge is connected", func() bool { return strings.Contains(s.run("bridges", "--json"), `"connected"`) })
	s.node.Stop()
	host, err := os.Hostname()
	testutil.Must(t, err)
	t.Log("the host name:", host)
	s.save("default-id.zip")
}
