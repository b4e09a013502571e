package auth

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/callback"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
)

const (
	functionTimeout = 5 * time.Second
	// maxCalls limits the goroutines of a function that never returns. Further calls wait.
	maxCalls = 4096
)

// ErrFunctionUnavailable is the error of a function that cannot decide.
var ErrFunctionUnavailable = errors.New("temporarily unavailable")

// calls is a semaphore for the running calls of one function of an embedding program.
type calls chan struct{}

// enter takes a slot. A CONNECT waits for it until r.WaitUntil, and any other call until ctx ends.
func (c calls) enter(ctx context.Context, r *Request) error {
	select {
	case c <- struct{}{}:
		return nil
	default:
	}

	var timeout <-chan time.Time
	if !r.WaitUntil.IsZero() {
		timeout = time.After(time.Until(r.WaitUntil))
	}
	select {
	case c <- struct{}{}:
		if r.IsGone() {
			<-c
			return ErrNoTurn
		}
		return nil
	case <-timeout:
		return ErrNoTurn
	case <-ctx.Done():
		return ctx.Err()
	}
}

// run returns the error with which f has denied access, or the reason why it has not decided.
func (c calls) run(ctx context.Context, r *Request, name string, f func(context.Context) error) (denial, undecided error) {
	if r.WaitUntil.IsZero() { // the wait counts toward the timeout
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, functionTimeout)
		defer cancel()
	}
	if err := c.enter(ctx, r); err != nil {
		return nil, &HintError{err, fmt.Sprintf("%d calls of the program's function %s are running; make it return sooner", cap(c), name)}
	}

	ctx, cancel := context.WithTimeout(ctx, functionTimeout)
	defer cancel()
	result := callback.Go(func() error {
		defer func() { <-c }() // not at the timeout, because f may still be running
		return f(ctx)
	})
	var err error
	select {
	case err = <-result:
	case <-ctx.Done():
		err = ctx.Err()
	}

	// An error after the end of ctx is probably caused by that, and must not count as a denial.
	wasInterrupted := ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded)
	switch {
	case err == nil:
		return nil, nil
	case errors.Is(err, ErrFunctionUnavailable):
		return nil, &HintError{err, "the program's function " + name + " could not decide; check the services that it depends on"}
	case wasInterrupted:
		return nil, &HintError{err, fmt.Sprintf("the program's function %s has to decide within %v", name, functionTimeout)}
	}
	return &HintError{err, "the program's function " + name + " has returned this error"}, nil
}

type loginFunction struct {
	calls
	f func(context.Context, *Request) error
}

// LoginBy returns a method that accepts a client under its user name if f returns nil. f may keep
// the request.
func LoginBy(f func(context.Context, *Request) error) Authenticator {
	return loginFunction{make(calls, maxCalls), f}
}

// Authenticate implements Authenticator.
func (l loginFunction) Authenticate(r *Request) (Identity, Result) {
	// f runs on another goroutine, and can outlast the packet that holds the password.
	own := *r
	own.Password, own.Gone = bytes.Clone(r.Password), nil

	denial, undecided := l.run(context.Background(), r, "Authenticate", func(ctx context.Context) error { return l.f(ctx, &own) })
	switch {
	case undecided != nil:
		return Undecided(undecided)
	case denial != nil:
		return Identity{Err: denial}, NotAuthorized
	}
	return Identity{Principal: r.Username}, Allowed
}

type authorizeFunction struct {
	calls
	f   func(context.Context, AuthzRequest) error
	log *throttle.Logger
}

// AuthorizeBy returns an Authorizer that allows a request if f returns nil.
func AuthorizeBy(f func(context.Context, AuthzRequest) error, log *slog.Logger) Authorizer {
	return authorizeFunction{make(calls, maxCalls), f, throttle.New(log, 10*time.Second, time.Now)}
}

// Name implements Authorizer.
func (authorizeFunction) Name() string { return "Options.Authorize" }

// Authorize implements Authorizer.
func (a authorizeFunction) Authorize(ctx context.Context, q *AuthzRequest) (AuthzResult, error) {
	own := *q
	own.Topic = strings.Clone(q.Topic) // the call can outlast the packet
	denial, undecided := a.run(ctx, q.Client, "Authorize", func(ctx context.Context) error { return a.f(ctx, own) })
	if denial != nil {
		a.log.Info("the function Authorize has denied access", "client", q.Client.ClientID, "topic", own.Topic, "err", denial)
	}
	return AuthzResult{Allowed: denial == nil && undecided == nil}, undecided
}

// Content is a message or a will that a client has sent.
type Content struct {
	Topic   string // without a $delayed prefix
	Payload []byte
	Forward []byte // see mqtt.Publish.Forward
	QoS     byte
	Retain  bool
	Will    bool
}

// Validator returns the reason to refuse a client's message, or else the reason why it has not
// decided. It may block until ctx is done, and must be safe for concurrent use.
type Validator func(ctx context.Context, client *Request, m *Content) (refusal, undecided error)

// ValidateBy returns a Validator that accepts a message if f returns nil. f gets a copy of the
// message.
func ValidateBy(f func(context.Context, *Request, *Content) error) Validator {
	running := make(calls, maxCalls)
	return func(ctx context.Context, client *Request, m *Content) (refusal, undecided error) {
		// f can outlast the packet, and must not be able to change what is stored.
		own := *m
		own.Topic, own.Payload, own.Forward = strings.Clone(m.Topic), bytes.Clone(m.Payload), bytes.Clone(m.Forward)
		return running.run(ctx, client, "Validate", func(ctx context.Context) error { return f(ctx, client, &own) })
	}
}
