package admin

import (
	"strings"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Condition returns State, except that a connected bridge is "failing" if some of its messages do
// not get through.
func (b *Bridge) Condition() string {
	if b.State == "connected" && (b.Error != "" || b.SetAside > 0) {
		return "failing"
	}
	return b.State
}

// bridgeConditions returns a function that finds the Condition of the bridge or webhook that owns a
// session, or "". Such a session is online even while the remote end is down.
func (a *Admin) bridgeConditions() func(client string) string {
	bridges := sync.OnceValue(a.localBridges)
	return func(client string) string {
		if !strings.HasPrefix(client, store.ConsumerPrefix) {
			return ""
		}
		for _, b := range bridges() {
			if b.Session == client {
				return b.Condition()
			}
		}
		return ""
	}
}

// IsConsumer reports whether a session belongs to a bridge, a webhook or a subscription of the
// embedding program. On a node without bridges, a client may have such an ID, but not such a user.
func IsConsumer(client, user string) bool {
	return user == store.ConsumerPrincipal && store.KindOf(client).IsConsumer()
}
