package node

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

// openMemoryStore opens the embedded store for persistence=false. It does not touch dataDir, which
// may hold the data of an earlier run with persistence.
func (n *Node) openMemoryStore() (err error) {
	if n.bans, err = ban.Open("", time.Now); err != nil {
		return err
	}
	o := localOptions(n)
	o.Dir, o.FS = "memory", local.NewMemoryFS(n.cfg.Store.MaxMemoryBytes)
	if n.embedded, err = local.Open(o); err != nil {
		return err
	}
	n.store = n.embedded
	return nil
}

// memorySocketPath returns the path of the API socket of a node that has no data directory. The
// name is derived from the addresses of the listeners, which no two running nodes can share.
func memorySocketPath(c *config.Config) string {
	h := sha256.New()
	for _, l := range c.AllListeners() {
		fmt.Fprintln(h, l.BindAddress, l.Port, l.Socket) //nolint:errcheck // a hash never fails
	}
	return filepath.Join(os.TempDir(), fmt.Sprintf("rocketmqtt-%x.sock", h.Sum(nil)[:8]))
}
