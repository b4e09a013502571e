package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// releaseDir creates a directory with the layout of a release, using the test binary as rocketmqtt.
func releaseDir(t *testing.T) string {
	t.Helper()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	h := t.TempDir()
	for _, d := range []string{"bin", "conf"} {
		if err := os.Mkdir(filepath.Join(h, d), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, f := range []string{"bin/mqtt.sh", "bin/meta.sh"} {
		b, err := os.ReadFile(filepath.Join("../..", f))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(h, f), b, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(h, "conf/connect.conf"), []byte("mqttPort=0\nmqttWsPort=0\nexporterPort=off\n"),
		0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(exe, filepath.Join(h, "bin/rocketmqtt")); err != nil {
		t.Fatal(err)
	}
	return h
}

// runScript runs a script from the bin directory of the release in h, and checks its exit status
// and output.
func runScript(t *testing.T, h, name string, code int, want string, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(h, "bin", name), args...)
	cmd.Env = append(os.Environ(), asMain)
	out, err := cmd.CombinedOutput()
	if got := exitCode(t, err); got != code || !strings.Contains(string(out), want) {
		log, _ := os.ReadFile(filepath.Join(h, "logs/rocketmqtt.log")) // the log may not exist
		t.Fatalf("%s %v: exit status %d, want %d with %q:\n%s\nlog:\n%s", name, args, got, code, want, out, log)
	}
}

// mqtt.sh starts a single broker with the files in conf/, reports its status and stops it.
func TestScript(t *testing.T) {
	h := releaseDir(t)
	t.Cleanup(func() { runScript(t, h, "mqtt.sh", 0, "", "stop") })
	runScript(t, h, "mqtt.sh", 3, "is not running", "status")
	runScript(t, h, "mqtt.sh", 0, "rocketmqtt is running, pid ", "start")
	runScript(t, h, "mqtt.sh", 0, "rocketmqtt is running, pid ", "status")
	runScript(t, h, "mqtt.sh", 1, "is already running", "start")
	runScript(t, h, "mqtt.sh", 0, "rocketmqtt is running, pid ", "restart", "--set", "localAddress=again")
	runScript(t, h, "mqtt.sh", 0, "rocketmqtt stopped", "stop")
	runScript(t, h, "mqtt.sh", 3, "is not running", "status")
	runScript(t, h, "mqtt.sh", 0, "is not running", "stop")
	if _, err := os.Stat(filepath.Join(h, "logs/rocketmqtt.pid")); !os.IsNotExist(err) {
		t.Errorf("the pid file still exists: %v", err)
	}
	log, err := os.ReadFile(filepath.Join(h, "logs/rocketmqtt.log"))
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(log), "msg=ready"); n != 2 {
		t.Errorf("ready %d times, want 2:\n%s", n, log)
	}
}

// A failed start prints the reason. A pid file that refers to an unrelated process is ignored.
func TestScriptFailures(t *testing.T) {
	h := releaseDir(t)
	runScript(t, h, "mqtt.sh", 2, "usage")
	runScript(t, h, "mqtt.sh", 1, `maxConn="x": want a whole number`, "start", "--set", "maxConn=x")
	if err := os.WriteFile(filepath.Join(h, "logs/rocketmqtt.pid"), []byte("1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	runScript(t, h, "mqtt.sh", 3, "is not running", "status")
	runScript(t, h, "mqtt.sh", 0, "is not running", "stop")
	if err := os.Remove(filepath.Join(h, "bin/rocketmqtt")); err != nil {
		t.Fatal(err)
	}
	runScript(t, h, "mqtt.sh", 1, "build it with: make", "start")
	runScript(t, h, "meta.sh", 0, "nothing to start", "start")
}

// If the configured RocketMQ is unavailable, "mqtt.sh start" reports that the broker is still
// waiting for it, and "mqtt.sh stop" ends the wait cleanly.
func TestScriptWaitsForRocketMQ(t *testing.T) {
	t.Setenv("ROCKETMQ_MQTT_START_WAIT", "1")
	h := releaseDir(t)
	conf := "enableMetaModule=false\nstaticFirstTopics=topicA,iot/devices\nlocalAddress=192.168.1.100\nNAMESRV_ADDR=" +
		porttest.Addr(t) + "\n"
	if err := os.WriteFile(filepath.Join(h, "conf/service.conf"), []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { runScript(t, h, "mqtt.sh", 0, "", "stop") })
	runScript(t, h, "meta.sh", 0, "nothing to start", "start")
	runScript(t, h, "mqtt.sh", 0, "still waiting for RocketMQ", "start")
	runScript(t, h, "mqtt.sh", 0, "rocketmqtt is running, pid ", "status")
	runScript(t, h, "mqtt.sh", 0, "rocketmqtt stopped", "stop")
	log, err := os.ReadFile(filepath.Join(h, "logs/rocketmqtt.log"))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"iot/devices is treated as its first-level topic, iot", "node=192.168.1.100", "msg=stopped"} {
		if !strings.Contains(string(log), want) {
			t.Errorf("the log does not contain %q:\n%s", want, log)
		}
	}
	if strings.Contains(string(log), "level=ERROR") {
		t.Errorf("waiting and stopping logged errors:\n%s", log)
	}
}
