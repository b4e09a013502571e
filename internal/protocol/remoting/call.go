package remoting

import (
	"context"
	"fmt"
	"time"
)

// await submits a request and waits for its callback to deliver the result. If ctx is done first,
// the request is dropped.
func await[T any](ctx context.Context, addr string, submit func(done func(T, error)) (*conn, int32)) (T, error) {
	type outcome struct {
		value T
		err   error
	}
	if err := ctx.Err(); err != nil {
		var none T
		return none, notSent(addr, err)
	}
	ch := make(chan outcome, 1) // buffered, because the callback is called once and must not block
	cn, opaque := submit(func(v T, err error) { ch <- outcome{v, err} })
	select {
	case o := <-ch:
		return o.value, o.err
	case <-ctx.Done():
	}
	if cn != nil {
		cn.drop(opaque, ctx.Err())
	}
	o := <-ch
	return o.value, o.err
}

// call sends a request over LinkSend and waits for the response.
func (c *Client) call(ctx context.Context, addr string, cmd *command) (reply, error) {
	return c.callWithExtraTimeout(ctx, addr, cmd, 0)
}

// callWithExtraTimeout is like call, but extends the request timeout by extra.
func (c *Client) callWithExtraTimeout(ctx context.Context, addr string, cmd *command, extra time.Duration) (reply, error) {
	return await(ctx, addr, func(done func(reply, error)) (*conn, int32) {
		return c.submit(addr, LinkSend, cmd, &pending{deadline: c.deadline(ctx, extra), call: done})
	})
}

// deadline returns the current time plus RequestTimeout and the extra timeout, or the deadline of
// ctx if that is earlier.
func (c *Client) deadline(ctx context.Context, extra time.Duration) time.Time {
	own := time.Now().Add(c.opts.RequestTimeout + extra)
	if d, ok := ctx.Deadline(); ok && d.Before(own) {
		return d
	}
	return own
}

// invoke is like call, but also returns an error if the response does not indicate success.
func (c *Client) invoke(ctx context.Context, addr string, cmd *command) (reply, error) {
	r, err := c.call(ctx, addr, cmd)
	if err != nil {
		return reply{}, err
	}
	return r, r.err()
}

// invokeInt is like invoke, but returns the named numeric field of the response.
func (c *Client) invokeInt(ctx context.Context, addr string, cmd *command, name string) (int64, error) {
	r, err := c.invoke(ctx, addr, cmd)
	if err != nil {
		return 0, err
	}
	n, err := r.ext.int(name)
	if err != nil {
		return 0, fmt.Errorf("response from %s: %w", addr, err)
	}
	return n, nil
}
