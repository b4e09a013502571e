package session

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// granting is an authenticator that accepts any client with a user name. The credentials of the
// user "passing" expire, and those of the user "guest" can be revoked.
type granting struct {
	until time.Time
	gone  *atomic.Bool // revokes the credentials of "guest"
	early func()       // called before Authenticate returns
}

func (g granting) Authenticate(r *auth.Request) (auth.Identity, auth.Result) {
	who := auth.Identity{Principal: r.Username}
	switch r.Username {
	case "":
		return auth.Identity{Err: errors.New("no user name")}, auth.NotKnown
	case "passing":
		who.Expires = g.until
	case "guest":
		who.StillValid = func() bool { return !g.gone.Load() }
	}
	if g.early != nil {
		g.early()
	}
	return who, auth.Allowed
}

// A client is disconnected when its credentials expire or are revoked. Other clients are not
// affected.
func TestCredentialsExpireOrAreRevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, gone := &testutil.LogBuffer{}, new(atomic.Bool)
		b := newBroker(t, logTo(log))
		until := b.clock.now().Add(time.Hour)
		b.m.opts.Auth = granting{until: until, gone: gone}
		passing, _ := b.connect(mqtt.V5, "one", as("passing"))
		guest, _ := b.connect(mqtt.V5, "two", as("guest"))
		old, _ := b.connect(mqtt.V311, "three", as("guest"))
		stays, _ := b.connect(mqtt.V5, "four", as("resident"))

		b.m.ExpireLogins(until)
		b.m.RecheckLogins()
		passing.bytes([]byte{0xC0, 0})
		if r := <-passing.got; r.h.Type != mqtt.PINGRESP {
			t.Fatalf("got %v before the expiry, want PINGRESP", r.h.Type)
		}
		b.m.ExpireLogins(until.Add(time.Second))
		passing.wantDisconnect(mqtt.NotAuthorized)
		wantLine(t, log, `msg="client disconnected by the server" reason="the credentials have expired"`, "client=one", "user=passing")

		gone.Store(true)
		b.m.RecheckLogins()
		guest.wantDisconnect(mqtt.NotAuthorized)
		old.wantClosed()
		wantLine(t, log, `msg="client disconnected by the server" reason="the credentials are no longer valid"`, "client=two", "user=guest")
		stays.bytes([]byte{0xC0, 0})
		if r := <-stays.got; r.h.Type != mqtt.PINGRESP {
			t.Errorf("another user got %v", r.h.Type)
		}
		m := b.m
		b.stop()
		if n := len(m.expiries.due); n != 0 {
			t.Errorf("%d expiry times are still tracked", n)
		}
	})
}

// A client is refused if its credentials are revoked between authentication and the start of its
// session, so it cannot slip through during a file reload.
func TestCredentialsRevokedDuringConnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gone := new(atomic.Bool)
		b := newBroker(t)
		b.m.opts.Auth = granting{gone: gone, early: func() { gone.Store(true); b.m.RecheckLogins() }}
		if _, ack := b.tryConnect(mqtt.V5, "one", as("guest")); ack.Code != mqtt.NotAuthorized ||
			ack.Reason != credentialsRevoked().Reason {
			t.Errorf("CONNACK %v %q", ack.Code, ack.Reason)
		}
	})
}

// A refusal has the reason code, reason and hint of the authentication result.
// A login function or a server may accept any user name. A client must not use that to pass for the
// owner of the sessions that are being imported.
func TestReservedPrincipalsAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		b.m.opts.Auth = auth.LoginBy(func(context.Context, *auth.Request) error { return nil })
		for user, want := range map[string]mqtt.ReasonCode{
			"ann": mqtt.Success, store.Importing: mqtt.BadUserNameOrPassword, store.AnyUser: mqtt.BadUserNameOrPassword,
			store.ConsumerPrincipal: mqtt.BadUserNameOrPassword,
		} {
			_, ack := b.tryConnect(mqtt.V5, "", func(p *mqtt.Connect) { p.Username, p.HasUsername = []byte(user), true })
			if ack.Code != want {
				t.Errorf("%q got %v, want %v", user, ack.Code, want)
			}
			if err := auth.CheckUserName(user); (err == nil) != (want == mqtt.Success) {
				t.Errorf("adding %q to a password file: %v", user, err)
			}
		}
	})
}

func TestLoginRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for result, want := range map[auth.Result]mqtt.ReasonCode{
			auth.NotKnown: mqtt.BadUserNameOrPassword, auth.WrongPassword: mqtt.BadUserNameOrPassword,
		} {
			log := &testutil.LogBuffer{}
			b := newBroker(t, logTo(log))
			b.m.opts.Auth = refusing{result}
			if _, ack := b.tryConnect(mqtt.V5, "a"); ack.Code != want || ack.Reason != result.Reason() {
				t.Errorf("%v: CONNACK %v %q", result, ack.Code, ack.Reason)
			}
			wantLine(t, log, result.Reason(), result.Hint())
		}
	})
}
