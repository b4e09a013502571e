//go:build !linux && !darwin && !freebsd && !netbsd && !openbsd && !windows

package memory

func physical() int64 { return 0 }
