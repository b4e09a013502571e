package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
	"github.com/rocketmqtt/rocketmqtt/internal/base/textfile"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/config/mosquitto"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
)

// usualConfDirs returns the directories in which operators usually keep the configuration.
func usualConfDirs() []string { return []string{".", "conf", "config", "/etc/rocketmqtt"} }

// unusedConfWarnings is for a command that runs without --conf. It returns a warning if one of dirs
// has a configuration, because the operator may believe that it is found automatically.
func unusedConfWarnings(dirs []string) []string {
	for _, dir := range dirs {
		if path := findSettings(dir); path != "" {
			return []string{fmt.Sprintf("%s is not used, because --conf was not given: pass --conf %s to use it", path, dir)}
		}
	}
	return nil
}

// unusedStoreWarnings warns if the broker would start empty although there is a store beside its
// conf directory. That happens when an installation with an absolute dataDir has been moved.
func unusedStoreWarnings(cfg *config.Config, conf string) []string {
	entries, err := os.ReadDir(cfg.Store.DataDir)
	isNew := errors.Is(err, fs.ErrNotExist) || (err == nil && len(entries) == 0)
	if !isNew || !cfg.Store.Persistence || cfg.Store.Type != config.StoreEmbedded {
		return nil
	}

	near := defaultDataDir
	if filepath.Base(fsutil.Abs(conf)) == defaultConfDir {
		near = "../" + defaultDataDir
	}
	dir := fsutil.Abs(filepath.Join(conf, near))
	if node.StoreMarker(dir) == "" {
		return nil
	}
	return []string{fmt.Sprintf("dataDir %s has no store, so the broker starts without any sessions, messages or enrolled users: "+
		"to use the store in %s instead, set dataDir=%s/%s", fsutil.Abs(cfg.Store.DataDir), dir, config.ConfDirVariable, near)}
}

func confFileNames() []string {
	return []string{config.ConnectConf, config.ServiceConf, config.MetaConf, mosquitto.FileName}
}

// findSettings returns the first conf file in dir that sets something, or "".
func findSettings(dir string) string {
	for _, name := range confFileNames() {
		if path := filepath.Join(dir, name); hasSettings(path) {
			return path
		}
	}
	return ""
}

// hasSettings reports whether a file has a line that is not a comment. The sample files have none.
func hasSettings(path string) bool {
	text, err := textfile.Read(path, config.MaxFileSize)
	if err != nil {
		return false
	}
	for line := range bytes.Lines(text) {
		line = bytes.TrimSpace(line)
		if len(line) > 0 && line[0] != '#' && line[0] != '!' {
			return true
		}
	}
	return false
}
