package consumer

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A bridge or webhook that is missing from the configuration keeps collecting for a while, because
// the node may have been started with the wrong one. The embedded store gives up those messages
// before it refuses a publish; see store.Session.RemovedAt.

const (
	// reviewInterval is how often a node looks for consumers that no node runs.
	reviewInterval = 5 * time.Minute
	removedExpiry  = 7 * 24 * time.Hour
)

// ReviewRemoved looks for removed consumers now. It is called after a reload and after an import.
func (s *Set) ReviewRemoved(ctx context.Context) { s.expireRemoved(ctx, nil) }

func (s *Set) watchRemoved() {
	var unowned []string
	for s.running.Err() == nil {
		unowned = s.expireRemoved(s.running, unowned)
		syncutil.Sleep(s.running, reviewInterval)
	}
}

// expireRemoved starts the expiry of the consumers without an owner, and returns their names. In a
// cluster, one may be configured only on a node that is restarting, so it has to be found twice.
func (s *Set) expireRemoved(ctx context.Context, before []string) (unowned []string) {
	found := s.findUnowned()
	s.anyRemoved.Store(len(found) > 0)
	for _, c := range found {
		name := strings.TrimPrefix(c.Client, store.ConsumerPrefix)
		unowned = append(unowned, name)
		if c.ExpiresAt != 0 || (s.opts.Store.Clustered() && !slices.Contains(before, name)) {
			continue
		}
		switch changed, err := s.opts.Sessions.ExpireConsumer(ctx, name, removedExpiry); {
		case err != nil:
			s.opts.Log.Warn("failed to expire the session of a removed bridge; will retry", "bridge", name, "err", err)
		case changed:
			s.opts.Log.Warn("no node runs a bridge anymore; its backlog will expire", "bridge", name, "after", removedExpiry,
				"hint", removedHint(c.Client))
		}
	}
	return unowned
}

// removedHint warns of duplicates, because nothing tells a rename from a removal, and the old name
// also collects what the new one sends.
func removedHint(client string) string {
	return "configure it again to deliver its backlog (after a rename, that repeats the messages that the new name has sent, " +
		"even at QoS 2), or delete the session " + client
}

// findUnowned lists the bridges and webhooks that are neither configured here nor run elsewhere.
func (s *Set) findUnowned() []store.ClientInfo {
	const maxConsumers = 1000
	// after an error, the next search tries again
	found, _, _ := s.opts.Store.Clients(&store.ClientQuery{Prefix: store.ConsumerPrefix, Limit: maxConsumers})
	return slices.DeleteFunc(found, func(c store.ClientInfo) bool {
		return c.Principal != store.ConsumerPrincipal || c.ConnectedElsewhere || store.KindOf(c.Client) == store.KindProgram ||
			s.find(strings.TrimPrefix(c.Client, store.ConsumerPrefix)) != nil
	})
}

// Problems returns the problems of the configured consumers, and names the removed ones.
func (s *Set) Problems() (all []health.Problem) {
	for _, status := range s.Status() {
		all = append(all, status.Problems...)
	}
	if !s.anyRemoved.Load() {
		return all
	}
	for _, c := range s.findUnowned() {
		if c.ExpiresAt != 0 {
			name := strings.TrimPrefix(c.Client, store.ConsumerPrefix)
			text := store.ConsumerLabel(name) + " is no longer configured, but keeps its backlog and collects messages for up to 7 days"
			all = append(all, health.BridgeRemoved.New(text).WithHint(removedHint(c.Client)).About(health.ClientSubject, c.Client))
		}
	}
	return all
}
