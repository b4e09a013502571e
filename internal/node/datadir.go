package node

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
	"github.com/rocketmqtt/rocketmqtt/internal/store/backup"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

// storeTypeFile is the name of the file that records which store a data directory belongs to. The
// embedded store keeps messages and sessions in the directory. The RocketMQ store keeps only
// sessions there, and their positions refer to RocketMQ queues. Neither store can use the other's
// data.
//
// A standalone broker may move to RocketMQ with the same directory. Its store is then left as it
// is, and the node uses a subdirectory. The opposite is refused, because it usually means that a
// node of a cluster was started without NAMESRV_ADDR.
const storeTypeFile = "store"

// dataDir is the data directory of a running node.
type dataDir struct {
	views string    // where a node on RocketMQ keeps its views and its index
	lock  io.Closer // nil when standalone, because the embedded store takes the lock itself
}

// openDataDir creates the data directory if necessary, and records which store uses it.
func openDataDir(c *config.Config, log *slog.Logger) (d dataDir, err error) {
	dir := c.Store.DataDir
	if err := CheckDataDir(c); err != nil {
		return d, err
	}
	was, err := readStoreType(dir)
	if err != nil {
		return d, err
	}
	if was == "" {
		was = c.Store.Type
		if hasEmbeddedStore(dir) {
			was = config.StoreEmbedded
		}
		// Only the first error is the cause.
		if err := cmp.Or(os.MkdirAll(dir, 0o750),
			os.WriteFile(filepath.Join(dir, storeTypeFile), []byte(was+"\n"), 0o600)); err != nil {
			return d, fmt.Errorf("dataDir: %w", err)
		}
	}
	if c.Store.Type == config.StoreEmbedded {
		if !exists(findDatabase(c)) {
			logNewStore(dir, log)
		}
		transfer.ForgetExport(filepath.Join(dir, importsDir))
		return d, nil
	}
	d.views = dir
	if was == config.StoreEmbedded {
		d.views = filepath.Join(dir, backup.RocketMQDir)
	}
	d.lock, err = local.LockDir(dir)
	return d, err
}

func (d *dataDir) close() error {
	if d.lock == nil {
		return nil
	}
	lock := d.lock
	d.lock = nil
	return lock.Close()
}

// logNewStore says where a new store is created, because an operator who expected the old sessions
// may have started the broker from another directory.
func logNewStore(dir string, log *slog.Logger) {
	if hasEmbeddedStore(dir) {
		return
	}
	hint := "if you expected existing sessions, messages or enrolled users, check dataDir and that its volume is mounted"
	if !filepath.IsAbs(dir) {
		hint = "dataDir is relative to the working directory; if you expected existing sessions, messages or enrolled users, " +
			"start the broker from the previous directory or pass --data-dir"
	}
	log.Info("creating a new, empty store", "dir", fsutil.Abs(dir), "hint", hint)
}

// StoreMarker returns the path of a file that a node has created in dir, or "" if dir is not known
// to be a data directory.
func StoreMarker(dir string) string {
	if was, _ := readStoreType(dir); was != "" {
		return filepath.Join(dir, storeTypeFile)
	}
	if hasEmbeddedStore(dir) {
		return filepath.Join(dir, local.LockFile)
	}
	return ""
}

// readStoreType returns the store that dir belongs to, or "" if there is none yet.
func readStoreType(dir string) (string, error) {
	text, err := os.ReadFile(filepath.Join(dir, storeTypeFile)) //nolint:gosec // the operator chose the path
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("dataDir: %w", err)
	}
	if was := strings.Trim(string(text), "\x00 \r\n"); was == config.StoreEmbedded || was == config.StoreRocketMQ {
		return was, nil
	}
	return "", nil // a damaged file is rewritten
}

// CheckDataDir returns the reason why a node cannot start with its data directory, if there is one.
// It ignores a directory that it cannot read, because the broker may run as another user.
func CheckDataDir(c *config.Config) error {
	if !c.Store.Persistence {
		return nil
	}
	dir := fsutil.Abs(c.Store.DataDir)
	if was, _ := readStoreType(dir); was != "" && was != config.StoreEmbedded && was != c.Store.Type {
		return fmt.Errorf("dataDir %s was created with store=%s and cannot be used with store=%s; "+
			"set NAMESRV_ADDR if this node belongs to a cluster, or choose another directory with --data-dir", dir, was, c.Store.Type)
	}
	return backup.CheckComplete(dir)
}

// checkUnusedData warns about data in the data directory that the node does not serve.
func (v *validator) checkUnusedData() {
	if !v.cfg.Store.Persistence {
		return
	}
	dir := fsutil.Abs(v.cfg.Store.DataDir)
	if db := findLaterSave(v.cfg); db != "" {
		v.warn("dataDir", "%s has changed since the store imported it: %s", db, health.MosquittoDatabaseChanged.Hint)
	}
	db := findDatabase(v.cfg)
	cameLate := filepath.Dir(db) == dir && !awaitsImport(dir) && !exists(filepath.Join(dir, importedMark))
	if exists(db) && (v.cfg.Store.Type == config.StoreRocketMQ || cameLate) {
		v.warn("dataDir", "%s is loaded only into a new standalone store: to bring in its sessions and messages, run rocketmqtt import %s "+
			"--data-dir %s with the broker's other flags, and then move the file away", db, termtext.ShellWord(db), termtext.ShellWord(dir))
	}

	journals := filepath.Join(dir, importsDir)
	if v.cfg.Store.Type == config.StoreRocketMQ && hasEmbeddedStore(dir) && !transfer.HasMoved(journals, journals+"-rocketmq") {
		v.warn("dataDir", "%s holds a standalone store, which is kept but not served on RocketMQ: to move its sessions and messages, "+
			"stop this node, and run rocketmqtt export FILE --set store=embedded --set NAMESRV_ADDR= and then rocketmqtt import FILE, "+
			"both with the node's flags; if another node has imported them, give this node an empty dataDir instead", dir)
	}
}

func hasEmbeddedStore(dir string) bool {
	return exists(filepath.Join(dir, local.LogDir)) && exists(filepath.Join(dir, local.LockFile))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
