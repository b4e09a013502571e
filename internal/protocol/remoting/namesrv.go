package remoting

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// errNoNamesrv means that Options.Namesrv is empty.
var errNoNamesrv = errors.New("no name server is configured")

// invokeNamesrv sends a request to the name server that responded most recently, and then to the
// others in turn until one responds. All name servers have the same routes, because brokers
// register with each of them.
func (c *Client) invokeNamesrv(ctx context.Context, build func(*command)) (reply, error) {
	all := c.opts.Namesrv
	if len(all) == 0 {
		return reply{}, notSent("name server", errNoNamesrv)
	}
	first := int(c.namesrv.Load())
	var errs []error
	for i := range all {
		at := (first + i) % len(all)
		r, err := c.invokeOneNamesrv(ctx, all[at], len(all)-i, build)
		if err == nil || isDefinitive(err) {
			c.namesrv.Store(uint32(at))
			return r, err
		}
		errs = append(errs, err)
		if ctx.Err() != nil {
			break
		}
	}
	return reply{}, fmt.Errorf("no name server responded: %w", errors.Join(errs...))
}

// invokeOneNamesrv sends a request to one name server. left is the number of name servers that have
// not been tried yet, including this one, and each gets an equal share of the remaining time.
func (c *Client) invokeOneNamesrv(ctx context.Context, addr string, left int, build func(*command)) (reply, error) {
	if d, ok := ctx.Deadline(); ok {
		share := time.Until(d) / time.Duration(left)
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, share)
		defer cancel()
	}
	var cmd command
	build(&cmd)
	return c.invoke(ctx, addr, &cmd)
}

// isDefinitive reports whether err is an error response that every name server would give. Errors
// from a name server that is starting (code 1, "name server not ready"), busy or shutting down are
// not definitive.
func isDefinitive(err error) bool {
	var r *ResponseError
	if !errors.As(err, &r) {
		return false
	}
	switch r.Code {
	case CodeSystemError, CodeSystemBusy, CodeServiceNotAvailable, CodeGoAway:
		return false
	}
	return true
}
