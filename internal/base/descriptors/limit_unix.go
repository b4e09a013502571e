//go:build unix

package descriptors

import (
	"math"
	"syscall"
)

// Limit returns the open file limit of this process.
func Limit() uint64 {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return math.MaxUint64
	}
	return uint64(limit.Cur)
}
