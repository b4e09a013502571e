package crash

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// runTool runs a rocketmqtt command, and returns its standard output, its standard error and its
// exit status.
func runTool(t *testing.T, stdin []byte, args ...string) (stdout []byte, stderr string, code int) {
	t.Helper()
	bin, err := broker.Binary()
	testutil.Must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, bin, args...)
	var messages strings.Builder
	cmd.Stdin, cmd.Stderr, cmd.Env = bytes.NewReader(stdin), &messages, []string{}
	stdout, err = cmd.Output()
	if exit := (*exec.ExitError)(nil); !errors.As(err, &exit) {
		testutil.Must(t, err)
	}
	return stdout, messages.String(), cmd.ProcessState.ExitCode()
}

// expectTool runs a command, and checks its exit status and that its standard error contains text.
func expectTool(t *testing.T, code int, text string, stdin []byte, args ...string) []byte {
	t.Helper()
	stdout, stderr, got := runTool(t, stdin, args...)
	if got != code || !strings.Contains(stderr, text) {
		t.Fatalf("%q exited with status %d, want %d and %q:\n%s", args, got, code, text, stderr)
	}
	return stdout
}

// shortDir returns a temporary directory whose path is short enough for a Unix socket.
func shortDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "backup")
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, os.RemoveAll(dir)) })
	return dir
}

func oldestSegment(t *testing.T, dir string) int64 {
	t.Helper()
	entries, err := os.ReadDir(filepath.Join(dir, "log"))
	testutil.Must(t, err)
	offset, err := strconv.ParseInt(strings.TrimSuffix(entries[0].Name(), ".log"), 10, 64)
	testutil.Must(t, err)
	return offset
}
