package auth

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Only nil allows. A function that has not decided leads to a retry instead of a refusal.
func TestFunctionResults(t *testing.T) {
	for name, tt := range map[string]struct {
		f    func(context.Context) error
		want Result
		hint string
	}{
		"nil":              {func(context.Context) error { return nil }, Allowed, ""},
		"an error":         {func(context.Context) error { return errors.New("no") }, NotAuthorized, "has returned this error"},
		"a panic":          {func(context.Context) error { panic("oops") }, NotAuthorized, "has returned this error"},
		"unavailable":      {func(context.Context) error { return ErrFunctionUnavailable }, HookUnavailable, "could not decide"},
		"its own deadline": {func(context.Context) error { return context.DeadlineExceeded }, HookUnavailable, "within 5s"},
		"our deadline":     {func(ctx context.Context) error { <-ctx.Done(); return errors.New("aborted") }, HookUnavailable, "within 5s"},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			login := LoginBy(func(ctx context.Context, _ *Request) error { return tt.f(ctx) })
			who, got := login.Authenticate(request("c", "ann:s3cret"))
			if got != tt.want || (who.Principal == "ann") != (got == Allowed) || !strings.Contains(HintOf(who.Err, ""), tt.hint) {
				t.Errorf("Authenticate: %v, %+v", got, who)
			}

			var log testutil.LogBuffer
			authorizer := AuthorizeBy(func(ctx context.Context, _ AuthzRequest) error { return tt.f(ctx) }, log.Logger())
			result, err := authorizer.Authorize(t.Context(), &AuthzRequest{Client: request("c", "ann")})
			if result.Allowed != (tt.want == Allowed) || (err != nil) != (tt.want == HookUnavailable) {
				t.Errorf("Authorize: %+v, %v", result, err)
			}
			if log.HasLine("has denied access") != (tt.want == NotAuthorized) {
				t.Errorf("the log is %q", log.String())
			}
		})
	}
}

func TestCanceledAuthorizationIsNotADenial(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	authorizer := AuthorizeBy(func(context.Context, AuthzRequest) error {
		cancel()
		return errors.New("aborted")
	}, slog.New(slog.DiscardHandler))
	if result, err := authorizer.Authorize(ctx, &AuthzRequest{Client: &Request{}}); result.Allowed || err == nil {
		t.Errorf("%+v, %v", result, err)
	}
}

// The broker reuses a packet's buffer, while a function may keep its arguments.
func TestFunctionsMayKeepTheirArguments(t *testing.T) {
	buffer := []byte("s3cret")
	var password []byte
	var topic string
	LoginBy(func(_ context.Context, r *Request) error { password = r.Password; return nil }).Authenticate(&Request{Password: buffer})
	authorizer := AuthorizeBy(func(_ context.Context, q AuthzRequest) error { topic = q.Topic; return nil }, slog.New(slog.DiscardHandler))
	_, err := authorizer.Authorize(t.Context(), &AuthzRequest{Client: &Request{}, Topic: unsafe.String(&buffer[0], len(buffer))})
	testutil.Must(t, err)

	clear(buffer)
	if string(password) != "s3cret" || topic != "s3cret" {
		t.Errorf("the password has become %q, and the topic %q", password, topic)
	}
}

// While a function hangs, further calls time out. Full service returns when it does, whatever
// became of the clients that waited.
func TestFunctionRecoversFromHanging(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		login := loginFunction{make(calls, 1), func(context.Context, *Request) error { testutil.Hold(t, release); return nil }}
		for _, hint := range []string{"has to decide within", "1 calls of the program's function"} {
			if who, got := login.Authenticate(&Request{}); got != HookUnavailable || !strings.Contains(HintOf(who.Err, ""), hint) {
				t.Errorf("got %v with the hint %q, want %q", got, HintOf(who.Err, ""), hint)
			}
		}

		time.AfterFunc(time.Second, func() { close(release) })
		for i, want := range []Result{Busy, Allowed, Allowed} {
			r := &Request{WaitUntil: time.Now().Add(time.Minute), Gone: func() bool { return i == 0 }}
			if _, got := login.Authenticate(r); got != want {
				t.Errorf("login %d: got %v, want %v", i, got, want)
			}
		}
	})
}
