package rocketmqtt_test

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func start(t testing.TB, o rocketmqtt.Options) *rocketmqtt.Broker {
	t.Helper()
	b, err := rocketmqtt.Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Errorf("Close returned %v", err)
		}
	})
	return b
}

// connect sends an MQTT 3.1.1 CONNECT with the client ID "a" and returns the CONNACK code.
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

// Several brokers can run at once and accept both TCP and in-memory clients. After Close, no
// goroutines or files remain.
func TestCloseReleasesEverything(t *testing.T) {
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
		t.Errorf("in-memory client refused with %d", code)
	}
	if err := errors.Join(b.Err(), b.Close(), other.Close(), b.Close()); err != nil {
		t.Error(err)
	}
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("the in-memory client got %v, want EOF", err)
	}
	if _, err := b.Dial(); err == nil {
		t.Error("a stopped broker accepted a client")
	}
	goleak.VerifyNone(t, before)
	if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// Canceling the context also stops the broker. The data in Dir is kept and can be reopened.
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

func TestAutoRepair(t *testing.T) {
	o := rocketmqtt.Options{Dir: t.TempDir()}
	testutil.Must(t, start(t, o).Close())
	testutil.Must(t, os.WriteFile(filepath.Join(o.Dir, "log", "00000000000000000000.log"), make([]byte, 4096), 0o600))
	if _, err := rocketmqtt.Start(t.Context(), o); err == nil || !strings.Contains(err.Error(), "autoRepair=true") {
		t.Fatalf("Start returned %v", err)
	}
	o.Set = map[string]string{"autoRepair": "true"}
	start(t, o)
}

// Options.Set accepts the same keys as the conf files. If the broker cannot start, Start returns
// the reason.
func TestSet(t *testing.T) {
	b := start(t, rocketmqtt.Options{
		Set: map[string]string{"username": "fleet", "secretKey": "s3cret", "mqttPort": "off", "mqttWsPort": "0"},
	})
	if a := b.Addr(); a != "" {
		t.Errorf("listening on %s although mqttPort is off", a)
	}
	c, err := b.Dial()
	if code := connect(t, c, err); code != 5 && code != 4 {
		t.Errorf("a client without credentials got CONNACK code %d", code)
	}
	_, err = rocketmqtt.Start(t.Context(), rocketmqtt.Options{Set: map[string]string{"maxConn": "x"}})
	if err == nil || !strings.Contains(err.Error(), `maxConn="x": want a whole number`) {
		t.Errorf("%v", err)
	}
	if _, err := rocketmqtt.Start(t.Context(), rocketmqtt.Options{Dir: "/dev/null/x"}); err == nil ||
		!strings.Contains(err.Error(), "dataDir") {
		t.Errorf("%v", err)
	}
}

func TestEmptyValueKeepsThePackagesDefault(t *testing.T) {
	b := start(t, rocketmqtt.Options{
		Set:          map[string]string{"bindAddress": ""},
		Authenticate: func(context.Context, rocketmqtt.Client, []byte) error { return nil },
	})
	if !strings.HasPrefix(b.Addr(), "127.0.0.1:") {
		t.Errorf("listening on %s", b.Addr())
	}
}

func BenchmarkStart(b *testing.B) {
	for b.Loop() {
		start(b, rocketmqtt.Options{})
	}
}
