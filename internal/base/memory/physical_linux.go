package memory

import "golang.org/x/sys/unix"

// physical returns the size of the physical memory, or 0 if it is unknown.
func physical() int64 {
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) != nil {
		return 0
	}
	return int64(info.Totalram) * int64(info.Unit)
}
