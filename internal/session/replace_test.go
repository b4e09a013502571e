package session

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func as(name string) func(*mqtt.Connect) {
	return func(p *mqtt.Connect) { p.HasUsername, p.Username = name != "", []byte(name) }
}

// Who logs in gets a client id whose session another user has left, and begins with nothing; a client that is connected keeps its own, and so does a user's session from
// those who do not log in.
func TestOtherUsersSession(t *testing.T) {
	for _, clean := range []bool{false, true} {
		log := &lines{}
		b := newBroker(t, logTo(log))
		old, _ := b.connect(mqtt.V5, "device", keep, as("alice"))
		old.subscribe("x", 1)
		if _, ack := b.tryConnect(mqtt.V5, "device", as("bob")); ack.Code != mqtt.NotAuthorized {
			t.Fatalf("CONNACK %v while connected", ack.Code)
		}
		old.gone()
		if _, ack := b.tryConnect(mqtt.V5, "device"); ack.Code != mqtt.NotAuthorized {
			t.Fatalf("CONNACK %v without login", ack.Code)
		}
		if old, ack := b.connect(mqtt.V5, "device", keep, as("alice")); !ack.SessionPresent {
			t.Fatal("alice's session is gone")
		} else {
			old.gone()
		}
		log.take()
		next, ack := b.connect(mqtt.V5, "device", keep, as("bob"), func(p *mqtt.Connect) { p.CleanStart = clean })
		if ack.SessionPresent {
			t.Fatal("bob has got alice's session")
		}
		log.wantLine(t, "level=INFO", "client=device", "user=bob", "owner=alice")
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("x", "for alice", 1)
		next.nothing()
		next.gone()
		if _, ack := b.connect(mqtt.V5, "device", keep, as("bob")); !ack.SessionPresent {
			t.Fatal("bob's session was not kept")
		}
	}
}

// Where nobody can log in any more, everybody may end what users have left.
func TestLoginSwitchedOff(t *testing.T) {
	b := newBroker(t)
	old, _ := b.connect(mqtt.V311, "device", keep, as("alice"))
	old.gone()
	b.m.opts.NoLogin = true
	if _, ack := b.connect(mqtt.V311, "device", keep); ack.SessionPresent {
		t.Fatal("the session of a user goes on without one")
	}
}

// The same at another node, and when the node of the session has died.
func TestOtherUsersSessionInACluster(t *testing.T) {
	c := newCluster(t, 2)
	a, b := c.nodes[0], c.nodes[1]
	old, _ := a.connect(mqtt.V5, "device", keep, as("alice"))
	for v, deadline := mqtt.NotAuthorized, time.Now().Add(quiet); time.Now().Before(deadline); {
		if _, ack := b.tryConnect(mqtt.V5, "device", keep, as("bob")); ack.Code != v {
			t.Fatalf("CONNACK %v while connected", ack.Code)
		}
	}
	old.gone()
	b.connectSoon("device", "bob").gone()
	b.connectSoon("device", "carol")
	b.kill()
	a.connectSoon("device", "dave")
}

// connectSoon connects once the node has heard that the client is not connected elsewhere, and wants a new session.
func (p *process) connectSoon(id, user string) *client {
	p.t.Helper()
	for deadline := time.Now().Add(testutil.Timeout); ; {
		cl, ack := p.tryConnect(mqtt.V5, id, keep, as(user))
		if ack.Code == mqtt.Success && !ack.SessionPresent {
			return cl
		}
		if ack.Code != mqtt.NotAuthorized || time.Now().After(deadline) {
			p.t.Fatalf("CONNACK %v, session present %v", ack.Code, ack.SessionPresent)
		}
	}
}
