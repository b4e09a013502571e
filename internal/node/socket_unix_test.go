//go:build unix

package node

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestSocketOfAnotherUserIsRefused(t *testing.T) {
	t.Chdir(t.TempDir()) // an absolute path may be too long for a socket
	const path = "api.sock"
	self, other := os.Geteuid(), os.Geteuid()+1
	// A missing socket means that no node is running, which some commands can handle.
	testutil.Must(t, checkOwner(path, other))

	l, err := new(net.ListenConfig).Listen(t.Context(), "unix", path)
	testutil.Must(t, err)
	defer l.Close()
	testutil.Must(t, checkOwner(path, self))
	if err := checkOwner(path, other); !errors.Is(err, os.ErrPermission) {
		t.Errorf("another user's socket: %v, want a permission error", err)
	}

	// The owner of a link can redirect it at any time, so the link's own owner counts.
	testutil.Must(t, os.Symlink(filepath.Join("not", "yet"), "link"))
	if err := checkOwner("link", other); !errors.Is(err, os.ErrPermission) {
		t.Errorf("another user's link: %v, want a permission error", err)
	}
}
