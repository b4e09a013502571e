package main

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// A broker that no unit describes reports its working directory on a socket that is named after
// its configuration. The socket is abstract, so it ends with the process and leaves no file.

// workDirTimeout limits the wait for a broker that has been suspended.
const workDirTimeout = time.Second

func workDirSocket(conf string) string {
	path := absolute(conf)
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		path = resolved
	}
	// Containers can share a network namespace, and have different directories at the same path.
	var file syscall.Stat_t
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		_ = syscall.Stat(path, &file) // the broker and the commands fail alike
	}
	return fmt.Sprintf("@rocketmqtt-%x", sha256.Sum256(fmt.Append(nil, path, file.Dev, file.Ino)))
}

// announceWorkDir answers findWorkDir until stop is called. If several brokers share conf, only the
// first one does.
func announceWorkDir(conf string) (stop func()) {
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: workDirSocket(conf), Net: "unix"})
	if err != nil {
		return func() {}
	}
	go func() {
		for {
			c, err := l.AcceptUnix()
			if err != nil {
				_ = l.Close() // commands then need --data-dir, but do not wait for an answer
				return
			}
			if isOwnProcess(c) {
				_, _ = io.WriteString(c, absolute(".")) // fits into the socket's buffer
			}
			_ = c.Close()
		}
	}()
	return func() { _ = l.Close() }
}

// findWorkDir returns the working directory of the broker that is running with conf, or "".
func findWorkDir(conf string) string {
	c, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: workDirSocket(conf), Net: "unix"})
	if err != nil {
		return ""
	}
	defer c.Close() //nolint:errcheck // read-only
	// Any user can take the name, and could then have an import sent to them.
	if !isOwnProcess(c) || c.SetDeadline(time.Now().Add(workDirTimeout)) != nil {
		return ""
	}
	dir, err := io.ReadAll(io.LimitReader(c, syscall.PathMax))
	if err != nil {
		return ""
	}
	return string(dir)
}

// isOwnProcess reports whether the peer runs as the same user as this process.
func isOwnProcess(c *net.UnixConn) (own bool) {
	raw, err := c.SyscallConn()
	if err != nil {
		return false
	}
	err = raw.Control(func(fd uintptr) {
		peer, err := syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
		own = err == nil && int(peer.Uid) == os.Geteuid()
	})
	return err == nil && own
}
