package node

import (
	"context"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/filewatch"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// Control connects a running broker to the process that hosts it. All fields are optional.
type Control struct {
	Reload     <-chan *config.Config // delivers each reloaded configuration
	LogDropped func() int64          // returns the number of dropped log lines
	Settings   []config.Value        // effective configuration, for display in the console
	Ready      func(*Node)           // called when clients can connect, and after each reload

	// Watchdog is called periodically. Before each call the node collects statistics from every
	// component, so the calls stop while any component is stuck. If WatchdogInterval is set, it is
	// the longest interval between calls.
	Watchdog         func()
	WatchdogInterval time.Duration
}

func (c *Control) ready(n *Node) {
	if c.Ready != nil {
		c.Ready(n)
	}
}

// maintain handles reloads, file changes, bans and periodic tasks until ctx is done or the store
// fails.
func (n *Node) maintain(ctx context.Context, reload <-chan *config.Config) {
	every := statusInterval
	if e := n.control.WatchdogInterval; e > 0 {
		every = min(every, e)
	}
	status, poll, purge := time.NewTicker(every), time.NewTicker(filewatch.Interval), time.NewTicker(banPurgeInterval)
	defer status.Stop()
	defer poll.Stop()
	defer purge.Stop()
	banned := n.bans.Changed()
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.store.Failed():
			return
		case next := <-reload:
			n.reload(next)
			n.control.ready(n)
		case <-status.C:
			n.status.publishValues(n)
			if n.control.Watchdog != nil {
				n.control.Watchdog()
			}
		case now := <-poll.C:
			n.applyFiles(n.auth.files.Poll(now))
			n.sessions.ExpireLogins(now)
			banned = n.bans.Changed()
		case <-n.auth.keyRemoved:
			n.sessions.RecheckLogins()
		case <-banned:
			n.sessions.DisconnectBanned()
			// Ignore further changes until the next poll, so that many bans cause only one scan.
			banned = nil
		case <-purge.C:
			if err := n.bans.Purge(); err != nil {
				n.log.Warn("failed to compact the list of bans", "err", err)
			}
		}
	}
}

// reload applies the settings that can change without a restart, and logs the changed keys that
// require one.
func (n *Node) reload(next *config.Config) {
	var args []any
	if n.identity != nil && next.TLS.Enabled {
		n.identity.files, n.identity.renewed = next, ""
	}
	n.applyFiles(n.auth.files.ReloadAll())
	if n.identity != nil && n.identity.renewed != "" {
		args = append(args, "renewed", n.identity.renewed)
	}
	if n.authorizer != nil {
		n.authorizer.ClearCache()
		n.sessions.ReauthorizeNow()
	}
	if n.auth.hook != nil {
		n.auth.hook.ClearCache()
		n.sessions.RecheckNow()
	}
	if n.auth.keySet != nil {
		n.auth.keySet.Fetch()
	}
	if keys := config.Changed(n.cfg, next); len(keys) > 0 {
		args = append(args, "needRestart", strings.Join(keys, ","))
	}
	n.log.Info("configuration reloaded", args...)
}

// applyFiles logs the files that were reloaded, and disconnects the clients that have lost access.
func (n *Node) applyFiles(results []filewatch.Result) {
	changed := false
	for _, r := range results {
		if r.Err != nil {
			n.log.Warn("failed to reload a file; keeping the previous version", "err", r.Err,
				"hint", "fix the file and it will be reloaded")
			continue
		}
		n.log.Info("file reloaded", "file", r.Path)
		changed = true
	}
	if changed {
		n.sessions.RecheckLogins()
	}
}

// watch loads a file immediately, and reloads it whenever it changes.
func watch[T any](w *filewatch.Watcher, path string, c *config.Config, load func(*config.Config) (T, error), use func(T)) error {
	read := func() (T, error) { return load(c) }
	return w.Add(loader(read, use), func() []string { return []string{path} })
}

// loader builds a filewatch.Load from two functions: one that reads a value and one that applies
// it.
func loader[T any](read func() (T, error), use func(T)) filewatch.Load {
	return func() (apply func(), err error) {
		value, err := read()
		return func() { use(value) }, err
	}
}
