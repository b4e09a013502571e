package session

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func as(name string) func(*mqtt.Connect) {
	return func(p *mqtt.Connect) { p.HasUsername, p.Username = name != "", []byte(name) }
}

// An authenticated user can take a client ID from another user's offline session, and starts with
// an empty session. A connected client keeps its ID, and an anonymous client cannot replace a
// user's session.
func TestOtherUsersSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, clean := range []bool{false, true} {
			log := &testutil.LogBuffer{}
			b := newBroker(t, logTo(log))
			old, _ := b.connect(mqtt.V5, "device", keep, as("alice"))
			old.subscribe("x", 1)
			if _, ack := b.tryConnect(mqtt.V5, "device", as("bob")); ack.Code != mqtt.NotAuthorized {
				t.Fatalf("CONNACK %v while connected", ack.Code)
			}
			old.gone()
			if _, ack := b.tryConnect(mqtt.V5, "device"); ack.Code != mqtt.NotAuthorized {
				t.Fatalf("CONNACK %v for an anonymous client", ack.Code)
			}
			if old, ack := b.connect(mqtt.V5, "device", keep, as("alice")); !ack.SessionPresent {
				t.Fatal("alice's session is gone")
			} else {
				old.gone()
			}
			log.Take()
			next, ack := b.connect(mqtt.V5, "device", keep, as("bob"), func(p *mqtt.Connect) { p.CleanStart = clean })
			if ack.SessionPresent {
				t.Fatal("bob resumed alice's session")
			}
			wantLine(t, log, "level=INFO", "client=device", "user=bob", "owner=alice")
			pub, _ := b.connect(mqtt.V5, "pub")
			pub.send("x", "for alice", 1)
			next.nothing()
			next.gone()
			if _, ack := b.connect(mqtt.V5, "device", keep, as("bob")); !ack.SessionPresent {
				t.Fatal("bob's session was not kept")
			}
		}
	})
}

// Once authentication is turned off, an anonymous client may replace a user's session.
func TestLoginSwitchedOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		old, _ := b.connect(mqtt.V311, "device", keep, as("alice"))
		old.gone()
		b.m.opts.NoAuth = true
		if _, ack := b.connect(mqtt.V311, "device", keep); ack.SessionPresent {
			t.Fatal("an anonymous client resumed a user's session")
		}
	})
}

// The rules for replacing another user's session also apply across nodes, and after the session's
// node has crashed.
func TestOtherUsersSessionInACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		a, b := c.nodes[0], c.nodes[1]
		old, _ := a.connect(mqtt.V5, "device", keep, as("alice"))
		for v, deadline := mqtt.NotAuthorized, time.Now().Add(quiet); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
			if _, ack := b.tryConnect(mqtt.V5, "device", keep, as("bob")); ack.Code != v {
				t.Fatalf("CONNACK %v while connected", ack.Code)
			}
		}
		old.gone()
		b.connectSoon("device", "bob").gone()
		b.connectSoon("device", "carol")
		b.kill()
		a.connectSoon("device", "dave")
	})
}

// connectSoon retries a CONNECT until the node has learned that the client is no longer connected
// elsewhere. It expects a new session.
func (p *process) connectSoon(id, user string) *client {
	p.t.Helper()
	for deadline := time.Now().Add(testutil.Timeout); ; time.Sleep(tickInterval) {
		cl, ack := p.tryConnect(mqtt.V5, id, keep, as(user))
		if ack.Code == mqtt.Success && !ack.SessionPresent {
			return cl
		}
		if ack.Code != mqtt.NotAuthorized || time.Now().After(deadline) {
			p.t.Fatalf("CONNACK %v, session present %v", ack.Code, ack.SessionPresent)
		}
	}
}
