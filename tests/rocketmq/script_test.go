//go:build rocketmq || long

package rocketmq

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// The meta module can be turned off with three additional lines in the conf directory, after which
// only mqtt.sh needs to be started.
func TestMetaOff(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	h := release(t, "enableMetaModule=false\nstaticFirstTopics=topicA,iot/devices\nlocalAddress=127.0.0.1\nNAMESRV_ADDR="+c.Namesrv()+"\n"+
		"systemTopicPrefix="+c.SystemTopicPrefix()+"\n")
	runScript(t, h.dir, "meta.sh", "nothing to start", "start")
	t.Cleanup(func() { runScript(t, h.dir, "mqtt.sh", "", "stop") })
	runScript(t, h.dir, "mqtt.sh", "rocketmqtt is running, pid ", "start")
	h.ready(t)

	var box mqtttest.Inbox
	testutil.Must(t, mqtttest.ConnectAsync(t, h.tcp, "meta-off", &box).Subscribe(1, "topicA/#", "iot/devices/+"))
	publisher := mqtttest.ConnectAsync(t, h.tcp, "meta-off-publisher", &mqtttest.Inbox{}, mqtttest.V311)
	for _, topic := range []string{"topicA/x", "iot/devices/1"} {
		testutil.Must(t, publisher.Publish(topic, "on "+topic, 1))
		_, err := box.Await("on " + topic)
		testutil.Must(t, err)
	}
	h.checkWillRefused(t)
	h.checkRetainRefused(t, publisher, &box)

	runScript(t, h.dir, "mqtt.sh", "rocketmqtt stopped", "stop")
	log := h.log(t)
	for _, want := range []string{
		"iot/devices is treated as its first-level topic, iot", "node=127.0.0.1", "client=meta-off-will",
		"client=meta-off-retain-0", "topicA/retained", "msg=stopped",
	} {
		if !strings.Contains(log, want) {
			t.Errorf("the log does not contain %q:\n%s", want, log)
		}
	}
	for _, not := range []string{"metaAddr", "raft", "panic", "DATA RACE"} {
		if strings.Contains(log, not) {
			t.Errorf("the log contains %q:\n%s", not, log)
		}
	}
}

// checkWillRefused checks that a CONNECT with a will is refused and its connection is closed.
func (h *releaseDir) checkWillRefused(t *testing.T) {
	t.Helper()
	for _, v := range []mqtt.Version{mqtt.V311, mqtt.V5} {
		c := mqtttest.Dial(t, h.tcp, v)
		c.MustSend(&mqtt.Connect{
			Version: v, CleanStart: true, ClientID: []byte("meta-off-will"), RequestProblem: true,
			HasWill: true, Will: mqtt.Will{Topic: []byte("topicA/will"), Payload: []byte("will")},
		})
		if ack := mqtttest.Expect[mqtt.Connack](c); ack.Code < mqtt.UnspecifiedError || (v == mqtt.V5 && ack.Reason == "") {
			t.Errorf("MQTT %v: CONNECT with a will returned %+v", v, ack)
		}
		if rest := c.ReadToEnd(); len(rest) > 0 {
			t.Errorf("MQTT %v: received %+v after the will was refused", v, rest)
		}
	}
}

// checkRetainRefused checks that a PUBLISH with RETAIN closes the connection at every QoS, and is
// not delivered.
func (h *releaseDir) checkRetainRefused(t *testing.T, old *mqtttest.Async, box *mqtttest.Inbox) {
	t.Helper()
	for qos := range byte(3) {
		c := mqtttest.ConnectAsync(t, h.tcp, fmt.Sprint("meta-off-retain-", qos), &mqtttest.Inbox{})
		c.Send(&mqtt.Publish{QoS: qos, Retain: true, Topic: []byte("topicA/retained"), Payload: []byte("retained")})
		<-c.Ended
		if c.DisconnectCode != mqtt.RetainNotSupported {
			t.Errorf("RETAIN at QoS %d closed the connection with %v %s", qos, c.DisconnectCode, c.DisconnectReason)
		}
	}
	old.Send(&mqtt.Publish{QoS: 1, Retain: true, Topic: []byte("topicA/retained"), Payload: []byte("retained")})
	<-old.Ended
	testutil.Must(t, mqtttest.ConnectAsync(t, h.tcp, "meta-off-next", &mqtttest.Inbox{}).Publish("topicA/retained", "next", 1))
	_, err := box.Await("next")
	testutil.Must(t, err)
	if box.Count("retained") != 0 {
		t.Error("a refused message was delivered")
	}
}

// releaseDir is a directory with the layout of a release.
type releaseDir struct{ dir, tcp string }

func release(t *testing.T, service string) *releaseDir {
	t.Helper()
	root, err := broker.Root()
	testutil.Must(t, err)
	tcp, wsPort := porttest.Addr(t), porttest.Port(t)
	_, port, _ := net.SplitHostPort(tcp)
	h := &releaseDir{dir: t.TempDir(), tcp: tcp}
	testutil.Must(t, os.Mkdir(filepath.Join(h.dir, "bin"), 0o755))
	testutil.Must(t, os.Mkdir(filepath.Join(h.dir, "conf"), 0o755))
	program, err := broker.Binary()
	testutil.Must(t, err)
	testutil.Must(t, os.Symlink(program, filepath.Join(h.dir, "bin", "rocketmqtt")))
	for _, script := range []string{"bin/mqtt.sh", "bin/meta.sh"} {
		b, err := os.ReadFile(filepath.Join(root, script))
		testutil.Must(t, err)
		testutil.Must(t, os.WriteFile(filepath.Join(h.dir, script), b, 0o755))
	}
	for name, text := range map[string]string{
		"connect.conf": "mqttPort=" + port + "\nmqttWsPort=" + wsPort + "\nexporterPort=off\nconsolePort=off\n",
		"service.conf": service,
	} {
		testutil.Must(t, os.WriteFile(filepath.Join(h.dir, "conf", name), []byte(text), 0o600))
	}
	return h
}

func (h *releaseDir) log(t *testing.T) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(h.dir, "logs", "rocketmqtt.log"))
	testutil.Must(t, err)
	return string(b)
}

func (h *releaseDir) ready(t *testing.T) {
	t.Helper()
	testutil.Eventually(t, "ready", func() bool { return strings.Contains(h.log(t), "msg=ready") }, func() string { return h.log(t) })
}

// runScript runs one of the release's scripts and checks that its output contains the expected
// text.
func runScript(t *testing.T, dir, name, want string, args ...string) {
	t.Helper()
	// Do not use t.Context, because this also runs in a cleanup, after that context is canceled.
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, filepath.Join(dir, "bin", name), args...).CombinedOutput()
	if err != nil || !strings.Contains(string(out), want) {
		t.Errorf("%s %v: %v, want %q:\n%s", name, args, err, want, out)
	}
}
