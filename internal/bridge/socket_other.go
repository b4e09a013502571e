//go:build !linux

package bridge

import "net"

// countUnsent returns 0, because only Linux is asked for the bytes in a socket's send buffer.
func countUnsent(net.Conn) int { return 0 }
