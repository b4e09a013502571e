//go:build linux && long

package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const smallDiskMB = 64

// mountSmallDisk returns an empty directory on a file system of its own. The file system is mounted
// in the namespaces of a child process, so that it needs no root, and cannot outlive the test.
func mountSmallDisk(t *testing.T) string {
	dir := t.TempDir()
	script := fmt.Sprintf(`mount -t tmpfs -o size=%dm,mode=700 tmpfs "$0" && echo mounted && exec cat`, smallDiskMB)
	cmd := exec.CommandContext(context.Background(), program(t, "unshare"), "--map-root-user", "--mount", "sh", "-c", script, dir)
	cmd.Stderr = t.Output()
	in, err := cmd.StdinPipe()
	testutil.Must(t, err)
	out, err := cmd.StdoutPipe()
	testutil.Must(t, err)
	testutil.Must(t, cmd.Start())
	t.Cleanup(func() {
		_ = in.Close() // ends cat
		_ = cmd.Wait() // a failure to mount was reported
	})
	if !bufio.NewScanner(out).Scan() {
		t.Fatal("cannot mount a tmpfs in a user namespace; on Ubuntu, run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0")
	}
	return fmt.Sprintf("/proc/%d/root%s", cmd.Process.Pid, dir)
}

// fillSmallDisk takes all free space, like another program, until free is called.
func fillSmallDisk(t *testing.T, dir string) (free func()) {
	filler := filepath.Join(dir, "filler")
	if err := os.WriteFile(filler, make([]byte, smallDiskMB<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the disk has not filled up: %v", err)
	}
	return func() { testutil.Must(t, os.Remove(filler)) }
}
