package node

import (
	"github.com/rocketmqtt/rocketmqtt/internal/base/descriptors"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/session/pool"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

// readers returns how many sessions may read from the log at the same time. Each needs a file and
// the memory for a page.
func readers(c *config.Config) int {
	return min(c.MemoryBudget().Readers, descriptors.Current().Readers)
}

// proxyPulls returns how many additional connections the pulls through RocketMQ's proxy may have.
func proxyPulls(c *config.Config) int {
	return min(c.MemoryBudget().Workers/2, descriptors.Current().Proxy)
}

// reservedFiles returns the number of file descriptors that can be open besides those of the
// server.
func reservedFiles(c *config.Config, shares descriptors.Shares) int {
	// the standard streams, the log file, locks, the newest segment, directories that are being
	// synced, files that are being reloaded, a backup, DNS, traces and token keys
	const singleFiles = 24
	const httpSockets = 4 // two addresses, each with a connection that waits for a place
	n := singleFiles
	for _, b := range c.Consumers() {
		n += b.Describe().Sockets
	}
	const apiSocket = true
	for _, on := range []bool{apiSocket, c.Metrics.Port != config.Off, c.Console.Port != config.Off} {
		if on {
			n += shares.HTTP + httpSockets
		}
	}
	for _, url := range []string{c.HTTP.Login.URL, c.HTTP.ACL.URL} {
		if url != "" {
			n += c.HTTP.MaxConnections
		}
	}
	for _, l := range c.AllListeners() {
		n += 4 * max(len(l.BindAddress), 1) // a name may have two addresses
	}
	switch {
	case c.Store.Type == config.StoreRocketMQ:
		return n + 2*shares.View + index.MaxFiles + shares.RocketMQ
	case c.Store.Persistence:
		return n + min(shares.View, local.ViewFiles) + 2*index.MaxFiles + index.MaxFills + pool.Size(readers(c))
	}
	return n
}
