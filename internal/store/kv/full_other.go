//go:build !windows

package kv

func isDiskFull(error) bool { return false }
