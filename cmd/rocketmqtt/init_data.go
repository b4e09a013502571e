package main

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
)

// chooseDataDir returns the absolute data directory of a new broker, and its value in service.conf.
func (c *initCommand) chooseDataDir() (dir, value string, err error) {
	if c.nameServers != "" {
		dir, err = c.chooseClusterDirs()
		return dir, config.StateDirVariable, err
	}

	s := c.source("")
	if c.DataDir != "" {
		s = &source{DataDir: c.DataDir}
	}
	// The flag, the image's variable or the unit has chosen a fixed place.
	if s.namesDataDir() || s.service != nil {
		dir, _ = s.dataDir() // only conf files can be unreadable
		if part := s.unresolvedPart(); part != "" {
			return "", "", unresolvedError(part)
		}
		return fsutil.Abs(dir), fsutil.Abs(dir), nil
	}

	// Only ./conf has its data beside it, because a directory can hold several conf directories.
	dir, value = c.path(defaultDataDir), config.ConfDirVariable+"/"+defaultDataDir
	neighbor := c.path(defaultConfDir)
	if parent := filepath.Dir(c.Conf); filepath.Base(c.Conf) == defaultConfDir && isSameFile(parent, ".") {
		dir, value, neighbor = filepath.Join(parent, defaultDataDir), config.ConfDirVariable+"/../"+defaultDataDir, parent
		if info, err := os.Lstat(c.Conf); err == nil && info.Mode().Type() == fs.ModeSymlink {
			value = dir // ".." would follow the link
		}
	}

	// X and X/conf would both choose X/data.
	if taken, ok := c.source(neighbor).dataDir(); ok && filepath.IsAbs(taken) && isSamePlace(taken, dir) {
		return "", "", usageError("the configuration in %s already uses %s; choose another directory with --data-dir", neighbor, dir)
	}
	return dir, value, nil
}

// noteOtherStore names a used ./data that the new broker will not serve, such as the quick start's.
func noteOtherStore(stderr io.Writer, d *setupDescription) {
	if node.StoreMarker(defaultDataDir) == "" || isSameFile(defaultDataDir, d.DataDir) {
		return
	}
	save, load := "backup", "restore"
	if d.NameServers != "" {
		save, load = "export", "import"
	}
	printError(stderr, fmt.Errorf("note: the new broker does not use the sessions and messages in %s\n"+
		"to keep them, run rocketmqtt %s FILE --data-dir %s, and %s it with --conf %s before the first start",
		fsutil.Abs(defaultDataDir), save, defaultDataDir, load, termtext.ShellWord(d.Conf)))
}
