//go:build unix

package backup

import (
	"os"
	"path/filepath"
	"syscall"
)

// inheritOwner gives path the owner of its directory if this process runs as root, so that a broker
// that runs as that owner can use it.
func inheritOwner(path string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	parent, err := os.Stat(filepath.Dir(path))
	if err != nil {
		return err
	}
	if owner, ok := parent.Sys().(*syscall.Stat_t); ok && owner.Uid != 0 {
		return os.Lchown(path, int(owner.Uid), int(owner.Gid))
	}
	return nil
}
