package rocketmqtest

import "syscall"

// usedDisk returns the usage of the disk that holds dir, in percent. It uses the same formula as
// RocketMQ's brokers.
func usedDisk(dir string) (percent uint64, err error) {
	var s syscall.Statfs_t
	if err := syscall.Statfs(dir, &s); err != nil {
		return 0, err
	}
	used := s.Blocks - s.Bfree
	return 100 * used / (used + s.Bavail + 1), nil
}
