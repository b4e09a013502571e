package main

import (
	"bufio"
	"bytes"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
)

var update = flag.Bool("update", false, "rewrite testdata/java-conf.check")

// inJavaConf prepares a command that runs with a copy of testdata/java-conf as its conf directory.
// Those files contain the keys that the Java proxy's distribution and documentation set.
func inJavaConf(t *testing.T, command string, set ...string) *exec.Cmd {
	t.Helper()
	args := []string{command, "--conf", "conf"}
	for _, s := range set {
		args = append(args, "--set", s)
	}
	cmd := rocketmqtt(t, args...)
	if err := os.CopyFS(filepath.Join(cmd.Dir, "conf"), os.DirFS("testdata/java-conf")); err != nil {
		t.Fatal(err)
	}
	return cmd
}

// For the Java proxy's conf files, the check command lists the ignored keys and the differences in
// behavior.
func TestCheckOfJavaConf(t *testing.T) {
	const golden = "testdata/java-conf.check"
	cmd := inJavaConf(t, "check", "NAMESRV_ADDR=", "store=embedded")
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if code := exitCode(t, cmd.Run()); code != 0 {
		t.Fatalf("exit status %d:\n%s", code, stderr.String())
	}
	_, got, _ := strings.Cut(stdout.String(), "\n\n") // skip the effective configuration
	if *update {
		if err := os.WriteFile(golden, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("check printed\n%s\nwant the contents of %s\n%s\nif the change is intended, run: go test ./cmd/rocketmqtt -update",
			got, golden, want)
	}
}

// The check command succeeds even if RocketMQ is not running, and reports that the query failed.
func TestCheckWithoutRocketMQ(t *testing.T) {
	cmd := inJavaConf(t, "check", "NAMESRV_ADDR="+porttest.Addr(t))
	out, err := cmd.Output()
	if code := exitCode(t, err); code != 0 || !strings.Contains(string(out), "failed to query RocketMQ") {
		t.Errorf("exit status %d:\n%s", code, out)
	}
}

// The broker starts with the Java proxy's conf files unchanged, except that the test overrides the
// store and the ports. One log line lists the ignored keys and the reasons.
func TestServeOnJavaConf(t *testing.T) {
	cmd := inJavaConf(t, "serve", "store=embedded", "bindAddress=127.0.0.1", "mqttPort=0", "mqttWsPort=0", "exporterPort=0")
	log, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(log)
	ignored := waitFor(t, lines, "ignoring keys that have no effect")
	for _, want := range []string{
		"nettyWorkerThreadNum (conf/connect.conf:8): thread counts are not configurable",
		"metaAddr (conf/service.conf:10): there is no meta service",
		"membersAddress (conf/meta.conf:2): there is no meta service",
	} {
		if !strings.Contains(ignored, want) {
			t.Errorf("the log line does not contain %q: %s", want, ignored)
		}
	}
	waitFor(t, lines, "msg=ready")
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	waitFor(t, lines, "msg=stopped")
	if _, err := io.Copy(io.Discard, log); err != nil {
		t.Fatal(err)
	}
	if code := exitCode(t, cmd.Wait()); code != 0 {
		t.Errorf("exit status %d", code)
	}
}
