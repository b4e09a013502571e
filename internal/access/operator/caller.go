package operator

import "context"

// Caller identifies the sender of a console or API request.
type Caller struct {
	Name string // empty if no login was required
	Role Role
	From string // the IP address, or "this machine" for the Unix socket
	Via  string // the name of the node that passed the request on, if any
}

type callerKey struct{}

// CallerOf returns the sender of a request. The role is NoRole if the sender has not logged in.
func CallerOf(ctx context.Context) Caller {
	who, _ := ctx.Value(callerKey{}).(Caller)
	return who
}

// WithCaller returns a copy of ctx that carries the given caller.
func WithCaller(ctx context.Context, who Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, who)
}
