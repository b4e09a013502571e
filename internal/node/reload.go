package node

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/filewatch"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/loglevel"
	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// Control connects a running broker to the process that hosts it. All fields are optional.
type Control struct {
	Reload     <-chan *config.Config // delivers each reloaded configuration
	LogDropped func() int64          // returns the number of dropped log lines
	Ready      func(*Node)           // called when clients can connect, and after each reload

	// ReloadError points to the result of the last attempt to load the configuration again.
	ReloadError *atomic.Pointer[error]

	// Watchdog is called periodically. Before each call the node collects statistics from every
	// component, so the calls stop while any component is stuck. If WatchdogInterval is set, it is
	// the longest interval between calls.
	Watchdog         func()
	WatchdogInterval time.Duration
	// Busy is called every few seconds while startup imports mosquitto's database.
	Busy func()

	// RebuildView allows the embedded store to rebuild a damaged view even if that loses data.
	RebuildView bool
	// Repair verifies the whole data directory at startup, and gives up the damaged records.
	Repair bool

	// Memory measures the memory in use. If it is nil, the node does not react to a shortage, which
	// is right if it shares its process, because it cannot tell its own memory from the rest.
	Memory memory.Meter

	// AwaitAddresses lets the node start although an address to listen on does not exist yet.
	AwaitAddresses bool
	// AwaitDisk makes Run wait while the embedded store cannot be written, and then continue with a
	// new Node, which it passes to Ready.
	AwaitDisk bool

	// These are the functions that config.Functions announces.
	Login      auth.Authenticator
	Authorizer auth.Authorizer
	Validator  auth.Validator

	Host Host

	logLevel *loglevel.Override // set by Run, and shared by the nodes that it starts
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
	status, poll, purge := syncutil.NewTicker(every), syncutil.NewTicker(filewatch.Interval), syncutil.NewTicker(listSweepInterval)
	defer status.Stop()
	defer poll.Stop()
	defer purge.Stop()
	// $SYS needs its own ticker only if its interval differs, so that a snapshot is not taken
	// twice.
	var sys <-chan time.Time
	if n.cfg.Topics.SysInterval != every && n.cfg.Topics.SysInterval > 0 {
		tick := syncutil.NewTicker(n.cfg.Topics.SysInterval)
		defer tick.Stop()
		sys = tick.C
	}
	banned := n.bans.Changed()
	for {
		// A reload, a file, a stored user or another node may have changed the identities.
		n.updateShares()
		select {
		case <-ctx.Done():
			select {
			case next := <-reload: // SIGTERM has directly followed a SIGHUP that sets drainTime
				n.reloaded.Store(next)
			default:
			}
			return
		case <-n.store.Failed():
			return
		case next := <-reload:
			n.reloaded.Store(next)
			n.reload(next)
			n.control.ready(n)
		case <-sys:
			n.status.publishValues(n)
		case now := <-status.C:
			n.reviewCertificates()
			if sys == nil {
				n.status.publishValues(n)
			} else {
				n.status.sample(n, now)
			}
			if n.control.Watchdog != nil {
				n.control.Watchdog()
			}
		case now := <-poll.C:
			n.applyFiles(n.auth.files.Poll(now))
			n.sessions.ExpireLogins(n.now())
			n.users.ExpirePasswords()
			banned = n.bans.Changed()
		case <-n.damageFound():
			n.resyncBridges(ctx)
		case <-n.auth.keyRemoved:
			n.sessions.RecheckLogins()
		case <-n.auth.usersChanged:
		case <-banned:
			n.sessions.DisconnectBanned()
			// Ignore further changes until the next poll, so that many bans cause only one scan.
			banned = nil
		case <-purge.C:
			n.sweepLists()
		}
	}
}

func (n *Node) sweepLists() {
	n.checkLists()
	if n.steady != nil && !n.steady.IsVerified() { // a wrong clock would delete bans
		return
	}
	if err := n.bans.Sweep(); err != nil {
		n.log.Warn("failed to compact the list of bans", "err", err)
	}
	if err := n.users.Sweep(); err != nil {
		n.log.Warn("failed to compact the list of users", "err", err)
	}
}

// reload applies the settings that can change without a restart, and logs the changed keys that
// require one.
func (n *Node) reload(next *config.Config) {
	var args []any
	n.auth.hasStarted = true
	n.problems.Forget(health.FileNotReloaded) // the paths may have changed
	n.checkLists()
	if renewed := n.reloadFiles(next); renewed != "" {
		args = append(args, "renewed", renewed)
	}
	n.restrictAccess(next)
	n.reloadFirstTopics(next)
	if changed := n.reloadBridges(next); changed != "" {
		args = append(args, "bridges", changed)
	}
	n.reviewCertificates()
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
	n.updateSettings(next)
	n.shareSettings()
	n.problems.Clear(health.RestartRequired, "")
	if keys := n.keysNeedingRestart(next); len(keys) > 0 {
		n.problems.Raise("", health.RestartRequired.New("changed settings are not in effect yet: "+strings.Join(keys, ", ")))
		args = append(args, "needRestart", strings.Join(keys, ","))
	}
	n.log.Info("configuration reloaded", args...)
}

// applyFiles logs the files that were reloaded, and disconnects the clients that have lost access.
func (n *Node) applyFiles(results []filewatch.Result) {
	changed := false
	for _, r := range results {
		n.problems.Observe(r.Err, r.Path, health.FileNotReloaded.New("a file failed to reload, so its previous version is still in effect"))
		if r.Err != nil {
			n.log.Warn("failed to reload a file; keeping the previous version", "err", r.Err,
				"hint", "fix the file and it will be reloaded")
			continue
		}
		n.log.Info("file reloaded", "file", r.Path)
		changed = true
	}
	if changed {
		n.reviewCertificates()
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
