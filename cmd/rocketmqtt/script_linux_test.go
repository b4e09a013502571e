package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// The broker ends while the script looks whether it has: the shell collects it, and its entry in /proc is gone.
func TestScriptSeesABrokerEndWhileItLooks(t *testing.T) {
	h := home(t)
	grep, err := exec.LookPath("grep")
	if err != nil {
		t.Fatal(err)
	}
	late := "#!/bin/sh\ncase ${3:-} in /proc/*/status) while [ -e \"$3\" ]; do sleep 0.01; done ;; esac\nexec " + grep + " \"$@\"\n"
	if err := os.WriteFile(filepath.Join(h, "bin/grep"), []byte(late), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", filepath.Join(h, "bin")+":"+os.Getenv("PATH"))
	t.Setenv("ROCKETMQ_MQTT_START_WAIT", "0") // so the script looks only once
	script(t, h, "mqtt.sh", 1, "did not start", "start", "--set", "maxConn=x")
}
