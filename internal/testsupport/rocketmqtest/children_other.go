//go:build !linux

package rocketmqtest

import "syscall"

// dieWithTest leaves child processes in the test's process group, so that an interrupt from the
// terminal stops them too.
func dieWithTest() *syscall.SysProcAttr { return nil }
