package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/config/mosquitto"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

// A mosquitto.conf gets a store even if it does not ask for one, so nobody may have prepared a
// place for it. This file handles that, and gives the remedies as lines of such a file.

// needsUnaskedStore reports whether the broker is about to create a store for a mosquitto.conf that
// has no line persistence true.
func (l *loaded) needsUnaskedStore() bool {
	t, store := l.translation, l.cfg.Store
	return t != nil && t.Database == "" && store.Persistence && store.DataDir == t.DataDir && node.StoreMarker(store.DataDir) == ""
}

// checkWorkDir refuses to create such a store in the root directory. A service manager starts a
// program there if it was given no directory, and in a container, that place is outside any volume.
func (l *loaded) checkWorkDir() error {
	if dir := l.cfg.Store.DataDir; l.needsUnaskedStore() && dir != fsutil.Abs(dir) && isSameFile(".", "/") {
		return fmt.Errorf("there is nowhere to store sessions and messages, because the working directory is /; %s", l.storeRemedy())
	}
	return nil
}

// adviseOnLocation adds the remedy to an error if the broker cannot have a store where its
// mosquitto.conf puts it. It does not suggest leaving a store behind that only lacks permissions.
func (l *loaded) adviseOnLocation(err error) error {
	if l.translation == nil || !l.cfg.Store.Persistence || !obeysLocation(l.options) {
		return err
	}
	if errors.Is(err, local.ErrInUse) {
		return fmt.Errorf("%w; if both brokers are meant to run, %s", err, l.storeRemedy())
	}

	dir := fsutil.Abs(l.cfg.Store.DataDir)
	failed, ok := errors.AsType[*fs.PathError](err)
	if !ok || node.StoreMarker(dir) != "" {
		return err
	}
	if path := fsutil.Abs(failed.Path); !isBelow(path, dir) && !isBelow(dir, path) {
		return err
	}
	return fmt.Errorf("%w; to store sessions and messages elsewhere, %s", err, l.storeRemedy())
}

// obeysLocation is false if a flag, a variable or a used volume overrides persistence_location.
func obeysLocation(o config.Options) bool {
	location := fsutil.Abs("location")
	o.Base = []config.Setting{{Key: "dataDir", Value: location}}
	dir, _ := config.DataDir(o) // the configuration is valid
	return dir == location && os.Getenv(mosquitto.PersistenceVariable) == ""
}

func (l *loaded) storeRemedy() string {
	remedy := "write 'persistence_location DIR' in " + l.translation.Path + ", with a directory that the broker may write to"
	if l.cfg.Store.Type == config.StoreEmbedded {
		remedy += ", or 'persistence false' to lose all sessions and messages at each restart"
	}
	return remedy
}
