package rocketmqtest

import "syscall"

// usedDisk returns how full the disk of a directory is, in percent, as brokers count.
func usedDisk(dir string) (percent uint64, err error) {
	var s syscall.Statfs_t
	if err := syscall.Statfs(dir, &s); err != nil {
		return 0, err
	}
	used := s.Blocks - s.Bfree
	return 100 * used / (used + s.Bavail + 1), nil
}
