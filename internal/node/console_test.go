package node

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// runStandalone runs a standalone node until the test ends. It returns once the node is ready.
func runStandalone(t *testing.T, set ...string) (log *testutil.LogBuffer) {
	t.Helper()
	c, _, err := LoadConfig(config.Options{
		DataDir: t.TempDir(), Set: append([]string{"mqttPort=0", "mqttWsPort=off", "exporterPort=off", "bindAddress=127.0.0.1"}, set...),
	})
	if err != nil {
		t.Fatal(err)
	}
	log = &testutil.LogBuffer{}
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
		t.Fatalf("the node stopped: %v\n%s", err, log)
	}
	return log
}

// getOverviewAs sends an API request with the given credentials and returns the status code.
func getOverviewAs(t *testing.T, addr, name, password string) (code int) {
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

// Changes to the console's user file take effect without a restart.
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
	runStandalone(t, "consolePort="+port, "consoleAddress=127.0.0.1", "consoleUsers="+file)
	if code := getOverviewAs(t, addr, "alice", "alice"); code != http.StatusOK {
		t.Errorf("alice: %d", code)
	}
	write("bob")
	testutil.Eventually(t, "bob can authenticate", func() bool { return getOverviewAs(t, addr, "bob", "bob") == http.StatusOK })
	if code := getOverviewAs(t, addr, "alice", "alice"); code != http.StatusUnauthorized {
		t.Errorf("alice got status %d after being removed", code)
	}
}

// An edit of the console's user file does not log out the user of consolePassword.
func TestConsolePasswordOutlastsAReload(t *testing.T) {
	file := filepath.Join(t.TempDir(), "users")
	testutil.Must(t, os.WriteFile(file, nil, 0o600))
	addr := porttest.Addr(t)
	_, port, _ := net.SplitHostPort(addr)
	runStandalone(t, "consolePort="+port, "consoleAddress=127.0.0.1", "consoleUsers="+file, "consolePassword=long-enough")
	jar, err := cookiejar.New(nil)
	testutil.Must(t, err)
	browser := http.Client{Jar: jar, Timeout: testutil.Timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	expectOverview := func(method, path string, form url.Values) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), method, "http://"+addr+path, strings.NewReader(form.Encode()))
		testutil.Must(t, err)
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		resp, err := browser.Do(r)
		testutil.Must(t, err)
		defer func() { _ = resp.Body.Close() }()
		if resp.StatusCode != http.StatusOK || resp.Request.URL.Path != "/" {
			t.Fatalf("%s %s ends at %s with status %d", method, path, resp.Request.URL, resp.StatusCode)
		}
	}
	expectOverview(http.MethodPost, "/login", url.Values{"name": {"admin"}, "password": {"long-enough"}})

	hash, err := auth.HashPassword("bob", 1)
	testutil.Must(t, err)
	testutil.Must(t, os.WriteFile(file, []byte("bob:"+hash+"\n"), 0o600))
	testutil.Eventually(t, "bob can authenticate", func() bool { return getOverviewAs(t, addr, "bob", "bob") == http.StatusOK })
	expectOverview(http.MethodGet, "/", nil)
}

// If the console port is in use, the node runs without a console.
func TestConsolePortIsTaken(t *testing.T) {
	l := loopbackListener(t)
	defer func() { _ = l.Close() }()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	log := runStandalone(t, "consolePort="+port, "consoleAddress=127.0.0.1")
	if !strings.Contains(log.String(), "running without a console") || strings.Contains(log.String(), "console=http") {
		t.Errorf("unexpected log:\n%s", log)
	}
}
