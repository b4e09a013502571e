package config

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// describeLimits says which limits apply to clients.
func (c *Config) describeLimits() (lines []string) {
	formatLimit := func(n int) string {
		if n == 0 {
			return "unlimited"
		}
		return strconv.Itoa(n)
	}
	row := func(what, all, address, user string) {
		lines = append(lines, fmt.Sprintf("%-24s%-14s%-18s%s", what, all, address, user))
	}
	add := func(applies bool, format string, args ...any) {
		if applies {
			lines = append(lines, fmt.Sprintf(format, args...))
		}
	}
	q, isCluster := &c.Quotas, c.Store.Type == StoreRocketMQ

	row("", "all clients", "per address", "per user")
	perAddress, perUser := c.ConnectionQuotas()
	row("connections", formatLimit(c.Connections.Max), formatLimit(perAddress), formatLimit(perUser))
	row("connects per second", "unlimited", formatLimit(q.AddressConnectRate), formatLimit(q.UserConnectRate))
	row("failed logins in a row", "unlimited", formatLimit(q.FailedLogins), "unlimited")
	add(isCluster, "These limits count per node, so three nodes allow three times as much.")
	admitsAnonymous := slices.Contains(c.AllMethods(), auth.LoginAnonymous)
	add(admitsAnonymous, "The limits per user do not apply to anonymous clients.")
	add(q.FlappingLimit > 0, "A client ID that connects to one node more than %d times per minute is banned.", q.FlappingLimit)

	bytes, scope := "unlimited", ""
	if q.PublishBytes != 0 {
		bytes = sizes(0, q.PublishBytes).format(q.PublishBytes)
	}
	if isCluster {
		scope = ", in the whole cluster"
	}
	add(true, "Messages per second per client: %s. Bytes per second per client: %s. Packet size: %d bytes.",
		formatLimit(q.PublishRate), bytes, c.Connections.MaxPacket)
	add(c.Sessions.MaxPayload > 0, "Payload size: %d bytes.", c.Sessions.MaxPayload)
	add(q.QueuedMessages > 0, "Queued messages per offline session: %d, except for shared subscriptions.", q.QueuedMessages)
	add(true, "Topic filters per client: %d. Persistent sessions: %d%s.", c.Sessions.MaxSubscriptions, c.Sessions.MaxPersistent, scope)

	trustsNames := slices.ContainsFunc(c.AllListeners(), func(l *Listener) bool { return l.TrustUsername })
	if q.IsolateUsers && (c.AnyListenerAuthenticates() || trustsNames) {
		add(true, "If several users can log in, each gets at most 80%% of a limit that all share (isolateUsers).")
		add(!isCluster, "CPU time is not divided; see docs/guides/isolation.md for the other exceptions.")
		add(isCluster, "CPU time and RocketMQ's disk are not divided; see docs/guides/isolation.md for the other exceptions.")
		add(admitsAnonymous, "All anonymous clients share one user's 80%%.")
		add(trustsNames, "A client that may choose any user name gets a share for each name.")
	}
	return lines
}
