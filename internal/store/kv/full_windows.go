package kv

import (
	"errors"
	"syscall"
)

// isDiskFull recognizes ERROR_HANDLE_DISK_FULL and ERROR_DISK_FULL, which Windows returns instead
// of ENOSPC.
func isDiskFull(err error) bool {
	return errors.Is(err, syscall.Errno(39)) || errors.Is(err, syscall.Errno(112))
}
