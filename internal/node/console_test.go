package node

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// runAlone has a node with an embedded store run until the test ends, and returns when it is ready.
func runAlone(t *testing.T, set ...string) (log *output) {
	t.Helper()
	c, _, err := LoadConfig(config.Options{DataDir: t.TempDir(), Set: append([]string{"mqttPort=0", "mqttWsPort=off", "exporterPort=off", "bindAddress=127.0.0.1"}, set...)})
	if err != nil {
		t.Fatal(err)
	}
	log = &output{}
	ctx, stop := context.WithCancel(context.Background())
	ready, done := make(chan struct{}), make(chan error, 1)
	go func() {
		done <- Run(ctx, c, slog.New(slog.NewTextHandler(log, nil)), Control{Ready: func(*Node) { close(ready) }})
	}()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	select {
	case <-ready:
	case err := <-done:
		done <- err
		t.Fatalf("it ended: %v\n%s", err, log)
	}
	return log
}

// as asks the API with a name and a password.
func as(t *testing.T, addr, name, password string) (code int) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+"/api/v1/overview", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth(name, password)
	client := http.Client{Timeout: testutil.Timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	return resp.StatusCode
}

// Who is in the file of users may come in, as soon as he is there.
func TestConsoleUsers(t *testing.T) {
	file := filepath.Join(t.TempDir(), "users")
	write := func(name string) {
		hash, err := auth.HashPassword(name, 1)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(name+":"+hash+":viewer\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("alice")
	addr := porttest.Addr(t)
	_, port, _ := net.SplitHostPort(addr)
	runAlone(t, "consolePort="+port, "consoleAddress=127.0.0.1", "consoleUsers="+file)
	if code := as(t, addr, "alice", "alice"); code != http.StatusOK {
		t.Errorf("alice: %d", code)
	}
	write("bob")
	testutil.Eventually(t, "bob is known", func() bool { return as(t, addr, "bob", "bob") == http.StatusOK })
	if code := as(t, addr, "alice", "alice"); code != http.StatusUnauthorized {
		t.Errorf("alice, who is gone: %d", code)
	}
}

// A port that another program has costs the console, not the node.
func TestConsolePortIsTaken(t *testing.T) {
	l := loopbackListener(t)
	defer func() { _ = l.Close() }()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	log := runAlone(t, "consolePort="+port, "consoleAddress=127.0.0.1")
	if !strings.Contains(log.String(), "there is no console") || strings.Contains(log.String(), "console=http") {
		t.Errorf("the log says\n%s", log)
	}
}
