package bridge

import (
	"errors"
	"syscall"
)

// isReset reports whether the peer has aborted the connection. Windows sockets have their own error
// numbers, and never return syscall.ECONNRESET.
func isReset(err error) bool {
	return errors.Is(err, syscall.WSAECONNRESET) || errors.Is(err, syscall.WSAECONNABORTED)
}
