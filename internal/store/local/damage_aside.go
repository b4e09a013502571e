package local

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
)

// The limits of damagedDir. Nobody may ever look at it, so it must not fill the disk.
const (
	maxAsideBytes = 16 << 20
	maxAsideFiles = 256
)

var errAsideLimit = errors.New("the directory has reached its limit")

// setAside copies the bytes [from, to) of a file to damagedDir, as far as there is room. The copy
// is only evidence, so nothing fails without it.
func (d *DamageTracker) setAside(path string, from, to int64) {
	file := kv.OpenWindow(d.dir.fs, path)
	defer file.Close() //nolint:errcheck // the copy is known to be damaged
	size := min(to, file.Size) - from
	if size <= 0 {
		return
	}
	var err error
	n := min(size, d.roomAside())
	if n > 0 {
		err = d.writeAside(fmt.Sprintf("%s.at-%d", d.dir.fs.PathBase(path), from), space.Optional, n, func(w io.Writer) (err error) {
			file.Each(from, from+n, func(b []byte) {
				if err == nil {
					_, err = w.Write(b)
				}
			})
			return err
		})
	}
	if err != nil || n < size {
		d.limitedLog.Info("not all damaged bytes were set aside", "file", path, "byte", from, "why", cmp.Or(err, errAsideLimit))
	}
}

// roomAside returns how many more bytes damagedDir may hold.
func (d *DamageTracker) roomAside() int64 {
	fsys, dir, room := d.dir.fs, d.dir.path(damagedDir), int64(maxAsideBytes)
	if reserve := d.ledger.Sizes().Reserve; reserve > 0 {
		room = min(room, reserve/4)
	}
	names, _ := fsys.List(dir) // it may not exist yet
	if len(names) >= maxAsideFiles {
		return 0
	}
	for _, name := range names {
		room -= d.dir.fileSize(fsys.PathJoin(dir, name))
	}
	return room
}

// writeAside creates and syncs a file of the given size in damagedDir.
func (d *DamageTracker) writeAside(name string, class space.Class, size int64, write func(io.Writer) error) error {
	return d.ledger.Write(class, size, func() error { return createSynced(d.plainFS, d.dir.path(damagedDir), name, write) })
}

func createSynced(fsys vfs.FS, dir, name string, write func(io.Writer) error) error {
	if err := kv.MakeDir(fsys, dir); err != nil {
		return err
	}
	f, err := fsys.Create(fsys.PathJoin(dir, name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	err = errors.Join(write(f), f.Sync(), f.Close())
	if err != nil {
		return errors.Join(err, fsys.Remove(fsys.PathJoin(dir, name)))
	}
	return nil
}
