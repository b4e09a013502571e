//go:build !linux

package rocketmqtest

// usedDisk always returns 0, because disk usage is measured only on Linux.
func usedDisk(string) (percent uint64, err error) { return 0, nil }
