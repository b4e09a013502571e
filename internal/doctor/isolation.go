package doctor

import (
	"context"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// countTimeout fits into the time that examineTimeout leaves of doctor's 5 s.
const countTimeout = 400 * time.Millisecond

// ExamineIsolation recommends isolateUsers if there are several users, and states its cost.
func ExamineIsolation(ctx context.Context, cfg *config.Config) []Finding {
	const cost = "each user gets at most 80% of each shared limit, even a login that a whole fleet shares"
	switch {
	case cfg.Quotas.IsolateUsers:
		return []Finding{{Text: "security: isolateUsers is on, so " + cost}}
	case cfg.HasUnlistedUsers() || countUsers(ctx, cfg) > 1:
		return []Finding{{
			Level: Doubtful, Text: "security: isolateUsers is off, so one user can use up the limits that all users share",
			Hint: "set isolateUsers=true, with which " + cost,
		}}
	}
	return nil
}

// countUsers adds up the users of the authentication methods. Only a running node knows the stored
// ones.
func countUsers(ctx context.Context, cfg *config.Config) int {
	users, methods := node.CountFileUsers(cfg), cfg.AllMethods()
	if slices.Contains(methods, auth.LoginPassword) || slices.Contains(methods, auth.LoginSignature) {
		users++
	}
	if !slices.Contains(methods, auth.LoginUsers) {
		return users
	}

	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	var page admin.UserPage
	_ = newLocalNode(cfg).call(ctx, "/users?limit=1", "", &page) // Examine reports a silent node
	return users + page.Total
}
