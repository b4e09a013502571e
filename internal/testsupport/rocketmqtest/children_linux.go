package rocketmqtest

import "syscall"

// dieWithTest makes a child process exit when the test process does. The child gets its own process
// group, so that an interrupt from the terminal reaches only the test.
func dieWithTest() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
