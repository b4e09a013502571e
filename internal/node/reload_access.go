package node

import (
	"regexp"
	"slices"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/filewatch"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// A reload can take the usual steps to secure an open listener: withdraw anonymous access, add a
// password file, and add an ACL file. The opposite steps need a restart, because the bind address
// and the allowed origins were chosen for a listener that authenticates its clients.

// listenerAccess holds the access settings that are in effect on a listener.
type listenerAccess struct {
	config.Listener
	chain     *auth.Chain
	withdrawn *atomic.Bool // ends the connections that the chain has accepted anonymously
}

// restrictAccess applies the access settings of next that a reload can change.
func (n *Node) restrictAccess(next *config.Config) {
	n.auth.setSecretKeys(next)
	newACLs := map[string][]string{} // the arguments of watchACL
	for _, want := range next.AllListeners() {
		a := n.auth.access[want.Name]
		if a == nil {
			continue
		}
		if err := n.restrictLogin(a, want); err != nil {
			n.applyFiles([]filewatch.Result{{Path: want.PasswordFile, Err: err}})
		}
		if a.ACLFile == "" && want.ACLFile != "" {
			a.ACLFile = want.ACLFile
			newACLs[a.ACLFile] = append(newACLs[a.ACLFile], policyName(want))
		}
	}
	for path, listeners := range newACLs {
		// After an error, the file is still watched, and takes effect when it has been fixed.
		if err := n.watchACL(path, nil, listeners...); err != nil {
			n.applyFiles([]filewatch.Result{{Path: path, Err: err}})
		}
	}
	n.sessions.RecheckLogins()
}

// restrictLogin applies the methods of want if they withdraw anonymous access or add the first
// passwords, and change nothing else.
func (n *Node) restrictLogin(a *listenerAccess, want *config.Listener) error {
	before, after := credentialMethods(&a.Listener), credentialMethods(want)
	addsPasswords := len(before) == 0 && len(after) > 0 &&
		!slices.ContainsFunc(after, func(m string) bool { return m != auth.LoginFile && m != auth.LoginUsers })
	withdraws := !want.AllowAnonymous && slices.Equal(before, after) && passwordsOf(&a.Listener) == passwordsOf(want)
	if !a.AllowAnonymous || (!addsPasswords && !withdraws) {
		return nil
	}
	l, withdrawn := a.Listener, new(atomic.Bool)
	l.Methods, l.AllowAnonymous, l.PasswordFile, l.TrustUsername = want.Methods, want.AllowAnonymous, want.PasswordFile, false
	methods, err := n.auth.buildChain(&l, withdrawn, n.cfg, n.log)
	if err != nil {
		return err
	}
	a.chain.SetMethods(methods...)
	a.withdrawn.Store(true)
	a.Listener, a.withdrawn = l, withdrawn
	return nil
}

// policyName returns the name under which package session knows a listener.
func policyName(l *config.Listener) string {
	if l.IsPredefined() {
		return ""
	}
	return l.Name
}

func credentialMethods(l *config.Listener) []string {
	return slices.DeleteFunc(slices.Clone(l.Methods), func(m string) bool { return m == auth.LoginAnonymous })
}

// passwordsOf returns the password file that a listener uses, or "".
func passwordsOf(l *config.Listener) string {
	if !slices.Contains(l.Methods, auth.LoginFile) {
		return ""
	}
	return l.PasswordFile
}

func sameLogin(a, b *config.Listener) bool {
	return slices.Equal(a.Methods, b.Methods) && passwordsOf(a) == passwordsOf(b) && a.TrustUsername == b.TrustUsername &&
		(!a.AllowAnonymous || a.LoopbackOnly == b.LoopbackOnly)
}

func sameOrigins(a, b *config.Listener) bool {
	return a.Protocol != config.ProtocolWebSocket || slices.Equal(a.AllowedOrigins, b.AllowedOrigins)
}

// accessKeyGroup is a set of keys that together decide one setting of a listener.
type accessKeyGroup struct {
	field string
	has   func(key string) bool
	same  func(a, b *config.Listener) bool
}

func accessKeyGroups() []accessKeyGroup {
	keys := func(names string) func(string) bool {
		return regexp.MustCompile(`^(listener\..+\.)?(` + names + `)$`).MatchString
	}
	return []accessKeyGroup{
		{"login", keys(`login|mqtt\w*Login|allowAnonymous|trustUsername|passwordFile`), sameLogin},
		{"aclFile", keys(`aclFile`), func(a, b *config.Listener) bool { return a.ACLFile == b.ACLFile }},
		{"bindAddress", keys(`bindAddress|mqtt\w*BindAddress`), func(a, b *config.Listener) bool {
			return slices.Equal(a.BindAddress, b.BindAddress)
		}},
		{"allowedOrigins", keys(`allowedOrigins`), sameOrigins},
	}
}

// keysNeedingRestart returns the keys of next that are not in effect. For the access keys, and for
// the keys whose defaults depend on them, it compares the settings of the running listeners.
func (n *Node) keysNeedingRestart(next *config.Config) []string {
	keys := config.Changed(n.cfg, next)
	for _, group := range accessKeyGroups() {
		var pending []string
		for _, want := range next.AllListeners() {
			if a := n.auth.access[want.Name]; a != nil && !group.same(&a.Listener, want) {
				pending = append(pending, want.Key(group.field))
			}
		}
		switch {
		case pending == nil:
			keys = slices.DeleteFunc(keys, group.has)
		case !slices.ContainsFunc(keys, group.has): // next undoes an earlier reload
			keys = append(keys, slices.Compact(pending)...)
		}
	}
	return keys
}
