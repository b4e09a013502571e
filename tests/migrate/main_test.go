// Package migrate_test moves sessions and retained messages between real brokers with `rocketmqtt
// export` and `rocketmqtt import`.
package migrate_test

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

func TestMain(m *testing.M) { os.Exit(rocketmqtest.Main(m)) }

// command returns a rocketmqtt command for the node with the given options.
func command(t *testing.T, on broker.Options, args ...string) *exec.Cmd {
	t.Helper()
	bin, err := broker.Binary()
	testutil.Must(t, err)
	args = append(args, "--data-dir", on.Dir)
	for _, s := range on.Settings() {
		args = append(args, "--set", s)
	}
	cmd := exec.CommandContext(t.Context(), bin, args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "ROCKETMQTT_") })
	return cmd
}

// run runs an export or import, which must succeed, and returns its report.
func run(t *testing.T, on broker.Options, args ...string) (report transfer.Report) {
	t.Helper()
	cmd := command(t, on, append(args, "--json")...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s", args, err, &stderr)
	}
	testutil.Must(t, json.Unmarshal(out, &report))
	return report
}

// export exports a node to a new file, and returns the file's name.
func export(t *testing.T, on broker.Options) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "export.jsonl")
	if r := run(t, on, "export", file); len(r.LeftOut) > 0 {
		t.Fatalf("the export left out %+v", r.LeftOut)
	}
	return file
}

// importAll imports a file, of which nothing may be left out.
func importAll(t *testing.T, on broker.Options, file string) transfer.Report {
	t.Helper()
	r := run(t, on, "import", file)
	if len(r.LeftOut) > 0 {
		t.Fatalf("the import left out %.2000v", r.LeftOut)
	}
	return r
}

func standalone(t *testing.T, set ...string) broker.Options {
	return broker.Options{Kind: broker.Rocketmqtt, Dir: t.TempDir(), Set: set, NoRace: true}
}

// startCluster starts n nodes on the shared RocketMQ. It returns the options of the last one.
func startCluster(t *testing.T, n int) (last broker.Options, addrs []string) {
	t.Helper()
	o := broker.Options{
		Kind: broker.Rocketmqtt, Cluster: rocketmqtest.Shared(t), Timers: broker.NoFailover(), NoRace: true,
		Set: []string{"localAddress=127.0.0.1", "enableMetaModule=true"},
	}
	for range n {
		o.Dir = t.TempDir()
		addrs = append(addrs, broker.Start(t, o).TCP)
	}
	return o, addrs
}

func connect(t *testing.T, addr, id string, options ...mqtttest.Option) *mqtttest.Client {
	t.Helper()
	c := mqtttest.Connect(t, addr, mqtttest.Hello(id, options...))
	c.Lenient = true
	return c
}

// resume connects a client whose session must exist.
func resume(t *testing.T, addr, id string, options ...mqtttest.Option) *mqtttest.Client {
	t.Helper()
	hello := mqtttest.Hello(id, append(options, mqtttest.Persistent)...)
	c := mqtttest.Dial(t, addr, hello.Version)
	if !c.Handshake(hello).SessionPresent {
		t.Fatalf("%s has no session", id)
	}
	return c
}

func asUser(name, password string) mqtttest.Option {
	return func(p *mqtt.Connect) {
		p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte(name), true, []byte(password)
	}
}

// publisher connects with MQTT 3, because mosquitto answers an MQTT 5 message that nobody
// subscribes to with the reason code 0x10.
func publisher(t *testing.T, addr string) *mqtttest.Client {
	t.Helper()
	return connect(t, addr, "publisher", mqtttest.V311)
}

// finish checks that the next message of c is a new one on the given topic, which shows that c had
// nothing else pending. It then disconnects c.
func finish(c, publisher *mqtttest.Client, topic string) {
	publisher.Publish(topic, "new", 1)
	c.ReceiveMessage(topic, "new", 1)
	c.Disconnect()
	_ = c.Close()
}
