package auth

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
)

// A login waits for its turn until its deadline, and no work is done for a client that has left.
func TestWaitForATurn(t *testing.T) {
	for name, occupied := range map[string]func(*testing.T) (a Authenticator, release func()){
		"hash": func(t *testing.T) (Authenticator, func()) {
			f := NewPasswordFile(mustParse(t, "ann:"+vectors()["pbkdf2"]))
			f.hashing = throttle.NewSemaphore(1, 10)
			f.hashing.Enter(time.Time{})
			return f, f.hashing.Leave
		},
		"shared limit": func(t *testing.T) (Authenticator, func()) {
			f, users := NewPasswordFile(mustParse(t, "ann:"+vectors()["pbkdf2"])), NewUsers(userMap{}, "")
			users.hashing = throttle.NewSemaphore(1, 10)
			f.ShareLimit(users)
			users.hashing.Enter(time.Time{})
			return f, users.hashing.Leave
		},
		"function": func(*testing.T) (Authenticator, func()) {
			l := loginFunction{make(calls, 1), func(ctx context.Context, _ *Request) error { return ctx.Err() }}
			l.calls <- struct{}{}
			return l, func() { <-l.calls }
		},
	} {
		for _, tt := range []struct {
			maxWait time.Duration
			gone    bool
			want    Result
		}{{time.Second, false, Busy}, {time.Hour, true, Busy}, {time.Hour, false, Allowed}} {
			synctest.Test(t, func(t *testing.T) {
				a, release := occupied(t)
				defer time.AfterFunc(time.Minute, release).Stop()
				_, got := a.Authenticate(&Request{
					HasUsername: true, Username: "ann", HasPassword: true, Password: []byte("s3cret"),
					WaitUntil: time.Now().Add(tt.maxWait), Gone: func() bool { return tt.gone },
				})
				if got != tt.want {
					t.Errorf("%s, %+v: got %v", name, tt, got)
				}
			})
		}
	}
}
