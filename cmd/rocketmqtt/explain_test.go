package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// poll repeats a command until it exits with the given status and its output contains the expected
// text.
func poll(t *testing.T, want string, code int, args ...string) {
	t.Helper()
	var got int
	var out, stderr string
	testutil.Eventually(t, fmt.Sprintf("%q exits with status %d and prints %q", args, code, want), func() bool {
		got, out, stderr = run(t, args...)
		return got == code && strings.Contains(out+stderr, want)
	}, func() string { return fmt.Sprintf("exit status %d\n%s%s", got, out, stderr) })
}

// Local commands query the node without a password. The explain command prints the cause on one
// line and the remedy on the next.
func TestExplainAndTop(t *testing.T) {
	dir := t.TempDir()
	acl := filepath.Join(dir, "acl.conf")
	if err := os.WriteFile(acl, []byte("topic fleet/#\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	data := filepath.Join(dir, "data")
	to := startBrokerIn(t, data, map[string]string{"aclFile": acl, "consolePort": "off"})
	at := []string{"--data-dir", data}
	background := func(args ...string) {
		t.Helper()
		cmd := rocketmqtt(t, append(args, to...)...)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = cmd.Process.Kill() // it may have exited already
			_ = cmd.Wait()
		})
	}
	background("sub", "-t", "fleet/+/temp", "-i", "7", "-q", "1")
	poll(t, "client    online", 0, append([]string{"explain", "--client", "7"}, at...)...)
	if code, _, stderr := run(t, append([]string{"pub", "-t", "fleet/7/set", "-m", "on", "-q", "1"}, to...)...); code != 0 {
		t.Fatal(stderr)
	}
	poll(t, "CAUSE     the topic matches none of the client's filters: fleet/+/temp (level 3 of the topic is \"set\", "+
		"not \"temp\")\n          subscribe to fleet/7/set\n", 1, append([]string{
		"explain", "fleet/7/set", "--client", "7",
	}, at...)...)
	run(t, append([]string{"pub", "-t", "secret", "-m", "x", "-q", "1", "-i", "8"}, to...)...)
	poll(t, `CAUSE     a publish to this topic by client "8" was refused`, 1, append([]string{"explain", "secret"}, at...)...)

	poll(t, "clients", 0, append([]string{"top", "--once"}, at...)...)
	_, out, _ := run(t, append([]string{"top", "--json", "--sort", "out"}, at...)...)
	var top struct {
		Nodes    []any
		Overview struct{ Clients int }
	}
	if err := json.Unmarshal([]byte(out), &top); err != nil || len(top.Nodes) != 1 || top.Overview.Clients == 0 {
		t.Errorf("%v: %s", err, out)
	}
	poll(t, "cannot connect to a node at", 1, "top", "--data-dir", dir)
	poll(t, "specify a topic, a client", 2, append([]string{"explain"}, at...)...)
}
