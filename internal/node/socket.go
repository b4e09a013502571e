package node

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// SocketPath returns the path of the Unix socket on which the node that runs with cfg serves local
// commands.
func SocketPath(cfg *config.Config) string {
	paths := socketPaths(cfg)
	exists := func(path string) bool { _, err := os.Lstat(path); return err == nil }
	isOwn := func(path string) bool { return exists(path) && checkOwner(path, os.Geteuid()) == nil }
	// Outside dataDir, any user could have created the file in order to pose as the node.
	if cfg.Store.Persistence {
		if i := slices.IndexFunc(paths, isOwn); i > 0 && !exists(paths[0]) {
			return paths[i]
		}
		return paths[0]
	}

	for _, fits := range []func(string) bool{
		isOwn,
		exists,
		func(path string) bool { return exists(filepath.Dir(path)) }, // for the error message
	} {
		if i := slices.IndexFunc(paths, fits); i >= 0 {
			return paths[i]
		}
	}
	return paths[0]
}

// socketPaths lists the paths that a node tries for its socket, in order.
func socketPaths(cfg *config.Config) []string {
	if !cfg.Store.Persistence {
		return memorySocketPaths(cfg)
	}
	// dataDir may be on a file system without sockets, such as FAT or a bind mount from macOS, or
	// its path may be too long for one.
	paths, name := []string{filepath.Join(cfg.Store.DataDir, socketName)}, fallbackSocketName(cfg.Store.DataDir)
	for _, dir := range scratchDirs(cfg) {
		if dir != cfg.Store.DataDir {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths
}

// fallbackSocketName returns the name of the socket outside dataDir. The host name tells apart
// containers that share a temporary directory, and mount their volumes at the same path.
func fallbackSocketName(dataDir string) string {
	dir := fsutil.Abs(dataDir)
	if resolved, err := filepath.EvalSymlinks(dir); err == nil {
		dir = resolved
	}
	host, _ := os.Hostname() // the node and the commands fail alike
	sum := sha256.Sum256([]byte(host + "\x00" + dir))
	return fmt.Sprintf("rocketmqtt-%x.sock", sum[:8])
}

// CheckSocket returns an error if commands must not trust the socket at SocketPath. Any user can
// create a file in the temporary directory, and could then pose as the node to receive an import.
func CheckSocket(cfg *config.Config) error {
	if cfg.Store.Persistence {
		return nil
	}
	return checkOwner(SocketPath(cfg), os.Geteuid())
}
