package session

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// byPassword accepts any client with the password "right".
type byPassword struct{}

func (byPassword) Authenticate(r *auth.Request) (auth.Identity, auth.Result) {
	if string(r.Password) != "right" {
		return auth.Identity{}, auth.WrongPassword
	}
	return auth.Identity{Principal: r.Username}, auth.Allowed
}

func withPassword(password string) func(*mqtt.Connect) {
	return func(p *mqtt.Connect) {
		p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte("user"), true, []byte(password)
	}
}

// Connections are limited per address and per user. A takeover does not count as an additional
// connection.
func TestConnectionsOfOneAddressAndUser(t *testing.T) {
	for name, quota := range map[string]func(*Limits){
		"address": func(l *Limits) { l.Address.Connections = 2 },
		"user":    func(l *Limits) { l.User.Connections = 2 },
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t, func(b *broker) { b.auth = byPassword{}; quota(&b.limits) })
			login := withPassword("right")
			b.connect(mqtt.V5, "a", login)
			c, _ := b.connect(mqtt.V5, "c", login)
			b.connect(mqtt.V5, "a", login)
			if _, ack := b.tryConnect(mqtt.V5, "d", login); ack.Code != mqtt.QuotaExceeded {
				t.Errorf("the third client got CONNACK %v", ack.Code)
			}
			c.gone()
			b.connect(mqtt.V5, "d", login)
		})
	}
}

// After too many consecutive failures, the next attempt is refused even with the right password. An
// earlier success resets the count, and other users at the address are not affected.
func TestFailedLogins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, func(b *broker) { b.auth = byPassword{}; b.limits.FailedLogins = 3 })
		fail := func(want mqtt.ReasonCode) {
			t.Helper()
			if _, ack := b.tryConnect(mqtt.V5, "a", withPassword("wrong")); ack.Code != want {
				t.Errorf("a wrong password got CONNACK %v, want %v", ack.Code, want)
			}
		}
		for range 2 {
			fail(mqtt.BadUserNameOrPassword)
			fail(mqtt.BadUserNameOrPassword)
			b.connect(mqtt.V5, "a", withPassword("right"))
		}
		for range 4 { // the fourth attempt is the first one that triggers the rate limit
			fail(mqtt.BadUserNameOrPassword)
		}
		if _, ack := b.tryConnect(mqtt.V5, "a", withPassword("right")); ack.Code != mqtt.ConnectionRateExceeded {
			t.Errorf("the right password got CONNACK %v", ack.Code)
		}
		b.connect(mqtt.V5, "b", withPassword("right"), func(p *mqtt.Connect) { p.Username = []byte("neighbor") })
	})
}

// The devices that share a user name are told apart by their client IDs and passwords.
func TestFailedLoginsOfFleet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, func(b *broker) { b.auth, b.limits.FailedLogins, b.limits.FleetUser = byPassword{}, 3, "user" })
		for _, id := range []string{"good", "stale-0"} {
			var last mqtt.ReasonCode
			for i := range 20 {
				_, ack := b.tryConnect(mqtt.V5, fmt.Sprint("stale-", i%2), withPassword("old"))
				last = ack.Code
			}
			if last != mqtt.ConnectionRateExceeded {
				t.Errorf("a stale device got CONNACK %v", last)
			}
			b.connect(mqtt.V5, id, withPassword("right"))
		}
	})
}

// A SCRAM client needs no user name in its CONNECT, so the name in its first message counts.
func TestFailedScramLogins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, scramUsers(t), func(b *broker) { b.limits.FailedLogins = 3 })
		for range 4 {
			b.scramConnect("deleted", "stale")
		}
		_, ack := b.tryConnect(mqtt.V5, "c", func(p *mqtt.Connect) {
			p.HasAuthMethod, p.AuthMethod, p.AuthData = true, []byte(auth.ScramSHA256), []byte("n,,n=deleted,r=nonce")
		})
		if ack.Code != mqtt.ConnectionRateExceeded {
			t.Errorf("the stale device got CONNACK %v", ack.Code)
		}
		if _, ack := b.scramConnect("bob", "s3cret"); ack.Code != mqtt.Success {
			t.Errorf("another user got CONNACK %v", ack.Code)
		}
	})
}

// A client that exceeds the publish rate limit is throttled without losing messages.
func TestPublishThrottling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, runningClock, func(b *broker) { b.limits.PublishRate = 500 })
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribe("t", 0)
		pub, _ := b.connect(mqtt.V5, "pub")
		for range 600 {
			pub.publish("t", "x", 0, 0)
		}
		for range 600 {
			sub.wantPublish("t", "x", 0)
		}
	})
}
