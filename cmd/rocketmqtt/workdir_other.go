//go:build !linux

package main

// announceWorkDir does nothing, because only Linux has abstract sockets.
func announceWorkDir(string) (stop func()) { return func() {} }

func findWorkDir(string) string { return "" }
