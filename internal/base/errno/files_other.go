//go:build !linux && !windows

package errno

import "syscall"

func native(class) []syscall.Errno { return nil }
