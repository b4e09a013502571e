//go:build long && unix

package main

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// backendExamples returns the guide for back ends, followed by the examples of the related guides.
func backendExamples(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("../../docs/guides/backend.md")
	testutil.Must(t, err)
	for _, part := range []struct{ page, heading string }{
		{"docs/guides/shared-subscriptions.md", "## Ordered groups"},
		{"docs/guides/webhooks.md", "# Webhooks"},
		{"docs/guides/rewinding.md", "# Rewinding"},
		{"docs/guides/publishers.md", "## Showing publishers to subscribers"},
		{"docs/guides/devices.md", "## Messages for a sleeping device"},
		{"docs/guides/devices.md", "## Knowing when a client has caught up"},
	} {
		page, err := os.ReadFile("../../" + part.page)
		testutil.Must(t, err)
		_, section, _ := strings.Cut(string(page), part.heading+"\n")
		section, _, _ = strings.Cut(section, "\n## ")
		if len(guideLines(section, "console")) == 0 {
			t.Fatalf("%s has no example under %q", part.page, part.heading)
		}
		text = append(text, section...)
	}
	return string(text)
}

// The commands in the guides work as written, and print what they show.
func TestBackendGuide(t *testing.T) {
	text := backendExamples(t)
	data, dir, port := t.TempDir(), t.TempDir(), porttest.Port(t)
	posted := make(chan map[string]any, 1)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var body map[string]any
		_ = json.NewDecoder(r.Body).Decode(&body) // an invalid body lacks the expected fields
		select {
		case posted <- body:
		default:
		}
	}))
	t.Cleanup(receiver.Close)
	page := strings.NewReplacer("localhost:9091", "127.0.0.1:"+port, "http://localhost:8080", receiver.URL).Replace(text)
	to := startBrokerIn(t, data, guideSettings(page, map[string]string{"consoleAddress": "127.0.0.1", "consolePort": port}))
	exe, err := os.Executable()
	testutil.Must(t, err)
	testutil.Must(t, os.Symlink(exe, filepath.Join(dir, "rocketmqtt")))

	var script string
	var want []string
	for _, line := range guideLines(page, "console") {
		command, isCommand := strings.CutPrefix(line, "$ ")
		switch {
		case !isCommand:
			want = append(want, line)
		case strings.HasSuffix(command, "&"):
			script += command + "\n"
		default: // a reader is slow enough for the device in the background to have exited
			script += command + "\nwait; echo\n"
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	sh := exec.CommandContext(ctx, "sh", "-ec", script)
	sh.Dir, sh.SysProcAttr, sh.WaitDelay = dir, &syscall.SysProcAttr{Setpgid: true}, time.Second
	sh.Env = append(os.Environ(), asMain, "PATH="+dir+":"+os.Getenv("PATH"), "no_proxy=*",
		"ROCKETMQTT_DATA_DIR="+data, "ROCKETMQTT_BIND_ADDRESS="+to[1], "ROCKETMQTT_MQTT_PORT="+to[3])
	out, err := sh.CombinedOutput()
	if err != nil && sh.Process != nil {
		_ = syscall.Kill(-sh.Process.Pid, syscall.SIGKILL) // the shell's children, if there are any
	}
	if err != nil || len(want) == 0 {
		t.Fatalf("%v\n%s", err, out)
	}
	for line := range strings.Lines(string(out)) {
		if len(want) > 0 && line == want[0]+"\n" {
			want = want[1:]
		}
	}
	if len(want) > 0 {
		t.Errorf("%q was not printed:\n%s", want[0], out)
	}
	var fields map[string]any
	testutil.Must(t, json.Unmarshal([]byte(guideLines(page, "json")[0]), &fields))
	body := testutil.Receive(t, posted)
	for name, value := range fields {
		if body[name] != value {
			t.Errorf("the webhook's %s is %v, want %v", name, body[name], value)
		}
	}
}
