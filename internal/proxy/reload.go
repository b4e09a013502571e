package proxy

import (
	"context"
	"crypto/tls"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/server"
)

// Control is what the process does with a running broker. The zero value does nothing.
type Control struct {
	Reload     <-chan *config.Config // the configuration was read again
	LogDropped func() int64          // lines of the log that nobody has taken
	Settings   []config.Value        // what is in effect, for people to read
	Ready      func(*Proxy)          // called when clients can connect, and after each reload

	// Works is called again and again after every part of the broker has answered a question, so not while one is stuck: at least every WorksEvery, where that is set.
	Works      func()
	WorksEvery time.Duration
}

func (c *Control) ready(p *Proxy) {
	if c.Ready != nil {
		c.Ready(p)
	}
}

// identity is what TLS listeners present. The files that it is made of are looked at once a minute.
type identity struct {
	*server.Identity
	files *config.Config // names them
	fault string         // why they cannot be used, as of the last look
}

const lookAgain = time.Minute

// follow applies what changes until ctx ends or the store fails.
func (p *Proxy) follow(ctx context.Context, reload <-chan *config.Config) {
	every := statusInterval
	if e := p.control.WorksEvery; e > 0 {
		every = min(every, e)
	}
	t, status := time.NewTicker(lookAgain), time.NewTicker(every)
	defer t.Stop()
	defer status.Stop()
	logins, stop := p.logins.ticker()
	defer stop()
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
		case now := <-logins:
			p.watchLogins(now)
		case <-t.C:
			if what := p.renew(); what != "" {
				p.log.Info("TLS files renewed", "renewed", what)
			}
		}
	}
}

// reload applies of next what can change without a restart, and names the rest.
func (p *Proxy) reload(next *config.Config) {
	args := []any{}
	p.renewLogins(p.logins.files)
	if p.judge != nil {
		p.judge.Forget()
		p.sessions.JudgeNow()
	}
	if p.identity != nil && next.TLS {
		p.identity.files, p.identity.fault = next, ""
		if what := p.renew(); what != "" {
			args = append(args, "renewed", what)
		}
	}
	if keys := config.Changed(p.cfg, next); len(keys) > 0 {
		args = append(args, "needRestart", strings.Join(keys, ","))
	}
	p.log.Info("configuration read again", args...)
}

// tlsConfig loads the TLS files that c names, for connections that no revoked certificate opens.
func (p *Proxy) tlsConfig(c *config.Config) (*tls.Config, error) {
	t, err := c.TLSConfig()
	if t != nil && p.logins.revoked != nil {
		t.VerifyConnection = p.logins.revoked.VerifyConnection
	}
	return t, err
}

// renew has new connections use what the TLS files hold now, and says what is new. Files that cannot be used change nothing, which is said once.
func (p *Proxy) renew() (what string) {
	if p.identity == nil {
		return ""
	}
	next, err := p.tlsConfig(p.identity.files)
	if err != nil {
		if p.identity.fault != err.Error() {
			p.log.Warn("TLS files cannot be used; those read before stay in use", "err", err)
			p.identity.fault = err.Error()
		}
		return ""
	}
	p.identity.fault = ""
	switch certificate, authorities := p.identity.Renew(next); {
	case certificate && authorities:
		return "certificate,authorities"
	case certificate:
		return "certificate"
	case authorities:
		return "authorities"
	}
	return ""
}
