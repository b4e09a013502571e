package rocketmqtest

import "fmt"

// maxDiskUsage is the disk usage, in percent, above which brokers reject messages. No 5.x setting
// raises this limit.
const maxDiskUsage = 90

// checkDisk returns an error if the disk that holds dir is too full for brokers to accept messages.
func checkDisk(dir string) error {
	used, err := usedDisk(dir)
	if err != nil {
		return fmt.Errorf("get disk usage of %s: %w", dir, err)
	}
	if used >= maxDiskUsage {
		return fmt.Errorf("the disk of %s is %d%% full, and RocketMQ rejects messages at %d%% or more; free some space",
			dir, used, maxDiskUsage)
	}
	return nil
}

// anyPath is a separator regexp that matches the whole list of commit log paths, so that splitting
// the list yields no paths.
const anyPath = ".+"

// DiskFull sets whether the broker behaves as if its disk were full, starting with its next Start.
// Such a broker rejects sends with code 14 (SERVICE_NOT_AVAILABLE) and continues to serve reads.
//
// Version 4.9.7 checks its disk one second after startup. Version 5.x checks only after a minute,
// and accepts messages until then.
//
// CleanCommitLogService (DefaultMessageStore) computes the minimum disk usage ratio over all commit
// log paths, starting from 100, and compares it with diskSpaceWarningLevelRatio. 5.x does not allow
// that threshold to be below 0.35, so lowering it does not work on an emptier disk. Instead,
// DiskFull makes the list of paths empty, which leaves the minimum at 100. The mapped file queue is
// not affected, because it treats the separator as a plain string and so still finds one path.
func (b *Broker) DiskFull(full bool) {
	splitter := ""
	if full {
		splitter = anyPath
	}
	b.Property("rocketmq.broker.multiPathSplitter", splitter)
}
