//go:build unix

package node

import (
	"fmt"
	"os"
	"syscall"
)

// checkOwner returns an error if path exists and belongs to a user other than uid.
func checkOwner(path string, uid int) error {
	info, err := os.Lstat(path)
	if err != nil {
		return nil //nolint:nilerr // connecting fails too, and reports the cause
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && int(stat.Uid) != uid {
		return fmt.Errorf("%w: the socket belongs to user %d", os.ErrPermission, stat.Uid)
	}
	return nil
}
