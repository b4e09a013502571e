//go:build darwin || freebsd || netbsd || openbsd

package memory

import "golang.org/x/sys/unix"

// physical returns the size of the physical memory, or 0 if it is unknown.
func physical() int64 {
	for _, name := range []string{"hw.memsize", "hw.physmem64", "hw.physmem"} {
		if n, err := unix.SysctlUint64(name); err == nil {
			return int64(n)
		}
	}
	return 0
}
