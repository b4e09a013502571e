//go:build long && unix

package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The receiver in the guide stores each message once, although it is down when they are published
// and then gets them a second time.
func TestDatabaseGuide(t *testing.T) {
	text, err := os.ReadFile("../../docs/guides/database.md")
	testutil.Must(t, err)
	data, dir := t.TempDir(), t.TempDir()
	page := strings.ReplaceAll(string(text), "8080", porttest.Port(t))
	to := startBrokerIn(t, data, guideSettings(page, map[string]string{}))
	exe, err := os.Executable()
	testutil.Must(t, err)
	testutil.Must(t, os.Symlink(exe, dir+"/rocketmqtt"))
	shell := func(command string) (string, error) {
		sh := exec.CommandContext(t.Context(), "sh", "-ec", strings.TrimPrefix(command, "$ "))
		sh.Dir, sh.Env = dir, append(os.Environ(), asMain, "PATH="+dir+":"+os.Getenv("PATH"),
			"ROCKETMQTT_DATA_DIR="+data, "ROCKETMQTT_BIND_ADDRESS="+to[1], "ROCKETMQTT_MQTT_PORT="+to[3])
		out, err := sh.CombinedOutput()
		return strings.TrimSpace(string(out)), err
	}
	do := func(command string) {
		t.Helper()
		if out, err := shell(command); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
	expect := func(command, want string) {
		t.Helper()
		var got string
		testutil.Eventually(t, want, func() bool { got, _ = shell(command); return got == want }, func() string { return got })
	}

	lines := guideLines(page, "console")
	do(lines[0])
	receiver := exec.CommandContext(t.Context(), "python3", "-c", strings.Join(guideLines(page, "python"), "\n"))
	receiver.Dir = dir
	testutil.Must(t, receiver.Start())
	t.Cleanup(func() { _ = receiver.Wait() }) // it is killed when the test ends
	expect(lines[1], lines[2])

	do("rocketmqtt rewind webhook telemetry 1h --yes")
	do(`printf '\377' | rocketmqtt pub -t fleet/7/telemetry -q 1 -s`)
	expect(`sqlite3 telemetry.db 'SELECT count(*), max(hex(payload)) FROM readings'`, "2|FF")
}
