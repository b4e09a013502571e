package node

import (
	"context"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/filewatch"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// Control is what the process does with a running broker. The zero value does nothing.
type Control struct {
	Reload     <-chan *config.Config // the configuration was read again
	LogDropped func() int64          // lines of the log that nobody has taken
	Settings   []config.Value        // what is in effect, for people to read
	Ready      func(*Node)           // called when clients can connect, and after each reload

	// Works is called again and again after every part of the broker has answered a question, so not while one is stuck: at least every WorksEvery, where that is set.
	Works      func()
	WorksEvery time.Duration
}

func (c *Control) ready(p *Node) {
	if c.Ready != nil {
		c.Ready(p)
	}
}

// follow applies changes until ctx ends or the store fails.
func (p *Node) follow(ctx context.Context, reload <-chan *config.Config) {
	every := statusInterval
	if e := p.control.WorksEvery; e > 0 {
		every = min(every, e)
	}
	status, poll, purge := time.NewTicker(every), time.NewTicker(filewatch.Interval), time.NewTicker(banPurgeInterval)
	defer status.Stop()
	defer poll.Stop()
	defer purge.Stop()
	banned := p.bans.Changed()
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.store.Failed():
			return
		case next := <-reload:
			p.reload(next)
			p.control.ready(p)
		case <-status.C:
			p.status.publishValues(p)
			if p.control.Works != nil {
				p.control.Works()
			}
		case now := <-poll.C:
			p.applyFiles(p.logins.files.Poll(now))
			p.sessions.ExpireLogins(now)
			banned = p.bans.Changed()
		case <-p.logins.keyRemoved:
			p.sessions.RecheckLogins()
		case <-banned:
			p.sessions.DisconnectBanned()
			banned = nil // until the next poll, so that many bans cost one pass over the clients
		case <-purge.C:
			if err := p.bans.Purge(); err != nil {
				p.log.Warn("failed to compact the list of bans", "err", err)
			}
		}
	}
}

// reload applies the settings that can change without a restart, and names the rest.
func (p *Node) reload(next *config.Config) {
	var args []any
	if p.identity != nil && next.TLS.Enabled {
		p.identity.files, p.identity.renewed = next, ""
	}
	p.applyFiles(p.logins.files.ReloadAll())
	if p.identity != nil && p.identity.renewed != "" {
		args = append(args, "renewed", p.identity.renewed)
	}
	if p.judge != nil {
		p.judge.Forget()
		p.sessions.JudgeNow()
	}
	if p.logins.hook != nil {
		p.logins.hook.Forget()
		p.sessions.RecheckNow()
	}
	if p.logins.keySet != nil {
		p.logins.keySet.Fetch()
	}
	if keys := config.Changed(p.cfg, next); len(keys) > 0 {
		args = append(args, "needRestart", strings.Join(keys, ","))
	}
	p.log.Info("configuration read again", args...)
}

// applyFiles logs the files that were reloaded, and disconnects the clients that have lost access.
func (p *Node) applyFiles(results []filewatch.Result) {
	changed := false
	for _, r := range results {
		if r.Err != nil {
			p.log.Warn("failed to reload a file; keeping the previous version", "err", r.Err, "hint", "correct it, and it is reloaded")
			continue
		}
		p.log.Info("file read again", "file", r.Path)
		changed = true
	}
	if changed {
		p.sessions.RecheckLogins()
	}
}

// watch loads one file now, and again when it changes.
func watch[T any](w *filewatch.Watcher, path string, c *config.Config, load func(*config.Config) (T, error), use func(T)) error {
	read := func() (T, error) { return load(c) }
	return w.Add(loader(read, use), func() []string { return []string{path} })
}

func loader[T any](read func() (T, error), use func(T)) filewatch.Load {
	return func() (apply func(), err error) {
		value, err := read()
		return func() { use(value) }, err
	}
}
