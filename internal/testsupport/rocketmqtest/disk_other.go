//go:build !linux

package rocketmqtest

// usedDisk is not known here.
func usedDisk(string) (percent uint64, err error) { return 0, nil }
