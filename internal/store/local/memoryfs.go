package local

import "github.com/cockroachdb/pebble/v2/vfs"

// memoryFS is a file system in memory that reports a fixed size. The store therefore limits its
// memory in the same way as it keeps a disk from filling up (package space).
type memoryFS struct {
	vfs.FS
	size uint64
}

// NewMemoryFS returns a value for Options.FS that keeps all files in memory, and that acts like a
// disk of the given size in bytes.
func NewMemoryFS(size int64) vfs.FS { return &memoryFS{FS: vfs.NewMem(), size: uint64(size)} }

// GetDiskUsage implements vfs.FS. It counts only the files below dir, which is the store's
// directory.
func (m *memoryFS) GetDiskUsage(dir string) (vfs.DiskUsage, error) {
	used := bytesBelow(m, dir)
	return vfs.DiskUsage{TotalBytes: m.size, UsedBytes: used, AvailBytes: m.size - min(used, m.size)}, nil
}
