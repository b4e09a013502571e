//go:build unix

package main

import "syscall"

// newSession returns the attributes that detach a process from its terminal.
func newSession() (*syscall.SysProcAttr, error) { return &syscall.SysProcAttr{Setsid: true}, nil }
