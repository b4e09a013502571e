package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

// A new standalone store starts with the contents of mosquitto's database, so that an operator only
// has to swap the program. The store is provisional until the moment before it serves its first
// client. A provisional store is deleted and never resumed, because the operator may go back to
// mosquitto after a failed start, and the database is then a different one.

// These files are in dataDir.
const (
	// importingMark is there while the store is provisional, and holds the path of the database.
	importingMark = "mosquitto.importing"
	// importedMark holds the stamp that the database had when it was imported; see stampOf.
	importedMark = "mosquitto.imported"
)

// findDatabase returns the path of the mosquitto.db that belongs to a standalone store, or "". The
// path from a mosquitto.conf may not exist, because a running mosquitto may have yet to write it.
func findDatabase(c *config.Config) string {
	const usualName = "mosquitto.db"
	dir := fsutil.Abs(c.Store.DataDir)
	var configured, beside string
	if p := c.Store.Predecessor; p != nil {
		configured = p.Database
		if configured == "" { // mosquitto has not been using any file that is there
			return ""
		}
	}
	// A saved translation of a mosquitto.conf has no other trace of the database.
	if suffix, ok := strings.CutPrefix(filepath.Base(dir), "rocketmqtt-data"); ok && configured == "" {
		beside = filepath.Join(filepath.Dir(dir), cmp.Or(strings.TrimPrefix(suffix, "-"), usualName))
	}

	for _, path := range []string{configured, beside, filepath.Join(dir, usualName)} {
		if info, err := os.Stat(path); (err == nil && !info.IsDir()) || (path == configured && !isMissing(path)) {
			return path
		}
	}
	return configured
}

// isMissing is false for a file that cannot be examined, unlike !exists.
func isMissing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

func isProvisional(dir string) bool { return exists(filepath.Join(dir, importingMark)) }

// awaitsImport reports whether the store in dir is new or provisional.
func awaitsImport(dir string) bool {
	return isProvisional(dir) || (isMissing(filepath.Join(dir, local.LogDir)) && isMissing(filepath.Join(dir, local.ViewDir)))
}

// checkNotProvisional keeps a backup or an export from copying a part of mosquitto's database.
func checkNotProvisional(dir string) error {
	if isProvisional(dir) {
		return fmt.Errorf("the import of mosquitto's database into %s has not finished; start the broker, which repeats it", dir)
	}
	return nil
}

// beginSwap sets n.database if the standalone store that is about to be opened has to import one.
// That store is then empty and provisional.
func (n *Node) beginSwap(ctx context.Context) error {
	dir := n.cfg.Store.DataDir
	mark := filepath.Join(dir, importingMark)
	// The interrupted startup may have had another configuration.
	interrupted, _ := os.ReadFile(mark) //nolint:gosec // the operator chose the directory
	database := cmp.Or(findDatabase(n.cfg), string(interrupted))
	if !awaitsImport(dir) || (database == "" && !isProvisional(dir)) {
		return nil
	}

	lock, err := local.LockDir(dir)
	if err != nil {
		return err
	}
	defer lock.Close()      //nolint:errcheck // the file has no content
	if !awaitsImport(dir) { // another process has just finished it
		return nil
	}
	if err := deleteProvisional(dir); err != nil || database == "" {
		return err
	}
	if err := checkMosquittoStopped(ctx, n.cfg); err != nil {
		return err
	}
	n.database = database
	return writeMark(mark, database)
}

// finishSwap imports n.database, if there is one, and makes the store permanent. The listeners of a
// node must be bound, so that mosquitto cannot start, but must not serve yet.
func (n *Node) finishSwap(ctx context.Context, load func(context.Context) error) error {
	if n.database == "" {
		return nil
	}
	stamp := stampOf(n.database)
	if err := load(ctx); err != nil {
		return fmt.Errorf("import %s: %w; the file is unchanged, and the next start imports it again", n.database, cmp.Or(ctx.Err(), err))
	}
	if err := n.embedded.Sync(); err != nil {
		return err
	}
	if stampOf(n.database) != stamp {
		return fmt.Errorf("%s has changed during its import, %s", n.database, stopMosquitto)
	}

	dir := n.cfg.Store.DataDir
	if err := writeMark(filepath.Join(dir, importedMark), stamp); err != nil {
		return err
	}
	n.database = ""
	return removeImportingMark(dir)
}

// abandonSwap deletes a provisional store, which must be closed. mosquitto may need the space.
func (n *Node) abandonSwap() {
	if dir := n.cfg.Store.DataDir; n.database != "" && isProvisional(dir) {
		if lock, err := local.LockDir(dir); err == nil {
			_, _ = deleteProvisional(dir), lock.Close() // the next startup tries again
		}
	}
}

// deleteProvisional deletes the store in a locked directory if it is provisional.
func deleteProvisional(dir string) error {
	if !isProvisional(dir) {
		return nil
	}
	names, err := vfs.Default.List(dir)
	for _, name := range names {
		if (local.Owns(name) && name != local.LockFile) || name == importsDir || name == importedMark {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, name)))
		}
	}
	if err := cmp.Or(err, kv.SyncDir(vfs.Default, dir)); err != nil {
		return fmt.Errorf("delete an unfinished import: %w", err)
	}
	return removeImportingMark(dir)
}

func writeMark(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600) //nolint:gosec // the operator chose the directory
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return cmp.Or(err, f.Sync(), f.Close(), kv.SyncDir(vfs.Default, filepath.Dir(path)))
}

func removeImportingMark(dir string) error {
	return cmp.Or(os.Remove(filepath.Join(dir, importingMark)), kv.SyncDir(vfs.Default, dir))
}

// stampOf returns a text that changes whenever mosquitto saves the file. It is empty if there is no
// file.
func stampOf(database string) string {
	info, err := os.Stat(database)
	if err != nil {
		return ""
	}
	return fmt.Sprintln(info.Size(), info.ModTime().Unix())
}

// findLaterSave returns the path of the database if it has changed since the store imported it, or
// "". That is the only sign of a mosquitto that runs in another container, or that ran in between.
func findLaterSave(c *config.Config) string {
	dir := c.Store.DataDir
	imported, err := os.ReadFile(filepath.Join(dir, importedMark)) //nolint:gosec // the operator chose the directory
	if err != nil || awaitsImport(dir) {
		return ""
	}
	database := findDatabase(c)
	if stamp := stampOf(database); stamp == "" || stamp == string(imported) {
		return ""
	}
	return database
}
