package admin

import (
	"context"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

// OldPasswordClients says how far a user's rotation has come.
type OldPasswordClients struct {
	Count    int           `json:"count" doc:"The connected clients that have logged in with an old password. They are disconnected when it ends."`
	Coverage *NodeCoverage `json:"coverage,omitempty" doc:"The nodes whose clients were counted. Absent on a standalone broker."`
}

// EndedPasswords is the outcome of ending old passwords.
type EndedPasswords struct {
	Ended    int      `json:"ended" doc:"The number of users that had a valid old password."`
	NotFound []string `json:"notFound" doc:"The names that are unknown or deleted."`
}

// User returns a stored user, and counts the clients of all nodes that use an old password.
func (c *Cluster) User(ctx context.Context, name string) (User, error) {
	u, err := c.local.storedUser(name)
	if err != nil || u.OldPasswordUntil == nil || !operator.CallerOf(ctx).Role.May(operator.View) {
		return u, err
	}
	nodes := c.members()
	answers, coverage := cover(len(nodes), opConnections.ask(ctx, c, nodes, connectionQuery{User: name, OldCredentials: true}))
	u.OldPasswordClients = &OldPasswordClients{}
	for _, a := range answers {
		u.OldPasswordClients.Count += a.value.Matches
	}
	if !c.IsStandalone() {
		u.OldPasswordClients.Coverage = coverage
	}
	return u, nil
}

// EndOldPasswords ends the passwords that rotations have kept, and disconnects the clients that use
// them. The current passwords stay valid.
func (a *Admin) EndOldPasswords(ctx context.Context, names []string) (EndedPasswords, error) {
	out, err := a.endOldPasswords(ctx, names)
	a.audit(ctx, "end old passwords", aboutKnownUsers(names, out.NotFound), err)
	return out, err
}

func (a *Admin) endOldPasswords(ctx context.Context, names []string) (EndedPasswords, error) {
	names, err := distinctUserNames(names)
	if err != nil {
		return EndedPasswords{}, err
	}
	ended, unknown, err := a.opts.Users.EndOld(ctx, names)
	return EndedPasswords{ended, append([]string{}, unknown...)}, usersError(err)
}
