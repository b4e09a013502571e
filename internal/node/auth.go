package node

import (
	"cmp"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/hook"
	"github.com/rocketmqtt/rocketmqtt/internal/base/filewatch"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/server"
)

// authenticators holds everything that authenticates clients.
type authenticators struct {
	chain  *auth.Chain                   // for listeners without their own methods
	all    auth.Authenticator            // dispatches to the chain of the client's listener
	shared map[string]auth.Authenticator // methods that several chains may share, by name
	trust  *auth.Trust                   // wraps the field all; nil without TLS
	files  *filewatch.Watcher
	hook   *hook.Login  // nil without httpLoginUrl
	keySet *hook.KeySet // nil without jwtKeysUrl

	keyRemoved chan struct{} // signaled when a key disappears from keySet
}

func newAuthenticators() *authenticators {
	return &authenticators{shared: map[string]auth.Authenticator{}, files: filewatch.New(), keyRemoved: make(chan struct{}, 1)}
}

func (l *authenticators) close() {
	l.files.Close()
	if l.hook != nil {
		l.hook.Close()
	}
	if l.keySet != nil {
		l.keySet.Close()
	}
}

// open builds the authentication chains and loads their files. After an error, the caller must call
// close to release whatever was opened.
func (l *authenticators) open(c *config.Config, log *slog.Logger) error {
	names := slices.Clone(c.Auth.Methods)
	if c.Auth.AllowAnonymous && !slices.Contains(names, auth.LoginAnonymous) {
		names = append(names, auth.LoginAnonymous)
	}
	common, err := l.buildChain(names, c.Auth.LoopbackOnly, c, log)
	if err != nil {
		return err
	}
	l.chain = auth.NewChain(common...)
	all := &auth.ByListener{Authenticator: l.chain, Overrides: map[string]auth.Authenticator{}}
	for kind, listener := range map[server.Kind]*config.Listener{
		server.TCP: &c.Listeners.TCP, server.TLS: &c.Listeners.TLS, server.WS: &c.Listeners.WS, server.WSS: &c.Listeners.WSS,
	} {
		if listener.Methods == nil {
			continue
		}
		own, err := l.buildChain(listener.Methods, false, c, log)
		if err != nil {
			return err
		}
		all.Overrides[string(kind)] = l.chain.WithMethods(own...)
	}
	l.all = all
	if c.TLS.Enabled {
		l.trust = auth.NewTrust(all)
		l.all = l.trust
	}
	return nil
}

// buildChain creates the named authentication methods in order. If loopbackOnly is set, anonymous
// clients must connect from this machine.
func (l *authenticators) buildChain(names []string, loopbackOnly bool, c *config.Config, log *slog.Logger) (all []auth.Method, err error) {
	// Put the signature method last. It then handles every client that sends a user name, so such a
	// client gets that method's specific error.
	if slices.Equal(names, []string{auth.LoginSignature, auth.LoginAnonymous}) {
		names = []string{auth.LoginAnonymous, auth.LoginSignature}
	}
	for _, name := range names {
		one := l.shared[name]
		switch {
		case one != nil:
		case name == auth.LoginSignature:
			others := slices.ContainsFunc(names, func(l string) bool { return l != auth.LoginSignature && l != auth.LoginAnonymous })
			one = &auth.Signature{Username: c.Auth.Username, SecretKey: c.Auth.SecretKey, SkipOtherUsers: others}
		case name == auth.LoginAnonymous:
			one = &auth.Anonymous{LoopbackOnly: loopbackOnly, OnlyWithoutCredentials: len(names) > 1}
		default:
			if one, err = l.newSharedMethod(name, c, log); err != nil {
				return nil, err
			}
			l.shared[name] = one
		}
		all = append(all, auth.Method{Name: name, Authenticator: one})
	}
	return all, nil
}

// newSharedMethod creates an authentication method whose behavior is the same on all listeners.
func (l *authenticators) newSharedMethod(name string, c *config.Config, log *slog.Logger) (auth.Authenticator, error) {
	switch name {
	case auth.LoginFile:
		f := auth.NewPasswordFile(&auth.Passwords{})
		return f, watch(l.files, c.Auth.PasswordFile, c, loadPasswords, f.Reload)
	case auth.LoginToken:
		return l.newTokenMethod(c, log)
	case auth.LoginHTTP:
		var err error
		l.hook, err = hook.NewLogin(hookOptions(c, log))
		return l.hook, err
	}
	return &auth.Certificate{Name: cmp.Or(c.Auth.CertUser, auth.CommonName)}, nil
}

func (l *authenticators) newTokenMethod(c *config.Config, log *slog.Logger) (auth.Authenticator, error) {
	t := &auth.Token{InUsername: c.JWT.In == config.TokenInUsername, UserClaim: c.JWT.UserClaim}
	for _, pair := range c.JWT.Claims {
		name, value, _ := strings.Cut(pair, "=")
		t.Claims = append(t.Claims, auth.Claim{Name: name, Value: value})
	}
	for _, f := range []struct {
		path string
		read func(*config.Config) (*auth.Keys, error)
	}{{c.JWT.SecretFile, loadJWTSecret}, {c.JWT.KeyFile, loadJWTKeys}} {
		if f.path == "" {
			continue
		}
		keys := auth.NewKeyFile(&auth.Keys{})
		if err := watch(l.files, f.path, c, f.read, keys.Reload); err != nil {
			return nil, err
		}
		t.Sources = append(t.Sources, keys)
	}
	if c.JWT.KeysURL != "" {
		l.keySet = hook.NewKeySet(hook.KeySetOptions{URL: c.JWT.KeysURL, Refresh: c.JWT.KeysRefresh, Log: log, Removed: func() {
			select {
			case l.keyRemoved <- struct{}{}:
			default:
			}
		}})
		t.Sources = append(t.Sources, l.keySet)
	}
	return t, nil
}

func hookOptions(c *config.Config, log *slog.Logger) hook.Options {
	o := c.HTTP
	o.Log = log
	o.Ports = map[string]int{
		string(server.TCP): int(c.Listeners.TCP.Port), string(server.TLS): int(c.Listeners.TLS.Port),
		string(server.WS): int(c.Listeners.WS.Port), string(server.WSS): int(c.Listeners.WSS.Port),
	}
	return o
}

// recheckTick returns the value for session.Options.RecheckTick, which is how often to look for
// clients that are due for a recheck.
func recheckTick(c *config.Config) time.Duration {
	switch {
	case c.HTTP.Recheck > 0:
		return min(c.HTTP.Recheck/10, 5*time.Second)
	case c.HTTP.SuperuserURL != "":
		return time.Second
	}
	return 0
}
