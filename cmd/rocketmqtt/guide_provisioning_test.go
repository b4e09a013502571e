//go:build long && unix

package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Every command in the guide succeeds as written, apart from the port numbers.
func TestProvisioningGuide(t *testing.T) {
	text, err := os.ReadFile("../../docs/guides/provisioning.md")
	testutil.Must(t, err)
	dir, console, mqtt := t.TempDir(), porttest.Port(t), porttest.Port(t)
	exe, err := os.Executable()
	testutil.Must(t, err)
	testutil.Must(t, os.Symlink(exe, filepath.Join(dir, "rocketmqtt")))
	page := strings.NewReplacer("localhost:9091", "127.0.0.1:"+console, "-p 1883", "-p "+mqtt).Replace(string(text))
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	sh := exec.CommandContext(ctx, "sh", "-ec", "trap 'kill $!; wait' EXIT\n"+strings.Join(guideLines(page, "sh"), "\n"))
	sh.Dir, sh.SysProcAttr = dir, &syscall.SysProcAttr{Setpgid: true}
	sh.Cancel = func() error { return syscall.Kill(-sh.Process.Pid, syscall.SIGKILL) }
	sh.Env = append(os.Environ(), asMain, "PATH="+dir+":"+os.Getenv("PATH"), "no_proxy=*",
		"ROCKETMQTT_MQTT_PORT="+mqtt, "ROCKETMQTT_MQTT_WS_PORT=off", "ROCKETMQTT_EXPORTER_PORT="+porttest.Port(t),
		"ROCKETMQTT_CONSOLE_ADDRESS=127.0.0.1", "ROCKETMQTT_CONSOLE_PORT="+console)
	out, err := sh.CombinedOutput()
	t.Logf("%s", out)
	if err != nil || !strings.Contains(string(out), "imported 1 user") {
		t.Errorf("the commands failed: %v", err)
	}
}
