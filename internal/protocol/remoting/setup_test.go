package remoting

import (
	"context"
	"errors"
)

// The product never makes the requests in this file. The tests of this package use them to prepare
// and change the state of a server.

const (
	codePutKV              int32 = 100
	codeDeleteKV           int32 = 102
	codeDeleteTopic        int32 = 215
	codeDeleteTopicNamesrv int32 = 216
)

// SendSync is the blocking form of Send. It uses the deadline of ctx, but waits no longer than
// Options.RequestTimeout.
func (c *Client) SendSync(ctx context.Context, addr string, r *SendRequest) (SendResult, error) {
	return await(ctx, addr, func(done func(SendResult, error)) (*conn, int32) {
		var cmd command
		r.fill(&cmd)
		return c.submit(addr, LinkSend, &cmd, &pending{deadline: c.deadline(ctx, 0), send: done})
	})
}

// PutKV writes a key to every name server. Name servers do not replicate to each other, so after an
// error some of them may have the new value.
func (c *Client) PutKV(ctx context.Context, namespace, key, value string) error {
	return wrapKV("put", namespace, key, c.invokeAllNamesrv(ctx, func(cmd *command) {
		cmd.code = codePutKV
		cmd.str("namespace", namespace)
		cmd.str("key", key)
		cmd.str("value", value)
	}))
}

// DeleteKV deletes a key from every name server. Deleting a key that does not exist is not an
// error.
func (c *Client) DeleteKV(ctx context.Context, namespace, key string) error {
	return wrapKV("delete", namespace, key, c.invokeAllNamesrv(ctx, func(cmd *command) {
		cmd.code = codeDeleteKV
		cmd.str("namespace", namespace)
		cmd.str("key", key)
	}))
}

// DeleteTopic deletes a topic from a broker. Its route remains until DeleteTopicRoute is called.
func (c *Client) DeleteTopic(ctx context.Context, addr, topic string) error {
	cmd := command{code: codeDeleteTopic}
	cmd.str("topic", topic)
	_, err := c.invoke(ctx, addr, &cmd)
	return wrapTopic("delete", topic, err)
}

// DeleteTopicRoute deletes a topic from every name server.
func (c *Client) DeleteTopicRoute(ctx context.Context, topic string) error {
	return wrapTopic("delete route", topic, c.invokeAllNamesrv(ctx, func(cmd *command) {
		cmd.code = codeDeleteTopicNamesrv
		cmd.str("topic", topic)
	}))
}

// invokeAllNamesrv sends a request to every name server, because they do not replicate to each
// other. It tries all of them, and joins the errors.
func (c *Client) invokeAllNamesrv(ctx context.Context, build func(*command)) error {
	if len(c.opts.Namesrv) == 0 {
		return notSent("name server", errNoNamesrv)
	}
	var errs []error
	for i, addr := range c.opts.Namesrv {
		if _, err := c.invokeOneNamesrv(ctx, addr, len(c.opts.Namesrv)-i, build); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
