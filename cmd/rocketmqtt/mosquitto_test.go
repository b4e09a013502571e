//go:build unix

package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func writeMosquittoConf(t *testing.T, dir string, lines ...string) string {
	t.Helper()
	path := filepath.Join(dir, "mosquitto.conf")
	testutil.Must(t, os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	return path
}

func TestCheckMosquittoConf(t *testing.T) {
	dir, saved, printed := t.TempDir(), filepath.Join(t.TempDir(), "conf"), t.TempDir()
	conf := writeMosquittoConf(t, dir, "listener 1884", "allow_anonymous true", "autosave_interval 5", "persistence true",
		"persistence_location "+dir)
	check := func(code int, want string, args ...string) string {
		t.Helper()
		var out bytes.Buffer
		if got := execute(args, &out, &out); got != code || !strings.Contains(out.String(), want) {
			t.Errorf("%q: exit status %d, want %d with %q:\n%s", args, got, code, want, &out)
		}
		return out.String()
	}
	text := check(exitOK, "mosquitto.conf:3: autosave_interval: ignored", "check", "-c", conf)
	check(exitOK, "", "check", "--conf", dir, "--save", saved)
	check(exitFailed, "already exists", "check", "--conf", conf, "--save", saved)
	if out := check(exitOK, "listener.1884.port", "check", "-c", saved); strings.Contains(out, "belongs in") {
		t.Errorf("a key is in the wrong file:\n%s", out)
	}
	testutil.Must(t, os.WriteFile(filepath.Join(printed, "service.conf"), []byte(text), 0o600))
	check(exitOK, "listener.1884.port", "check", "--conf", printed)
	check(exitUsage, "name the directory", "check", "-c", filepath.Join(saved, "service.conf"))
	check(exitUsage, "no such file", "-c", filepath.Join(dir, "missing.conf"))
	check(exitUsage, "mosquitto.conf:1: psk_file", "-c", writeMosquittoConf(t, dir, "psk_file keys"))
}

// serveUntilReady starts a broker, and returns its log up to the ready line.
func serveUntilReady(t *testing.T, cmd *exec.Cmd) (log string, stop func(syscall.Signal)) {
	t.Helper()
	pipe, err := cmd.StderrPipe()
	testutil.Must(t, err)
	testutil.Must(t, cmd.Start())
	for lines := bufio.NewScanner(pipe); !strings.Contains(log, "msg=ready"); log += lines.Text() + "\n" {
		if !lines.Scan() {
			t.Fatalf("the broker ended with %v:\n%s", cmd.Wait(), log)
		}
	}
	return log, func(s syscall.Signal) {
		testutil.Must(t, cmd.Process.Signal(s))
		_, _ = io.Copy(io.Discard, pipe)
		_ = cmd.Wait()
	}
}

func listFiles(t *testing.T, dir string) (all string) {
	t.Helper()
	testutil.Must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil {
			all += fmt.Sprintln(path, info.Size(), info.ModTime())
		}
		return err
	}))
	return all
}

// Without persistence, the broker neither uses nor changes the data of an earlier run.
func TestPersistenceFalseLeavesDataAlone(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), porttest.Port(t)
	var conf string
	serve := func(persistence string, wantSession bool) (stop func(syscall.Signal)) {
		conf = writeMosquittoConf(t, t.TempDir(), "user root", "persistence_location "+dir, "persistence "+persistence,
			"listener "+port+" 127.0.0.1", "allow_anonymous true")
		_, stop = serveUntilReady(t, rocketmqtt(t, "-c", conf))
		conn, ack, err := mqtttest.Open("127.0.0.1:"+port, mqtttest.Hello("device", mqtttest.Persistent))
		testutil.Must(t, err)
		testutil.Must(t, conn.Close())
		if ack.SessionPresent != wantSession {
			t.Errorf("with persistence %s, Session Present is %t", persistence, ack.SessionPresent)
		}
		return stop
	}
	serve("true", false)(syscall.SIGTERM)
	before := listFiles(t, dir)
	serve("false", false)(syscall.SIGKILL)
	stop := serve("false", false)
	if out := new(bytes.Buffer); execute([]string{"top", "--once", "-c", conf}, out, out) != exitOK {
		t.Errorf("top does not find the broker: %s", out)
	}
	stop(syscall.SIGTERM)
	if after := listFiles(t, dir); after != before {
		t.Errorf("the files changed from\n%sto\n%s", before, after)
	}
	serve("true", true)(syscall.SIGTERM)
}

// The owner of the PID file shows which user the broker runs as. Only root can switch users.
func TestRunAsUser(t *testing.T) {
	t.Parallel()
	nobody, err := user.Lookup("nobody")
	testutil.Must(t, err)
	dir, err := os.MkdirTemp("", "user") //nolint:usetesting // other users cannot enter t.TempDir
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, os.RemoveAll(dir)) })
	pid, port, isRoot := filepath.Join(dir, "pid"), porttest.Port(t), os.Geteuid() == 0
	serve := func(line string) (uid, log string) {
		log, stop := serveUntilReady(t, rocketmqtt(t, "-p", port, "-c", writeMosquittoConf(t, dir, "pid_file "+pid, line)))
		defer stop(syscall.SIGTERM)
		info, err := os.Stat(pid)
		testutil.Must(t, err)
		return fmt.Sprint(info.Sys().(*syscall.Stat_t).Uid), log
	}
	self := strconv.Itoa(os.Geteuid())
	if uid, log := serve(""); uid != self || strings.Contains(log, "running as root") != isRoot {
		t.Errorf("with a private directory, the broker runs as %s:\n%s", uid, log)
	}
	want := self
	if isRoot {
		want = nobody.Uid
		out, err := rocketmqtt(t, "-p", port, "-c", writeMosquittoConf(t, dir, "persistence true", "user nobody")).CombinedOutput()
		if exitCode(t, err) != exitUsage || !strings.Contains(string(out), "the user nobody cannot run") {
			t.Errorf("with a directory that the user cannot write to: %v, %s", err, out)
		}
	}
	testutil.Must(t, os.Chmod(dir, 0o777))
	if uid, log := serve("user nobody\npersistence false"); uid != want {
		t.Errorf("the broker runs as %s, want %s:\n%s", uid, want, log)
	}
}

func TestDaemon(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), porttest.Port(t)
	pidFile := filepath.Join(dir, "pid")
	conf := writeMosquittoConf(t, dir, "user root", "pid_file "+pidFile, "listener "+port+" 127.0.0.1", "allow_anonymous true")
	// CombinedOutput returns only if the daemon has not inherited the output.
	if out, err := rocketmqtt(t, "-d", "-c", conf).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	text, err := os.ReadFile(pidFile)
	testutil.Must(t, err)
	pid, err := strconv.Atoi(string(text))
	testutil.Must(t, err)
	defer func() { testutil.Must(t, syscall.Kill(pid, syscall.SIGKILL)) }()
	conn, _, err := mqtttest.Open("127.0.0.1:"+port, mqtttest.Hello("device"))
	testutil.Must(t, err)
	testutil.Must(t, conn.Close())

	out, err := rocketmqtt(t, "-c", conf, "-d").CombinedOutput()
	if exitCode(t, err) != exitFailed || !strings.Contains(string(out), "in use") {
		t.Errorf("with a port that is in use: %v, %s", err, out)
	}
}

func TestSyslogPriority(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	daemon, err := new(net.ListenConfig).ListenPacket(t.Context(), "unixgram", path)
	testutil.Must(t, err)
	defer daemon.Close()
	w, err := dialSyslog(path, "local5")
	testutil.Must(t, err)
	defer w.Close()
	for line, want := range map[string]string{
		`time=2025-01-01T00:00:00Z level=WARN msg="a level=ERROR"`: "<172>", `{"level":"ERROR","msg":"a"}`: "<171>",
		"level=INFO msg=a": "<174>",
	} {
		_, err := w.Write([]byte(line))
		testutil.Must(t, err)
		got := make([]byte, 1000)
		if _, _, err := daemon.ReadFrom(got); err != nil || !bytes.HasPrefix(got, []byte(want)) {
			t.Errorf("%s: got %.20q, %v, want %s", line, got, err, want)
		}
	}
}
