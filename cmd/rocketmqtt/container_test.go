package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// These tests need no privileges. tests/dist/readonly covers the same ground with real mounts.

func TestCommandsWithoutTemporaryDirectory(t *testing.T) {
	dir, port := t.TempDir(), porttest.Port(t)
	t.Chdir(dir) // an absolute path may be too long for a socket
	t.Setenv("TMPDIR", filepath.Join(dir, "missing"))
	flags := []string{"--data-dir", ".", "--set", "persistence=false", "--set", "mqttPort=" + port}
	for _, key := range []string{"mqttWsPort", "exporterPort", "consolePort"} {
		flags = append(flags, "--set", key+"=off")
	}
	serve := rocketmqtt(t, append([]string{"serve"}, flags...)...)
	serve.Dir = dir
	testutil.Must(t, serve.Start())
	defer func() { _, _ = serve.Process.Kill(), serve.Wait() }()
	for _, args := range [][]string{{"messages", "publish", "-r", "t", "x"}, {"export", "all.gz"}, {"import", "all.gz"}} {
		var output string
		testutil.Eventually(t, args[0]+" succeeds", func() bool {
			code, out, stderr := run(t, append(args, flags...)...)
			output = out + stderr
			return code == 0
		}, func() string { return output })
	}
}

// A name that leaves no room for that of a temporary file has the same effect as a mounted file.
func TestFilesThatCannotBeReplaced(t *testing.T) {
	data := t.TempDir()
	startBrokerIn(t, data, nil)
	if code, _, stderr := run(t, "messages", "publish", "-r", "t", "x", "--data-dir", data); code != 0 {
		t.Fatal(stderr)
	}
	path := filepath.Join(t.TempDir(), strings.Repeat("x", 250))
	previous := strings.Repeat("# the previous contents\n", 100_000)
	for _, c := range []struct {
		write, check []string
		want         string
	}{
		{[]string{"backup", path}, []string{"restore", "--verify", path}, ": 0 sessions and 1 retained message as of"},
		{[]string{"export", path}, []string{"import", "--dry-run", path}, "and 1 retained message\n"},
	} {
		testutil.Must(t, os.WriteFile(path, []byte(previous), 0o600))
		code, _, _ := run(t, append(c.write, "--data-dir", t.TempDir())...)
		if got, err := os.ReadFile(path); code == 0 || err != nil || string(got) != previous {
			t.Errorf("%s without a broker exited with status %d, and left %d bytes, %v", c.write[0], code, len(got), err)
		}
		_, _, written := run(t, append(c.write, "--data-dir", data)...)
		if code, out, stderr := run(t, c.check...); code != 0 || !strings.Contains(out+stderr, c.want) {
			t.Errorf("%s printed %q, and %s printed %q", c.write[0], written, c.check[0], out+stderr)
		}
	}
	testutil.Must(t, os.WriteFile(path, nil, 0o600))
	for _, args := range [][]string{{path, "ann"}, {path, "bob"}, {"-D", path, "ann"}} {
		if code, out := passwd(t, "a long password", args...); code != 0 {
			t.Fatal(out)
		}
	}
	if got, err := os.ReadFile(path); err != nil || !strings.HasPrefix(string(got), "bob:") || strings.Count(string(got), "\n") != 1 {
		t.Errorf("the password file has %q, %v", got, err)
	}
}
