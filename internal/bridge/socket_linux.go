package bridge

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// countUnsent returns the number of written bytes that the peer has not acknowledged, or 0 if that
// is not known.
func countUnsent(nc net.Conn) (n int) {
	if socket, ok := nc.(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { n, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) })
		}
	}
	return n
}
