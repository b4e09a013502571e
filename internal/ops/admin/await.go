package admin

import (
	"context"
	"time"
)

const (
	// actionTimeout is how long an action waits for the store and for connections to close. It is
	// longer than a message waits for an unresponsive RocketMQ broker by default, so that a publish
	// can fail over.
	actionTimeout = 30 * time.Second
	// maxOverdue limits the actions that have timed out and are still waiting for the store. At the
	// limit, new actions are refused.
	maxOverdue = 256
)

// await runs an action that writes to the store, and waits for it until actionTimeout. The session
// log retries a write for as long as RocketMQ is unavailable, and a write cannot be withdrawn, so
// an overdue action continues in the background.
func (a *Admin) await(ctx context.Context, action func(context.Context) error) error {
	if a.overdue.Load() >= maxOverdue {
		return &Error{
			Kind: Unavailable, Title: "too many actions are waiting for the store", Hint: "nothing was changed; /readyz reports the cause",
		}
	}
	ctx, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- action(ctx) }()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
	}
	a.overdue.Add(1)
	go func() {
		<-result //nolint:errcheck // the caller was told that the outcome is unknown
		a.overdue.Add(-1)
	}()
	return &Error{
		Kind: Unavailable, Title: "timed out waiting for the store",
		Hint: "the action may still take effect when the store recovers; /readyz reports the cause",
	}
}
