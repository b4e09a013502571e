//go:build rocketmq || long

package rocketmq

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Startup, check and doctor print a warning if and only if sessions can outlive the broker's
// fileReservedTime.
func TestRetentionWarning(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	binary, err := broker.Binary()
	testutil.Must(t, err)
	for expiry, want := range map[string]bool{"3650d": true, "30m": false} {
		set := "maxSessionExpiry=" + expiry
		outputs := map[string]string{"startup": node(t, c, set).Log()}
		for _, command := range []string{"check", "doctor"} {
			cmd := exec.CommandContext(t.Context(), binary, command, "--set", set, "--set", "NAMESRV_ADDR="+c.Namesrv(),
				"--set", "mqttPort=off", "--set", "mqttWsPort=0", "--set", "exporterPort=off")
			cmd.Dir = t.TempDir()
			out, err := cmd.CombinedOutput()
			if err != nil {
				t.Fatalf("%s: %v\n%s", command, err, out)
			}
			outputs[command] = string(out)
		}
		for where, out := range outputs {
			if strings.Contains(out, "sessions can outlive their messages on broker broker-a: fileReservedTime=") != want {
				t.Errorf("%s with %s, want a warning: %v\n%s", where, set, want, out)
			}
		}
	}
}

// A node whose data directory is deleted fails with an error that names the cause.
func TestDataDirectoryDeleted(t *testing.T) {
	t.Parallel()
	c, dir := rocketmqtest.Shared(t), t.TempDir()+"/data"
	s, err := rocketmq.Open(rocketmq.Options{
		Client: admin(t, c), Dir: dir, Logger: testkit.Logger(), Prefix: registry.Prefix(c.SystemTopicPrefix()), MaxFirstTopics: 1,
	})
	testutil.Must(t, err)
	defer func() { _ = s.Close() }() // the store has failed, so Close returns an error
	testutil.Must(t, os.Rename(dir, dir+".removed"))
	testutil.Eventually(t, "the store fails", func() bool { return s.Err() != nil })
	if !strings.Contains(s.Err().Error(), "was deleted, moved or replaced") {
		t.Errorf("unexpected error: %v", s.Err())
	}
}
