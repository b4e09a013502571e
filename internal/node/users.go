package node

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (n *Node) openUsers(path string) (err error) {
	o := users.Options{Path: path, MaxBytes: n.cfg.MemoryBudget().Users, Now: n.now}
	if n.embedded != nil {
		o.Clock = n.clock()
	}
	n.users, err = users.Open(o)
	return err
}

// usersMethod returns the authentication method for the list of users.
func (n *Node) usersMethod() *auth.Users { return auth.NewUsers(n.users, configuredUser(n.cfg)) }

// configuredUser returns the name in the key username, which a stored user must not take over.
func configuredUser(c *config.Config) string {
	if slices.Contains(c.AllMethods(), auth.LoginSignature) || slices.Contains(c.AllMethods(), auth.LoginPassword) {
		return c.Auth.Username
	}
	return ""
}

// acceptsUsers implements admin.Options.AcceptsUsers.
func (n *Node) acceptsUsers() bool {
	for _, a := range n.auth.access {
		if a.chain.Method(auth.LoginUsers) != nil {
			return true
		}
	}
	return false
}

// shadowOf implements admin.Options.ShadowOf.
func (n *Node) shadowOf(name string) string {
	if name != "" && name == n.auth.users.Except() {
		return usernameSetting
	}
	return n.describeOther(name, func(p auth.Precedence) bool { return !p.AcceptsStored || n.users.Hashes(name) == nil })
}

// rankOf implements admin.Options.RankOf.
func (n *Node) rankOf(name string) (rank admin.UserRank) {
	if name == n.auth.users.Except() {
		return admin.UserRank{Yields: true}
	}
	for _, a := range n.auth.access {
		p := a.chain.PrecedenceOf(name)
		rank.Decides = rank.Decides || p.AcceptsStored
		rank.Yields = rank.Yields || (!p.AcceptsStored && p.Other.Name != "")
	}
	rank.Overrides = n.describeOther(name, func(p auth.Precedence) bool { return p.AcceptsStored })
	return rank
}

const usernameSetting = "the username setting"

// describeOther names a method besides the stored users that has a name, or returns "". It looks at
// the selected listeners, and names them if the method has another rank on the rest.
func (n *Node) describeOther(name string, selected func(auth.Precedence) bool) string {
	var listeners []string
	var first string
	var method auth.Method
	isPartial := false
	for listener, a := range n.auth.access {
		p := a.chain.PrecedenceOf(name)
		if p.Other.Name == "" || !selected(p) {
			isPartial = isPartial || p.Other.Name != "" || p.AcceptsStored
			continue
		}
		listeners = append(listeners, listener)
		if first == "" || listener < first {
			first, method = listener, p.Other
		}
	}
	if listeners == nil {
		return ""
	}

	text := usernameSetting
	if f, ok := method.Authenticator.(*auth.PasswordFile); ok && method.Name == auth.LoginFile {
		text = "the password file " + f.Path
	}
	if isPartial {
		// The listeners may have different files.
		listeners = slices.DeleteFunc(listeners, func(l string) bool {
			return n.auth.access[l].chain.PrecedenceOf(name).Other != method
		})
		slices.Sort(listeners)
		text += " (on " + strings.Join(listeners, ", ") + ")"
	}
	return text
}

// warnAboutStoredUsers is called with the names whose lines in a password file have changed. It
// reports those that can still log in with the password of a stored user, because an edit of the
// file is usually meant to end the previous password.
func (l *authenticators) warnAboutStoredUsers(f *auth.PasswordFile, changed []string, log *slog.Logger) {
	changed = slices.DeleteFunc(changed, func(name string) bool {
		for _, a := range l.access {
			if a.chain.Method(auth.LoginFile) == f && a.chain.PrecedenceOf(name).AcceptsStored && l.users.Has(name) {
				return false
			}
		}
		return true
	})
	if len(changed) > 0 {
		log.Warn("a stored user decides instead of a changed line of the password file",
			"file", f.Path, "users", admin.SummarizeUsers(changed),
			"hint", "the stored password is still valid; replace it with rocketmqtt users set USER, or revoke it with users delete")
	}
}

func (n *Node) usersProblems() []health.Problem {
	count := n.users.Count()
	if count == 0 || n.acceptsUsers() {
		return nil
	}
	p := health.UsersNotAccepted.New(fmt.Sprintf("no listener of this node accepts the stored users (%d)", count))
	return []health.Problem{p.WithHint("add users to the login setting and restart the node, or delete the users")}
}
