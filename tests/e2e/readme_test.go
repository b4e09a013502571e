package e2e

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// The quick start commands in README.md work as written, and print the output that the README
// shows. The test overrides the ports and the data directory through the environment.
func TestReadme(t *testing.T) {
	doc := readQuickStart(t)
	root, err := broker.Root()
	if err != nil {
		t.Fatal(err)
	}
	tcp, ws := porttest.Addr(t), porttest.Addr(t)
	program := []string{broker.ReleaseEnv, "GOFLAGS=" + broker.ReleaseFlag}
	// Warm the build cache, because compiling for go run can take minutes on a busy machine.
	build := exec.CommandContext(t.Context(), "go", "build", "-o", os.DevNull, "./cmd/rocketmqtt")
	build.Dir, build.Env = root, append(os.Environ(), program...)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	_, tcpPort, _ := net.SplitHostPort(tcp)
	_, wsPort, _ := net.SplitHostPort(ws)
	env := slices.Concat(program, []string{
		"ROCKETMQTT_MQTT_PORT=" + tcpPort, "ROCKETMQTT_MQTT_WS_PORT=" + wsPort, "ROCKETMQTT_EXPORTER_PORT=off",
		"ROCKETMQTT_CONSOLE_PORT=off", "ROCKETMQTT_DATA_DIR=" + t.TempDir(),
	})
	serve := startShell(t, doc.serve, root, env...)
	testutil.Eventually(t, "msg=ready from "+doc.serve, func() bool { return strings.Contains(serve.String(), "msg=ready") })
	client := startShell(t, doc.client, root, env...)
	testutil.Eventually(t, fmt.Sprintf("%q printed", doc.printed), func() bool {
		return strings.Contains(client.String(), doc.printed+"\n")
	})
}

type quickStart struct{ serve, client, printed string }

// readQuickStart extracts the commands and their expected output from README.md.
func readQuickStart(t *testing.T) quickStart {
	t.Helper()
	root, err := broker.Root()
	if err != nil {
		t.Fatal(err)
	}
	readme, err := os.ReadFile(filepath.Join(root, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	shape := regexp.MustCompile(
		"(?s)<!-- serve -->\n```sh\n([^`]+)\n```\n.*?```sh\n([^`]+ pub [^`]+ sub [^`]+)\n```\n+`([^`]+)` is printed")
	m := shape.FindSubmatch(readme)
	if m == nil {
		t.Fatalf("README.md has no serve command followed by pub and sub commands and their output: %s", shape)
	}
	return quickStart{string(m[1]), string(m[2]), string(m[3])}
}

// output collects the output of a command.
type output struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.buf.Write(b)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.buf.String()
}

// startShell runs script in its own process group until the test ends.
func startShell(t *testing.T, script, dir string, env ...string) *output {
	t.Helper()
	out := new(output)
	cmd := exec.Command("sh", "-c", script)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = testutil.Timeout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) // signal the shell's children too
		gone := make(chan struct{})
		go func() {
			defer close(gone)
			_ = cmd.Wait()
		}()
		select {
		case <-gone:
		case <-time.After(testutil.Timeout):
			_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
			<-gone
			t.Errorf("%q did not stop", script)
		}
		if t.Failed() {
			t.Logf("output of %q:\n%s", script, out)
		}
	})
	return out
}
