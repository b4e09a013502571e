package admin

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/receipt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// IDPlaceholder stands for the random ID of a request.
const IDPlaceholder = "{id}"

// Request is a command whose reply the caller waits for.
//
// A reply has to repeat the request's ID, in its correlation data or in its topic. The caller
// neither chooses nor knows that ID in advance, so it gets no message that was not meant for it.
type Request struct {
	Message // Retain and Expiry are ignored
	Timeout time.Duration
	Client  string // if not empty, only this client's reply counts
	// IDInPayload also replaces the first IDPlaceholder in the payload, if ResponseTopic has one.
	IDInPayload bool
	// AnyReply accepts a reply without the ID. Only a caller that may read all topics may set it.
	AnyReply bool
	// Park is called before the request waits, and reports whether its connection may stay open.
	Park func() bool
}

// Reply is the answer to a Request.
type Reply struct {
	Topic      string             `json:"topic" doc:"The topic of the reply."`
	Payload    string             `json:"payload" doc:"The whole payload of the reply."`
	Encoding   string             `json:"encoding" enum:"text,base64" doc:"The encoding of payload, which is base64 unless the payload is UTF-8."`
	Client     string             `json:"client,omitempty" doc:"The ID of the client that replied, if it is known."`
	Properties *MessageProperties `json:"properties,omitempty" doc:"The MQTT 5 properties of the reply, if there are any."`
}

// Outcome describes the command of a request that got no reply.
type Outcome struct {
	MayHaveArrived *bool  `json:"mayHaveArrived,omitempty" doc:"Set if POST /request got no reply. False only if it is certain that the command has not been sent and never will be. If the request names a client that has a session here, this assumes that no other client passes commands on to it."`
	Position       string `json:"position,omitempty" doc:"The position of that command, if it is known to be stored."`
}

// call is a Request in progress.
type call struct {
	*Request
	id          string
	command     *store.Message
	mayHaveSent func() bool
	offline     *store.Session // in a cluster, the session of Client if it was offline at first

	position atomic.Pointer[string]
	ignored  atomic.Pointer[string] // the first client other than Client that has replied
	failed   chan error
	replied  chan *store.Record // receives nil if there was no memory for the reply
	start    []store.Position   // replies begin here
	bytes    int64              // its part of Options.RequestBytes; guarded by replies.mu
}

// Request publishes a command and waits for its reply. The command expires at the timeout. Its
// resources are held until ctx is done, which has to happen once the result has been passed on.
func (a *Admin) Request(ctx context.Context, r *Request) (*Reply, error) {
	requested := r.Topic // before its placeholder is filled in
	reply, err := a.sendAndAwaitReply(ctx, r)
	a.auditPublish(ctx, "request", requested, err)
	return reply, err
}

func (a *Admin) sendAndAwaitReply(ctx context.Context, r *Request) (*Reply, error) {
	c, err := a.newCall(r)
	if err != nil {
		return nil, err
	}
	if !r.Park() || !a.replies.admit(c) {
		a.replies.stats().RequestsRefused.Add(1)
		return nil, c.fail(false, &Error{
			Kind: Unavailable, Title: "too many requests are waiting",
			Hint: "try again, use more nodes, or raise memoryLimit and the open file limit",
		})
	}
	if !strings.Contains(r.ResponseTopic, c.id) && r.AnyReply {
		release, refusal := a.reserveReplies(ctx, c)
		if refusal != nil {
			a.replies.release(c)
			return nil, refusal
		}
		defer release()
	}
	var stopWatching func()
	c.mayHaveSent, stopWatching = a.opts.Sessions.WatchSends(c.command.Origin, r.Client)
	defer stopWatching()
	if r.Client != "" && a.opts.Cluster != nil {
		c.offline = a.loadOffline(r.Client)
	}
	c.command.Expires = a.opts.Sessions.Now().Add(r.Timeout).UnixMilli()
	go a.send(ctx, c) // the store may block for longer than the timeout
	// A message is still valid during the millisecond of its expiry.
	timeout := time.After(r.Timeout + time.Millisecond)
	select {
	case rec := <-c.replied:
		return c.describeReply(rec)
	case err := <-c.failed:
		return nil, err
	case <-timeout:
		return nil, a.explainTimeout(ctx, c)
	case <-ctx.Done():
	case <-a.replies.closed:
	}
	return nil, c.fail(true, &Error{Kind: Unavailable, Title: "the node has stopped waiting for the reply", Hint: retryHint})
}

// isRequestID reports whether correlation data has the form of a call's ID.
func isRequestID(b []byte) bool {
	const length, alphabet = 26, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567" // of rand.Text
	return len(b) == length && len(bytes.Trim(b, alphabet)) == 0
}

const retryHint = "repeat the request only if the device can safely get the command twice"

// newCall validates r, and fills in its placeholders.
func (a *Admin) newCall(r *Request) (c *call, err error) {
	c = &call{Request: r, id: rand.Text(), failed: make(chan error, 1), replied: make(chan *store.Record, 1)}
	r.ResponseTopic = cmp.Or(r.ResponseTopic, r.Topic+"/response")
	if err := checkRequestTopics(r); err != nil {
		return nil, err
	}
	if strings.Contains(r.ResponseTopic, IDPlaceholder) {
		fill := func(text string) string { return strings.Replace(text, IDPlaceholder, c.id, 1) }
		r.Topic, r.ResponseTopic, r.AnyReply = fill(r.Topic), fill(r.ResponseTopic), true
		if r.IDInPayload {
			r.Payload = []byte(fill(string(r.Payload)))
		}
	}
	r.Retain, r.correlationData = false, []byte(c.id)
	c.command, err = a.encodeMessage(&r.Message)
	if err != nil {
		return nil, err
	}
	c.command.Origin = receipt.NewOrigin(r.Receipt)
	return c, nil
}

func checkRequestTopics(r *Request) error {
	invalid := func(name, hint string) error {
		return &Error{Kind: Invalid, Title: "invalid topic for a request", Detail: fmt.Sprintf("%.100q", name), Hint: hint}
	}
	for _, name := range []string{r.Topic, r.ResponseTopic} {
		switch {
		case !topic.ValidName(name) || !topic.Printable(name):
			return invalid(name, "use a topic without wildcards and control characters")
		case topic.TooDeep(name):
			return invalid(name, fmt.Sprintf("use a topic with at most %d levels", topic.MaxLevels))
		case !session.Publishable(name, "") || isDelayed(name):
			return invalid(name, "use a first-level topic that is not reserved")
		// each request would create a RocketMQ topic
		case strings.Contains(topic.First(strings.TrimPrefix(name, "/")), IDPlaceholder):
			return invalid(name, "put {id} below the first level")
		case strings.Contains(name, IDPlaceholder) && !strings.Contains(r.ResponseTopic, IDPlaceholder):
			return invalid(name, "put {id} into the response topic too")
		}
	}
	if r.Topic == r.ResponseTopic {
		return invalid(r.Topic, "use a response topic that differs from the topic of the command")
	}
	return nil
}

// send subscribes to the reply and then publishes the command. It releases the call when ctx is
// done, but not before the store has answered, so that an outage cannot pile up goroutines.
func (a *Admin) send(ctx context.Context, c *call) {
	err := store.CheckTopic(a.opts.Store, c.ResponseTopic)
	if err != nil {
		a.replies.release(c)
		c.failed <- c.fail(false, errForeignTopic(err))
		return
	}
	c.start, err = a.opts.Store.Watch(c.ResponseTopic)
	if err != nil {
		a.replies.release(c)
		c.failed <- c.fail(false, errStoreUnavailable(err))
		return
	}
	a.replies.expect(c)
	release := func() {
		a.replies.release(c)
		a.opts.Store.Unwatch(c.ResponseTopic)
	}
	defer func() { context.AfterFunc(ctx, release) }() // the request outlives this call
	if ctx.Err() != nil {
		return
	}
	command := *c.command // publishing may shorten its expiry, which another goroutine reads
	switch done, refusal := a.publish(&command); {
	case refusal == nil:
		c.position.Store(&done.Position)
	case refusal.Kind == Invalid:
		c.failed <- refusal
	default: // the store may have written a message that it could not confirm
		refusal.Hint = cmp.Or(refusal.Hint, retryHint)
		c.failed <- c.fail(true, refusal)
	}
}

// fail adds the outcome of the command to e.
func (c *call) fail(mayHaveArrived bool, e *Error) *Error {
	if at := c.position.Load(); at != nil {
		e.Position = *at
	}
	e.MayHaveArrived = &mayHaveArrived
	return e
}

func (c *call) describeReply(rec *store.Record) (*Reply, error) {
	if rec == nil {
		return nil, c.fail(true, &Error{
			Kind: Unavailable, Title: "the device has replied, but too many large replies are in flight",
			Hint: "send fewer requests at a time, or raise memoryLimit",
		})
	}
	r := &Reply{Topic: c.ResponseTopic, Client: rec.Publisher.Client, Properties: propertiesOf(rec.Forward, maxDetailPayload)}
	if utf8.Valid(rec.Payload) {
		r.Payload, r.Encoding = string(rec.Payload), "text"
	} else {
		r.Payload, r.Encoding = base64.StdEncoding.EncodeToString(rec.Payload), "base64"
	}
	return r, nil
}
