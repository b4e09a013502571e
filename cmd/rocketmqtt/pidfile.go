package main

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"strconv"
)

// pidFile maintains the file in the pidFile key. An existing file may belong to a broker that is
// still running, in which case this one is about to fail. The file is therefore replaced only once
// this broker has opened its ports and its data.
type pidFile struct {
	path string // empty if there is no file
	log  *slog.Logger
}

// writeIfMissing lets an init script find a broker that is still starting.
func (p pidFile) writeIfMissing() {
	if _, err := os.Lstat(p.path); errors.Is(err, fs.ErrNotExist) {
		_ = p.store() // write reports the error
	}
}

func (p pidFile) write() {
	if err := p.store(); err != nil {
		p.log.Warn("failed to write the PID file", "err", err, "key", "pidFile")
	}
}

func (p pidFile) store() error {
	if p.path == "" || p.isOurs() {
		return nil
	}
	return os.WriteFile(p.path, []byte(strconv.Itoa(os.Getpid())), 0o644) //nolint:gosec // other users' tools read it
}

func (p pidFile) isOurs() bool {
	text, err := os.ReadFile(p.path)
	return err == nil && string(text) == strconv.Itoa(os.Getpid())
}

func (p pidFile) remove() {
	if p.isOurs() {
		_ = os.Remove(p.path) // a stale file is replaced at the next start
	}
}
