package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// The broker exits while the script is checking its state, so the shell reaps it and its /proc
// entry disappears during the check.
func TestScriptHandlesExitDuringCheck(t *testing.T) {
	h := releaseDir(t)
	grep, err := exec.LookPath("grep")
	if err != nil {
		t.Fatal(err)
	}
	late := "#!/bin/sh\ncase ${3:-} in /proc/*/status) while [ -e \"$3\" ]; do sleep 0.01; done ;; esac\nexec " + grep + " \"$@\"\n"
	if err := os.WriteFile(filepath.Join(h, "bin/grep"), []byte(late), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", filepath.Join(h, "bin")+":"+os.Getenv("PATH"))
	t.Setenv("ROCKETMQ_MQTT_START_WAIT", "0") // makes the script check only once
	runScript(t, h, "mqtt.sh", 1, "did not start", "start", "--set", "maxConn=x")
}
