package node

import (
	"os"
	"runtime"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// scratchDirs lists the places for files that need not outlive their process, best first. A
// container may have no temporary directory and a read-only root, and need not have a volume.
func scratchDirs(c *config.Config) []string {
	dirs := []string{os.TempDir(), c.Store.DataDir}
	if runtime.GOOS == "linux" {
		dirs = append(dirs, "/dev/shm")
	}
	return dirs
}

// ScratchDir returns a directory for temporary files. If none is writable, it returns the temporary
// directory, so that the caller's error names that one.
func ScratchDir(c *config.Config) string {
	for _, dir := range scratchDirs(c) {
		if f, err := os.CreateTemp(dir, ".rocketmqtt-"); err == nil {
			_, _ = f.Close(), os.Remove(f.Name()) // the file is empty
			return dir
		}
	}
	return os.TempDir()
}
