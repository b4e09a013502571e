package admin

import (
	"context"
	"time"
)

type searchTimeKey struct{}

// WithSearchTime limits the time that a listing of clients or an explanation spends on the stored
// sessions. A result that this has cut short says so.
func WithSearchTime(ctx context.Context, limit time.Duration) context.Context {
	return context.WithValue(ctx, searchTimeKey{}, limit)
}

// limitedBy returns a copy of q with the limit from WithSearchTime, if ctx has one.
func (q ClientQuery) limitedBy(ctx context.Context) *ClientQuery {
	q.maxTime, _ = ctx.Value(searchTimeKey{}).(time.Duration)
	return &q
}
