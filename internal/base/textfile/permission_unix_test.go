//go:build unix

package textfile

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// readUnprivileged reads a file. Root first changes its effective IDs, as for runAsUser.
func readUnprivileged(t *testing.T, path string) error {
	const nobody = 65534
	if os.Geteuid() == 0 {
		gid := os.Getegid()
		testutil.Must(t, errors.Join(syscall.Setegid(nobody), syscall.Seteuid(nobody)))
		defer func() { testutil.Must(t, errors.Join(syscall.Seteuid(0), syscall.Setegid(gid))) }()
	}
	_, err := Read(path, 100)
	return err
}

func TestPermissionHintHelps(t *testing.T) {
	top, err := os.MkdirTemp("", "textfile") //nolint:usetesting // other users cannot enter t.TempDir
	testutil.Must(t, err)
	dir, file, link := filepath.Join(top, "archive"), filepath.Join(top, "archive", "key"), filepath.Join(top, "live")
	t.Cleanup(func() { testutil.Must(t, errors.Join(os.Chmod(dir, 0o700), os.RemoveAll(top))) })
	testutil.Must(t, errors.Join(os.Chmod(top, 0o755), os.Mkdir(dir, 0o700), os.WriteFile(file, nil, 0),
		os.Symlink("archive/key", link), os.Chmod(dir, 0)))

	for _, closed := range []string{dir, link} {
		err := readUnprivileged(t, link)
		if err == nil {
			t.Fatalf("the file is readable before %s is opened up", closed)
		}
		_, command, _ := strings.Cut(err.Error(), "run as root: ")
		if !strings.HasSuffix(command, closed+`"`) {
			t.Fatalf("want a command for %s in: %v", closed, err)
		}
		if os.Geteuid() != 0 { // the group's permissions do not apply to the owner
			command = strings.Replace(command, "chmod g+", "chmod u+", 1)
		}
		if out, err := exec.CommandContext(t.Context(), "sh", "-c", command).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", command, err, out)
		}
	}
	testutil.Must(t, readUnprivileged(t, link))
}
