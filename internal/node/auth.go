package node

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/hook"
	"github.com/rocketmqtt/rocketmqtt/internal/base/filewatch"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// authenticators holds everything that authenticates clients.
type authenticators struct {
	host Host
	// limitedBy has the memoryLimit for reloaded files, or is nil if the node shares its process.
	limitedBy  *config.Config
	hasStarted bool // any further file is added by a reload

	chain      *auth.Chain                   // has no methods; all chains share its counters
	all        auth.ByListener               // the chain of each listener
	access     map[string]*listenerAccess    // by listener; the keys are fixed after startup
	shared     map[string]auth.Authenticator // methods that several chains may share, by name
	users      *auth.Users
	secretKeys *auth.SignatureKeys
	passwords  map[string]*auth.PasswordFile // by path
	identities map[string]*identity          // by the key that names the certificate
	files      *filewatch.Watcher
	hook       *hook.Login  // nil without httpLoginUrl
	keySet     *hook.KeySet // nil without jwtKeysUrl

	keyRemoved chan struct{} // signaled when a key disappears from keySet

	principals   []string      // see auth.TwoPrincipals
	usersChanged chan struct{} // signaled when a stored user changes
}

func newAuthenticators() *authenticators {
	return &authenticators{
		chain: auth.NewChain(), all: auth.ByListener{}, shared: map[string]auth.Authenticator{},
		passwords: map[string]*auth.PasswordFile{}, identities: map[string]*identity{},
		access: map[string]*listenerAccess{}, files: filewatch.New(), keyRemoved: make(chan struct{}, 1),
		usersChanged: make(chan struct{}, 1), secretKeys: auth.NewSignatureKeys(),
	}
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

// open builds the authentication chains and loads their files, including those for TLS. After an
// error, the caller must call close to release whatever was opened.
func (l *authenticators) open(c *config.Config, log *slog.Logger) error {
	l.setSecretKeys(c)
	for _, listener := range servedListeners(c) {
		a := &listenerAccess{Listener: *listener, withdrawn: new(atomic.Bool)}
		methods, err := l.buildChain(listener, a.withdrawn, c, log)
		if err != nil {
			return err
		}
		a.chain = l.chain.WithMethods(methods...)
		l.access[listener.Name], l.all[listener.Name] = a, a.chain
		if !listener.TLS.Enabled {
			continue
		}
		id, err := l.openTLS(listener, log)
		if err != nil {
			return err
		}
		l.all[listener.Name] = id.trust.Wrap(l.all[listener.Name])
	}
	return nil
}

// setSecretKeys applies the keys of the signature method. If c has none, the method stays until the
// next restart, but admits nobody.
func (l *authenticators) setSecretKeys(c *config.Config) {
	l.secretKeys.Replace(c.Auth.SecretKey, c.Auth.PreviousSecretKey)
}

// buildChain creates the authentication methods of a listener in order. Setting withdrawn
// invalidates the identities of its anonymous clients.
func (l *authenticators) buildChain(
	listener *config.Listener, withdrawn *atomic.Bool, c *config.Config, log *slog.Logger,
) (all []auth.Method, err error) {
	names := listener.Methods
	// Put the signature method last. It then handles every client that sends a user name, so such a
	// client gets that method's specific error.
	if slices.Equal(names, []string{auth.LoginSignature, auth.LoginAnonymous}) {
		names = []string{auth.LoginAnonymous, auth.LoginSignature}
	}
	for _, name := range names {
		var one auth.Authenticator
		switch name {
		case auth.LoginSignature:
			others := slices.ContainsFunc(names, func(l string) bool { return l != auth.LoginSignature && l != auth.LoginAnonymous })
			one = &auth.Signature{Username: c.Auth.Username, Keys: l.secretKeys, SkipOtherUsers: others}
		case auth.LoginPassword:
			one = &auth.SingleUser{Username: c.Auth.Username, Password: c.Auth.Password}
		case auth.LoginAnonymous:
			one = &auth.Anonymous{
				LoopbackOnly: listener.LoopbackOnly, OnlyWithoutCredentials: len(names) > 1, TrustUsername: listener.TrustUsername,
				RequireUsername: listener.TrustUsername && auth.Binding(listener.BindClientID) == auth.BindReplace,
				StillValid:      func() bool { return !withdrawn.Load() },
			}
		case auth.LoginCertificate:
			one = &auth.Certificate{Name: cmp.Or(listener.CertUser, auth.CommonName)}
		case auth.LoginUsers:
			one = l.users
		case auth.LoginFile:
			one, err = l.passwordFile(listener.PasswordFile, log)
		default:
			one, err = l.sharedMethod(name, c, log)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, auth.Method{Name: name, Authenticator: one})
	}
	return all, nil
}

// passwordFile returns the method for a password file, and watches the file.
func (l *authenticators) passwordFile(path string, log *slog.Logger) (*auth.PasswordFile, error) {
	if f := l.passwords[path]; f != nil {
		return f, nil
	}
	f := auth.NewPasswordFile(&auth.Passwords{})
	f.ShareLimit(l.users)
	f.Path, l.passwords[path] = path, f
	running := false // at startup, the validation has reported the invalid lines
	return f, l.files.AddText(path, l.readerOf(path, passwordFiles), func(text []byte) error {
		next, skipped := parsePasswords(path, text, f)
		// The wrong file is more likely than the wish to disconnect every user.
		if running && skipped != nil && next.Users() == 0 {
			return errors.New(skipped[0])
		}
		changed := f.Reload(next)
		if running {
			l.warnAboutStoredUsers(f, changed, log)
			logSuspectLines(log, skipped)
		}
		running = true
		return nil
	})
}

func logSuspectLines(log *slog.Logger, lines []string) {
	for _, line := range lines {
		log.Warn("a line of a reloaded file does not have its intended effect", "err", line)
	}
}

// sharedMethod returns a method whose behavior is the same on all listeners.
func (l *authenticators) sharedMethod(name string, c *config.Config, log *slog.Logger) (one auth.Authenticator, err error) {
	one = l.shared[name]
	switch {
	case one != nil:
	case name == auth.LoginToken:
		one, err = l.newTokenMethod(c, log)
	default:
		o := hookOptions(c, log)
		o.Dial = l.host.Dial
		l.hook, err = hook.NewLogin(o)
		one = l.hook
	}
	l.shared[name] = one
	return one, err
}

func (l *authenticators) newTokenMethod(c *config.Config, log *slog.Logger) (auth.Authenticator, error) {
	t := &auth.Token{InUsername: c.JWT.In == config.TokenInUsername, UserClaim: c.JWT.UserClaim, Claims: auth.ParseClaims(c.JWT.Claims)}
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
		secure, err := c.HTTP.TLS.Load()
		if err != nil {
			return nil, err
		}
		removed := func() {
			syncutil.Wake(l.keyRemoved)
		}
		l.keySet = hook.NewKeySet(hook.KeySetOptions{
			URL: c.JWT.KeysURL, Refresh: c.JWT.KeysRefresh, Log: log, TLS: secure, Removed: removed,
		})
		t.Sources = append(t.Sources, l.keySet)
	}
	return t, nil
}

func hookOptions(c *config.Config, log *slog.Logger) hook.Options {
	o := c.HTTP
	o.Log, o.MaxCached = log, c.MemoryBudget().Answers
	o.Ports = map[string]int{}
	for _, l := range servedListeners(c) {
		o.Ports[l.Name] = max(int(l.Port), 0)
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
