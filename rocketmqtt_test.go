package rocketmqtt_test

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt"
)

func start(t testing.TB, o rocketmqtt.Options) *rocketmqtt.Broker {
	t.Helper()
	b, err := rocketmqtt.Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Errorf("closed with %v", err)
		}
	})
	return b
}

// connect logs the client a in, with MQTT 3.1.1, and returns the code of CONNACK.
func connect(t *testing.T, c net.Conn, err error) byte {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if _, err := c.Write([]byte("\x10\x0d\x00\x04MQTT\x04\x02\x00\x3c\x00\x01a")); err != nil {
		t.Fatal(err)
	}
	ack := make([]byte, 4)
	if _, err := io.ReadFull(c, ack); err != nil {
		t.Fatal(err)
	}
	return ack[3]
}

// Brokers run side by side, take clients with a socket and without, and leave no goroutine and no file.
func TestNothingIsLeft(t *testing.T) {
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	before := goleak.IgnoreCurrent()
	b, other := start(t, rocketmqtt.Options{}), start(t, rocketmqtt.Options{})
	c, err := net.Dial("tcp", b.Addr())
	if code := connect(t, c, err); code != 0 {
		t.Errorf("refused with %d", code)
	}
	c, err = other.Dial()
	if code := connect(t, c, err); code != 0 {
		t.Errorf("refused with %d without a socket", code)
	}
	if err := errors.Join(b.Err(), b.Close(), other.Close(), b.Close()); err != nil {
		t.Error(err)
	}
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("the client without a socket hears %v", err)
	}
	if _, err := b.Dial(); err == nil {
		t.Error("a broker that has ended takes a client")
	}
	goleak.VerifyNone(t, before)
	if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// The end of its context ends a broker too; what is in Dir stays, and is found again.
func TestDir(t *testing.T) {
	dir := t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	b, err := rocketmqtt.Start(ctx, rocketmqtt.Options{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	cancel()
	<-b.Done()
	if err := b.Err(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "store")); err != nil {
		t.Error(err)
	}
	start(t, rocketmqtt.Options{Dir: dir})
}

// Keys hold as in conf files. A broker that cannot start says why.
func TestSet(t *testing.T) {
	b := start(t, rocketmqtt.Options{Set: map[string]string{"username": "fleet", "secretKey": "s3cret", "mqttPort": "off", "mqttWsPort": "0"}})
	if a := b.Addr(); a != "" {
		t.Errorf("it listens on %s", a)
	}
	c, err := b.Dial()
	if code := connect(t, c, err); code != 5 && code != 4 {
		t.Errorf("a client without login is answered %d", code)
	}
	_, err = rocketmqtt.Start(t.Context(), rocketmqtt.Options{Set: map[string]string{"maxConn": "x"}})
	if err == nil || !strings.Contains(err.Error(), `maxConn="x": want a whole number`) {
		t.Errorf("%v", err)
	}
	if _, err := rocketmqtt.Start(t.Context(), rocketmqtt.Options{Dir: "/dev/null/x"}); err == nil || !strings.Contains(err.Error(), "dataDir") {
		t.Errorf("%v", err)
	}
}

// The example runs in somebody else's module, with no other dependencies than those of this one.
func TestFromAnotherModule(t *testing.T) {
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for _, name := range []string{"go.mod", "go.sum", "example_test.go"} {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if name == "go.mod" {
			const ours = "github.com/rocketmqtt/rocketmqtt"
			b = []byte(strings.Replace(string(b), "module "+ours, "module example.com/test", 1) + "\nrequire " + ours + " v0.0.0\nreplace " + ours + " => " + here + "\n")
		}
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "go", "test", "-v", ".")
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GOWORK=off", "GOPROXY=off", "GOFLAGS=-trimpath", "CGO_ENABLED=0") // as a release, whose build is cached
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: Example") {
		t.Errorf("%v\n%s", err, out)
	}
}

func BenchmarkStart(b *testing.B) {
	for b.Loop() {
		start(b, rocketmqtt.Options{})
	}
}
