package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// explainTimeout says whether the command of a request without a reply may have arrived.
func (a *Admin) explainTimeout(ctx context.Context, c *call) *Error {
	e := &Error{Kind: Timeout, Title: "no reply arrived in time", Detail: "the command may have arrived", Hint: retryHint}
	unsent := a.isUnsent(ctx, c)
	// Replies are checked last, because they can arrive while isUnsent waits.
	if other := c.ignored.Load(); other != nil {
		e.Detail += fmt.Sprintf("; a reply from %.200q was ignored, because the request names another client", *other)
		e.Hint += "; for a device behind a bridge or gateway, omit client or set it to the ID of the bridge or gateway"
	} else if unsent && len(c.replied) == 0 {
		e.Detail = "the command was not sent, and has expired"
		e.Hint = "it is safe to repeat the request; rocketmqtt explain TOPIC shows who would receive it"
		return c.fail(false, e)
	}
	return c.fail(true, e)
}

// isUnsent reports whether it is certain that no node has sent the command, and that none will.
func (a *Admin) isUnsent(ctx context.Context, c *call) bool {
	// true, unless the clock was set back
	expired := a.opts.Sessions.Now().UnixMilli() > c.command.Expires
	return expired && !c.mayHaveSent() && (a.cluster.IsStandalone() || (a.hasStayedOffline(ctx, c.offline) && !a.mayHaveConsumer(c.Topic)))
}

// mayHaveConsumer reports whether a bridge, a webhook or a Go subscription on any node may get the
// messages of a topic.
func (a *Admin) mayHaveConsumer(name string) bool {
	const maxConsumers = 1000
	found, next, err := a.opts.Store.Clients(&store.ClientQuery{Prefix: store.ConsumerPrefix, Limit: maxConsumers, WithFilters: true})
	return err != nil || next != "" || slices.ContainsFunc(found, func(c store.ClientInfo) bool {
		// only a persistent session has its filters in the store
		return !c.Persistent || slices.ContainsFunc(c.Filters, func(filter string) bool { return topic.Match(filter, name) })
	})
}

// loadOffline returns a client's session if it is offline, and if the end of a later connection
// would change its ExpiresAt.
func (a *Admin) loadOffline(client string) *store.Session {
	s, err := a.opts.Store.Load(client)
	if err != nil || s == nil || s.Connected || s.UncleanDisconnect || s.ExpiresAt == 0 {
		return nil
	}
	return &store.Session{Client: s.Client, Expiry: s.Expiry, ExpiresAt: s.ExpiresAt}
}

// hasStayedOffline reports whether it is certain that a session from loadOffline has not connected
// to any node until now. A node writes to the session log before it serves a session, so it is
// enough to read that log to its end.
func (a *Admin) hasStayedOffline(ctx context.Context, was *store.Session) bool {
	const (
		maxSkew = 500 * time.Millisecond // the command expires that much later on a slow clock
		maxWait = 4 * time.Second
		step    = 100 * time.Millisecond
	)
	if was == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	for until := time.Now().Add(maxSkew); a.opts.Cluster.CaughtUpAt(was.Client).Before(until); {
		if !syncutil.Sleep(ctx, step) {
			return false
		}
	}
	is := a.loadOffline(was.Client)
	return is != nil && is.Expiry == was.Expiry && is.ExpiresAt == was.ExpiresAt && is.ExpiresAt > a.clock().Now().UnixMilli()
}
