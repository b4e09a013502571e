package main

import (
	"os"
	"path/filepath"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

func isSameFile(a, b string) bool {
	first, err := os.Stat(a)
	if err != nil {
		return false
	}
	second, err := os.Stat(b)
	return err == nil && os.SameFile(first, second)
}

// isSamePlace is like isSameFile, but the files need not exist yet.
func isSamePlace(a, b string) bool {
	a, b = fsutil.Abs(a), fsutil.Abs(b)
	return a == b || isSameFile(a, b) || (filepath.Base(a) == filepath.Base(b) && isSameFile(filepath.Dir(a), filepath.Dir(b)))
}

// expandHome reads a flag that no shell has expanded, as in --conf=~/mqtt or on Windows.
func expandHome(path string) string { return config.ExpandHome(path, "", homeDir()) }

func homeDir() string {
	home, _ := os.UserHomeDir() // without it, ~ is an ordinary name
	return home
}

// isInside reports whether path is dir or one of its descendants.
func isInside(path, dir string) bool {
	outer, err := os.Stat(dir)
	if err != nil {
		return false
	}
	path, err = filepath.Abs(path)
	if err != nil {
		return false
	}
	for ; ; path = filepath.Dir(path) {
		if info, err := os.Stat(path); err == nil && os.SameFile(info, outer) {
			return true
		}
		if path == filepath.Dir(path) {
			return false
		}
	}
}

// isBelow is like isInside, but compares only the names, so the files need not exist.
func isBelow(path, dir string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel)
}
