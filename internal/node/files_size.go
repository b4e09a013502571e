package node

import (
	"errors"
	"fmt"
	"os"

	"github.com/rocketmqtt/rocketmqtt/internal/base/textfile"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// largeFile is a kind of file that grows with the number of devices.
type largeFile struct {
	maxBytes int64 // with any memoryLimit
	weight   int64 // the memory for a byte of it, relative to a password file
}

// A user takes about 150 bytes of a file, and a rule or a revoked certificate about 40.
var (
	passwordFiles = largeFile{maxBytes: 256 << 20, weight: 1}
	aclFiles      = largeFile{maxBytes: 64 << 20, weight: 2}
	crlFiles      = largeFile{maxBytes: 256 << 20, weight: 2}
)

// share returns the size in bytes above which such a file would leave no memory for clients.
func (k largeFile) share(c *config.Config) int64 {
	return min(c.MemoryBudget().File/k.weight, k.maxBytes)
}

// readerOf returns a function that reads a watched file. It refuses a file that has outgrown
// memoryLimit, because the previous version serves the clients better than a broker that has run
// out of memory.
//
// At startup there is no previous version, so a larger file is loaded too. It must then still be
// possible to edit that file.
func (l *authenticators) readerOf(path string, kind largeFile) func() ([]byte, error) {
	limit := kind.maxBytes
	if l.limitedBy != nil {
		limit = kind.share(l.limitedBy)
	}
	if info, err := os.Stat(path); err == nil && !l.hasStarted {
		limit = min(max(limit, info.Size()+info.Size()/4), kind.maxBytes)
	}
	return func() ([]byte, error) {
		b, err := textfile.Read(path, limit)
		if errors.Is(err, textfile.ErrTooLarge) && limit < kind.maxBytes {
			err = fmt.Errorf("%w, which follows from memoryLimit: shorten the file, or raise memoryLimit and restart", err)
		}
		return b, err
	}
}

// readLarge reads a file for its validation, and reports whether there is anything to validate.
//
// A running node has the file in memory already, and is about to load it once more. It then reports
// any errors itself, so a reload does without a third copy unless that is small.
func (v *validator) readLarge(key, path string, kind largeFile) (b []byte, ok bool) {
	share, limit := kind.share(v.cfg), kind.maxBytes
	if v.isReload {
		limit = share / 8
	}
	b, err := textfile.Read(path, limit)
	if v.isReload && errors.Is(err, textfile.ErrTooLarge) {
		return nil, false
	}
	if int64(len(b)) > share {
		v.warn(key, "%s is too large for memoryLimit=%dMB, so the broker may run out of memory: raise memoryLimit",
			path, v.cfg.Process.MemoryLimit>>20)
	}
	return b, v.check(key, err)
}

// readLargeText is like readLarge, and converts the file to UTF-8.
func (v *validator) readLargeText(key, path string, kind largeFile) (text []byte, ok bool) {
	b, ok := v.readLarge(key, path, kind)
	if !ok {
		return nil, false
	}
	text, err := textfile.Decode(path, b)
	return text, v.check(key, err)
}
