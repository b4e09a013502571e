//go:build !linux

package memory

// ReleaseExecutable does nothing on this system.
func ReleaseExecutable() {}
