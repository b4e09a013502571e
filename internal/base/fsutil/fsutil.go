// Package fsutil has the operations on paths and directories whose failure a caller can ignore.
package fsutil

import (
	"os"
	"path/filepath"
)

// Abs resolves a path against the working directory. It returns path unchanged if that directory is
// unknown.
func Abs(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}

// TrySyncDir makes the entries of a directory durable. It ignores errors, because not every system
// can sync a directory. The stores, which must know of a failure, use kv.SyncDir.
func TrySyncDir(dir string) {
	if d, err := os.Open(dir); err == nil { //nolint:gosec // the operator chose the path
		_ = d.Sync()
		_ = d.Close()
	}
}
