package main

import (
	"bufio"
	"crypto/tls"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// newKeyPair returns a self-signed certificate with the given serial number, and its key.
func newKeyPair(t *testing.T, serial int64) (cert, key []byte) {
	t.Helper()
	c := certtest.SelfSigned(t, "broker", certtest.Serial(serial))
	return []byte(certtest.PEM(c)), []byte(c.KeyPEM())
}

// SIGHUP loads the new certificate. A mismatched certificate and key change nothing, and the log
// lists the changed keys that require a restart.
func TestReload(t *testing.T) {
	data := t.TempDir()
	cmd := rocketmqtt(t, "serve", "--conf", "conf", "--set", "mqttPort=off", "--set", "mqttWsPort=off", "--set",
		"mqttTlsPort=0", "--set", "exporterPort=off", "--set", "consolePort=off", "--data-dir", data)
	conf := filepath.Join(cmd.Dir, "conf")
	if err := os.Mkdir(conf, 0o700); err != nil {
		t.Fatal(err)
	}
	write := func(name string, b []byte) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(conf, name), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cert, key := newKeyPair(t, 1)
	write("connect.conf", []byte("enableTlsSever=true\n"))
	write("mqtt.crt", cert)
	write("mqtt.key", key)
	log, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(log)
	ready := waitFor(t, lines, "msg=ready")
	_, addr, _ := strings.Cut(ready, "tls=")
	addr, _, _ = strings.Cut(addr, " ")
	wantSerial := func(want int64) {
		t.Helper()
		c, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true}) //nolint:gosec // the test certificate is self-signed
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if got := c.ConnectionState().PeerCertificates[0].SerialNumber.Int64(); got != want {
			t.Errorf("certificate %d, want %d", got, want)
		}
	}
	reload := func(says ...string) {
		t.Helper()
		if err := cmd.Process.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		line := waitFor(t, lines, "configuration ")
		for _, s := range says {
			if !strings.Contains(line, s) {
				t.Errorf("no %q in %s", s, line)
			}
		}
	}
	wantSerial(1)
	cert, key = newKeyPair(t, 2)
	write("mqtt.crt", cert)
	write("connect.conf", []byte("enableTlsSever=true\nstopTimeout=9s\n"))
	reload("level=WARN", "are not a valid pair")
	poll(t, "6s", 0, "settings", "stopTimeout", "--data-dir", data)
	wantSerial(1)
	write("mqtt.key", key)
	write("connect.conf", []byte("enableTlsSever=true\nmaxConn=7\nstopTimeout=9s\n"))
	reload("level=INFO", `msg="configuration reloaded"`, "renewed=certificate", "needRestart=maxConn")
	wantSerial(2)
	poll(t, "9s", 0, "settings", "stopTimeout", "--data-dir", data)
	poll(t, "(until restart)", 0, "settings", "maxConn", "--changed", "--data-dir", data)
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, log); err != nil {
		t.Fatal(err)
	}
	if code := exitCode(t, cmd.Wait()); code != 0 {
		t.Errorf("exit status %d", code)
	}
}

// SIGHUP stops a process whose terminal has closed. Otherwise it reloads the configuration.
func TestHangup(t *testing.T) {
	for _, terminalClosed := range []bool{false, true} {
		signals, quit := make(chan os.Signal), make(chan struct{})
		stopped, reloaded := make(chan struct{}, 1), make(chan struct{}, 1)
		o := &signalHandler{
			log: slog.New(slog.DiscardHandler), terminalClosed: func() bool { return terminalClosed },
			stop: func() { stopped <- struct{}{} }, reload: func() { reloaded <- struct{}{} },
		}
		go o.run(signals, quit)
		signals <- syscall.SIGHUP
		want, other := reloaded, stopped
		if terminalClosed {
			want, other = other, want
		}
		testutil.Receive(t, want)
		close(quit)
		if len(other) > 0 {
			t.Errorf("terminal closed %v: SIGHUP caused both a shutdown and a reload", terminalClosed)
		}
	}
}
