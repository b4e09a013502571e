package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A path that is too long for a socket stands in for a file system that has no sockets.
func TestCommandsWorkIfDataDirCannotHoldASocket(t *testing.T) {
	parent := filepath.Join(t.TempDir(), strings.Repeat("d", 120))
	data, link := filepath.Join(parent, "data"), filepath.Join(t.TempDir(), "link")
	testutil.Must(t, os.MkdirAll(data, 0o700))
	testutil.Must(t, os.Symlink(data, link))
	startBrokerIn(t, data, map[string]string{})

	for _, dir := range []string{data, link} {
		if code, _, stderr := run(t, "storage", "--data-dir", dir); code != exitOK {
			t.Errorf("%s: status %d: %s", dir, code, stderr)
		}
	}
	code, _, stderr := run(t, "storage", "--data-dir", filepath.Join(parent, "other"))
	if code != exitFailed || !strings.Contains(stderr, "use --console") {
		t.Errorf("another directory: status %d: %s", code, stderr)
	}
}
