//go:build !windows

package errno

import "syscall"

// The errors that POSIX defines.
const (
	AddrInUse          = syscall.EADDRINUSE
	AddrNotAvailable   = syscall.EADDRNOTAVAIL
	ConnRefused        = syscall.ECONNREFUSED
	ConnReset          = syscall.ECONNRESET
	FamilyNotSupported = syscall.EAFNOSUPPORT
	TooManySockets     = syscall.EMFILE
)
