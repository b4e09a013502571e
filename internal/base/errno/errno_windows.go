package errno

import "golang.org/x/sys/windows"

// The errors of Winsock.
const (
	AddrInUse          = windows.WSAEADDRINUSE
	AddrNotAvailable   = windows.WSAEADDRNOTAVAIL
	ConnRefused        = windows.WSAECONNREFUSED
	ConnReset          = windows.WSAECONNRESET
	FamilyNotSupported = windows.WSAEAFNOSUPPORT
	TooManySockets     = windows.WSAEMFILE
)
