package node

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

// openMemoryStore opens the embedded store for persistence=false. It does not read dataDir, which
// may hold the data of an earlier run with persistence.
func (n *Node) openMemoryStore() (err error) {
	n.bans, err = ban.Open("", time.Now)
	if err != nil {
		return err
	}
	o := localOptions(n)
	o.Dir, o.FS = "memory", local.NewMemoryFS(n.cfg.Store.MaxMemoryBytes)
	n.embedded, err = local.Open(o)
	if err != nil {
		return err
	}
	n.store = n.embedded
	return n.openUsers("")
}

// memorySocketPaths returns the possible paths of the API socket of a node without persistence. The
// name is derived from the addresses of the listeners, which no two running nodes can share.
func memorySocketPaths(c *config.Config) (paths []string) {
	h := sha256.New()
	for _, l := range c.AllListeners() {
		fmt.Fprintln(h, l.BindAddress, l.Port, l.Socket) //nolint:errcheck // a hash never fails
	}
	for _, dir := range scratchDirs(c) {
		paths = append(paths, filepath.Join(dir, fmt.Sprintf("rocketmqtt-%x.sock", h.Sum(nil)[:8])))
	}
	return paths
}
