package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// asMain makes the test binary run as rocketmqtt, so that tests can observe the exit status and
// signal handling of a real process.
const asMain = "RUN_AS_ROCKETMQTT=1"

func TestMain(m *testing.M) {
	if os.Getenv("RUN_AS_ROCKETMQTT") == "1" {
		main()
		return
	}
	_ = os.Setenv("SYSTEMD_UNIT_PATH", os.DevNull) // hides any installed service
	os.Exit(m.Run())
}

// rocketmqtt prepares a command that runs the binary with args in an empty directory. The process
// is killed when the test ends.
func rocketmqtt(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	t.Cleanup(cancel)
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(ctx, exe, args...)
	cmd.Env = append(os.Environ(), asMain)
	cmd.Dir = t.TempDir()
	return cmd
}

func exitCode(t *testing.T, err error) int {
	t.Helper()
	var exit *exec.ExitError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &exit):
		return exit.ExitCode()
	}
	t.Fatal(err)
	return 0
}

func TestCommandLine(t *testing.T) {
	conf := t.TempDir()
	if err := os.WriteFile(filepath.Join(conf, "connect.conf"), []byte("maxConn=7\nmqttTlsPort=1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	acl := filepath.Join(conf, "acl.conf")
	if err := os.WriteFile(acl, []byte("pattern read a/%c\nuser ann\ntopic write b\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	tests := []struct {
		name   string
		args   []string
		env    string
		code   int
		stdout string // expected substring
		stderr string
	}{
		{"version", []string{"version"}, "", 0, "rocketmqtt ", ""},
		{"help", []string{"--help"}, "", 0, "Run the broker (the default).", ""},
		{"check", []string{"check", "--conf", conf, "--set", "mqttPort=9"}, "", 0, "= 9 ", ""},
		{"check names the line", []string{"check", "--conf", conf}, "", 0, "connect.conf:1", ""},
		{"check warns", []string{"check", "--conf", conf}, "", 0, "connect.conf:2) has no effect", ""},
		{"check refuses an unknown key", []string{"check"}, "ROCKETMQTT_ACL_FILES=acl", 2, "", "did you mean ROCKETMQTT_ACL_FILE?"},
		{"serve refuses it too", []string{"serve"}, "ROCKETMQTT_ACL_FILES=acl", 2, "", "did you mean ROCKETMQTT_ACL_FILE?"},
		{"check reads ROCKETMQTT_CONF", []string{"check"}, "ROCKETMQTT_CONF=" + conf, 0, "connect.conf:1", ""},
		{"check, environment", []string{"check"}, "ROCKETMQTT_MAX_CONN=8", 0, "# ROCKETMQTT_MAX_CONN", ""},
		{"check keeps commas", []string{"check", "--set", "staticFirstTopics=a,b"}, "", 0, "= a,b ", ""},
		{"check, RocketMQ", []string{"check", "--set", "NAMESRV_ADDR=" + porttest.Addr(t)}, "", 0, "= rocketmq ", ""},
		{"check, data directory", []string{"check", "--data-dir", "/d"}, "", 0, "# --data-dir", ""},
		{"check reports an error", []string{"check", "--set", "maxConn=x"}, "", 2, "", `maxConn="x": want a whole number`},
		{
			"check explains permissions",
			[]string{"check", "--set", "aclFile=" + acl, "--client", "c", "--user", "ann", "--topic", "a/c"},
			"", 0, "subscribe yes, acl.conf:1\npublish   no, because no rule matches\nreceive   yes, acl.conf:1\n", "",
		},
		{
			"check explains a subscription",
			[]string{"check", "--set", "aclFile=" + acl, "--topic", "a/#"},
			"",
			0, "subscribe no, because no rule matches\n", "",
		},
		{"check counts rules", []string{"check", "--set", "aclFile=" + acl}, "", 0, "# --set; rules: 2", ""},
		{
			"check shows client access",
			[]string{
				"check", "--set", "username=fleet", "--set", "secretKey=s3cret", "--set", "mqttLogin=anonymous",
			},
			"", 0,
			"\n  1883  MQTT            localhost        anonymous\n" +
				"        User names and passwords are ignored, so wrong ones get in too.\n" +
				"  8888  WebSocket       all interfaces   signature, as user fleet\n", "",
		},
		{
			"check shows client limits",
			[]string{"check", "--set", "maxConnPerUser=3"},
			"", 0,
			"\n  connections             100000        90000             3\n", "",
		},
		{"check with --client but no --topic", []string{"check", "--client", "c"}, "", 2, "", "require --topic"},
		{"serve reports an error", []string{"serve", "--set", "maxConn=x"}, "", 2, "", `maxConn="x": want a whole number`},
		{"serve rejects unauthenticated remote access", []string{"--set", "bindAddress=*"}, "", 2, "", "allowAnonymous=true"},
		{"serve prints warnings before it exits", []string{"--set", "maxConn=1", "--set", "maxConn=x"}, "", 2, "", "was already set"},
		{
			"serve cannot use the data directory", []string{
				"--data-dir", "/dev/null/x", "--set", "mqttPort=0", "--set", "mqttWsPort=0", "--set", "exporterPort=off",
			}, "", 1, "", "/dev/null",
		},
		{"unknown command", []string{"bogus"}, "", 2, "", "bogus"},
		{"misspelled command", []string{"stauts"}, "", 2, "", `did you mean "status"?`},
		{"help has examples", []string{"--help"}, "", 0, "sudo rocketmqtt init", ""},
		{"check omits defaults", []string{"check", "--summary", "--set", "maxConn=7"}, "", 0, "maxConn  = 7  # --set\n\nClient access", ""},
		{"unknown flag", []string{"serve", "--bogus"}, "", 2, "", "--bogus"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			cmd := rocketmqtt(t, tt.args...)
			if tt.env != "" {
				cmd.Env = append(cmd.Env, tt.env)
			}
			var stdout, stderr bytes.Buffer
			cmd.Stdout, cmd.Stderr = &stdout, &stderr
			if code := exitCode(t, cmd.Run()); code != tt.code {
				t.Errorf("exit status %d, want %d", code, tt.code)
			}
			if !strings.Contains(stdout.String(), tt.stdout) || !strings.Contains(stderr.String(), tt.stderr) {
				t.Errorf("stdout:\n%s\nstderr:\n%s", stdout.String(), stderr.String())
			}
		})
	}
}

// waitFor returns the next line that contains the given text.
func waitFor(t *testing.T, lines *bufio.Scanner, text string) string {
	t.Helper()
	for lines.Scan() {
		if strings.Contains(lines.Text(), text) {
			return lines.Text()
		}
	}
	t.Fatalf("the log ended without %q: %v", text, lines.Err())
	return ""
}

// The serve command logs that it is ready, and exits with status 0 after SIGTERM or SIGINT.
func TestServeStopsOnSignal(t *testing.T) {
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		t.Run(s.String(), func(t *testing.T) {
			cmd := rocketmqtt(t, "serve", "--set", "mqttPort=0", "--set", "mqttWsPort=0", "--set", "exporterPort=off",
				"--set", "localAddress=node-a", "--set", "metaAddr=x")
			log, err := cmd.StderrPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			lines := bufio.NewScanner(log)
			waitFor(t, lines, "metaAddr (--set)")
			if l := waitFor(t, lines, "msg=ready"); !strings.Contains(l, "node=node-a") {
				t.Errorf("the node label is missing from %s", l)
			}
			if err := cmd.Process.Signal(s); err != nil {
				t.Fatal(err)
			}
			waitFor(t, lines, "msg=stopped")
			if _, err := io.Copy(io.Discard, log); err != nil {
				t.Fatal(err)
			}
			if code := exitCode(t, cmd.Wait()); code != 0 {
				t.Errorf("exit status %d", code)
			}
		})
	}
}

// Startup fails if the metrics port is in use, and the error says which key to change.
func TestMetricsPortIsTaken(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	cmd := rocketmqtt(t, "serve", "--set", "mqttPort=0", "--set", "mqttWsPort=0", "--set", "exporterPort="+port)
	out, err := cmd.CombinedOutput()
	if code := exitCode(t, err); code != exitFailed || !strings.Contains(string(out), "set exporterPort to a free port, or to off") {
		t.Errorf("exit status %d:\n%s", code, out)
	}
	if strings.Contains(string(out), "msg=ready") {
		t.Errorf("the broker started anyway:\n%s", out)
	}
}

// The first signal starts a graceful shutdown. Repeats within duplicateSignalWindow are ignored,
// and a later signal exits immediately.
func TestSecondSignal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		signals, quit := make(chan os.Signal), make(chan struct{})
		stopped, code := 0, -1
		o := &signalHandler{log: slog.New(slog.DiscardHandler), stop: func() { stopped++ }, exit: func(c int) { code = c }}
		go o.run(signals, quit)
		for _, step := range []struct {
			after time.Duration
			code  int
		}{{0, -1}, {0, -1}, {duplicateSignalWindow - time.Millisecond, -1}, {time.Millisecond, exitFailed}} {
			<-time.After(step.after) // synctest's fake clock
			signals <- syscall.SIGTERM
			synctest.Wait()
			if stopped != 1 || code != step.code {
				t.Fatalf("after %v: stopped %d times, exit status %d, want %d", step.after, stopped, code, step.code)
			}
		}
	})
}
