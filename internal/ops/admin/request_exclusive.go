package admin

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Nothing in a reply without an ID says which command it answers. A request with AnyReply therefore
// reserves its response topic, and one that could take the same reply is refused. Queuing it would
// not be safe, because it would get the late reply of a request that has timed out.

// claimTimeout limits the wait for the store before a command, and again after its reply.
const claimTimeout = 3 * time.Second

var errClaimed = errors.New("the response topic is claimed")

// reservations holds the response topics that this node's requests have reserved. The limit on
// waiting requests bounds its size.
type reservations struct {
	mu      sync.Mutex
	clients map[string]map[string]bool // by topic; "" stands for every client
}

func (rs *reservations) add(name, client string) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	switch taken := rs.clients[name]; {
	case taken == nil:
		rs.clients[name] = map[string]bool{client: true}
	case client == "" || taken[""] || taken[client]:
		return false
	default:
		taken[client] = true
	}
	return true
}

func (rs *reservations) remove(name, client string) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	delete(rs.clients[name], client)
	if len(rs.clients[name]) == 0 {
		delete(rs.clients, name)
	}
}

// reserveReplies makes c the only request that waits for its replies, until release is called. That
// must happen before the caller gets its response, so that the caller's next request is accepted.
func (a *Admin) reserveReplies(ctx context.Context, c *call) (release func(), refusal *Error) {
	busy := c.fail(false, &Error{
		Kind: Conflict, Title: "another request is waiting for any reply on this topic", Detail: fmt.Sprintf("%.100q", c.ResponseTopic),
		Hint: "the command was not sent; repeat it when the other request has ended, or set client if several devices share the topic",
	})
	if !a.reserved.add(c.ResponseTopic, c.Client) {
		return nil, busy
	}
	if a.cluster.IsStandalone() {
		return func() { a.reserved.remove(c.ResponseTopic, c.Client) }, nil
	}
	mine := a.claims.newClaim(c)
	release = func() {
		defer a.reserved.remove(c.ResponseTopic, c.Client)
		a.useClaims(context.WithoutCancel(ctx), func(context.Context) error { return a.claims.release(mine) })
	}
	if a.useClaims(ctx, func(ctx context.Context) error { return a.claims.acquire(ctx, mine, c.ResponseTopic) }) {
		release()
		return nil, busy
	}
	return release, nil
}

// useClaims runs an operation on the claims, and reports whether it has found a rival. Any other
// failure is only logged, because the command and its reply may not need the broker that is down.
func (a *Admin) useClaims(ctx context.Context, operation func(context.Context) error) (isClaimed bool) {
	limited, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	err := a.await(limited, operation)
	isClaimed = errors.Is(err, errClaimed)
	if err != nil && !isClaimed && ctx.Err() == nil {
		a.claims.log.Warn("failed to coordinate an anyReply request with the other nodes", "err", err,
			"hint", "send the anyReply requests for a device to one node, or one at a time")
	}
	return isClaimed
}
