package node

import (
	"fmt"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

func (n *Node) openUsers(path string) (err error) {
	o := users.Options{Path: path, MaxBytes: n.cfg.MemoryBudget().Users, Now: n.control.Host.Wall}
	if n.embedded != nil {
		o.Clock = n.clock()
	}
	n.users, err = users.Open(o)
	return err
}

// usersMethod returns the authentication method for the list of users.
func (n *Node) usersMethod() *auth.Users { return auth.NewUsers(n.users, signatureUser(n.cfg)) }

// signatureUser returns the name that a whole fleet shares, which a stored user must not take over.
func signatureUser(c *config.Config) string {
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
		return "the username setting"
	}
	for _, a := range n.auth.access {
		if f, ok := a.chain.Method(auth.LoginFile).(*auth.PasswordFile); ok && f.Has(name) {
			return "the password file " + f.Path
		}
	}
	return ""
}

func (n *Node) usersProblems() []health.Problem {
	count := n.users.Count()
	if count == 0 || n.acceptsUsers() {
		return nil
	}
	p := health.UsersNotAccepted.New(fmt.Sprintf("no listener of this node accepts the stored users (%d)", count))
	return []health.Problem{p.WithHint("add users to the login setting and restart the node, or delete the users")}
}
