package session

import (
	"context"
	"iter"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestIDRule(t *testing.T) {
	for _, tt := range []struct {
		name    string
		request idRequest
		want    idDecision
	}{
		{"an unused ID", idRequest{}, idAllowed},
		{"another's session", idRequest{owner: protected}, idOfOwner},
		{"another's name", idRequest{namesake: protected}, idOfNamesake},
		{"another's name and session", idRequest{namesake: protected, owner: protected}, idOfNamesake},
		{"resuming under another's name", idRequest{resumes: true, namesake: protected}, idAllowed},
		{"a given ID beats all", idRequest{isGiven: true, namesake: protected, owner: protected}, idAllowed},
		{"an heir", idRequest{inherits: true, owner: protected}, idAllowed},
		{"an heir under another's name", idRequest{inherits: true, namesake: protected}, idOfNamesake},
		{"an unknown owner", idRequest{owner: maybeProtected}, idNeedsUserList},
		{"an unknown name", idRequest{namesake: maybeProtected}, idNeedsUserList},
		{"a known owner needs no list", idRequest{namesake: maybeProtected, owner: protected}, idOfOwner},
		{"resuming needs no list", idRequest{resumes: true, namesake: maybeProtected}, idAllowed},
		{"an heir needs no list", idRequest{inherits: true, owner: maybeProtected}, idAllowed},
	} {
		if got := tt.request.decide(); got != tt.want {
			t.Errorf("%s: got decision %d, want %d", tt.name, got, tt.want)
		}
	}
}

// isolateIDs turns the rule on, with the given stored users. Any name can still log in.
func (b *broker) isolateIDs(names ...string) *users.List {
	list, err := users.Open(users.Options{Now: b.clock.now})
	testutil.Must(b.t, err)
	b.enroll(list, names...)
	b.m.opts.IsolateUsers, b.m.opts.Users = true, list
	method := auth.Method{Name: auth.LoginUsers, Authenticator: auth.NewUsers(list, "")}
	b.m.opts.Chains = map[string]*auth.Chain{"tcp": auth.NewChain(method)}
	return list
}

func (b *broker) enroll(list *users.List, names ...string) {
	for _, name := range names {
		_, err := list.Set(b.t.Context(), []users.Change{{Name: name}})
		testutil.Must(b.t, err)
	}
}

func (b *broker) deleteUser(list *users.List, name string) {
	_, err := list.Delete(b.t.Context(), []string{name})
	testutil.Must(b.t, err)
}

// visit connects and disconnects, and reports whether a session was resumed.
func (b *broker) visit(id, user string, want mqtt.ReasonCode, change ...func(*mqtt.Connect)) bool {
	b.t.Helper()
	cl, ack := b.tryConnect(mqtt.V5, id, append(change, as(user))...)
	if ack.Code != want {
		b.t.Fatalf("%q with the ID %q got %v, want %v", user, id, ack.Code, want)
	}
	if want == mqtt.NotAuthorized && cl.c.holding() != holdsNothing {
		b.t.Errorf("the refused CONNECT of %q has claimed the ID %q", user, id)
	}
	cl.gone()
	return ack.SessionPresent
}

// storeSession creates an offline session as an import does, for an owner who cannot log in.
func (b *broker) storeSession(id, owner string) {
	b.t.Helper()
	_, err := b.store.Connect(&store.Change{Kind: store.Connect, Client: id, Principal: owner, Expiry: 3600})
	testutil.Must(b.t, err)
	detach := &store.Change{Kind: store.Detach, Client: id, Expiry: 3600, ExpiresAt: b.m.Now().Add(time.Hour).UnixMilli()}
	_, err = store.Await(func(done store.Completion) { b.store.Change(detach, done, 0) })
	testutil.Must(b.t, err)
}

func TestIDOfUnprotectedSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		b.isolateIDs("app", "pump")
		for i, owner := range []string{"", "removed", store.Importing, store.AnyUser} {
			id := strconv.Itoa(i)
			b.storeSession(id, owner)
			if adopted := b.visit(id, "pump", mqtt.Success, keep); adopted != (owner == "" || owner == store.AnyUser) {
				t.Errorf("the session of %q was adopted: %t", owner, adopted)
			}
			b.visit(id, "app", mqtt.NotAuthorized)
		}

		b.visit("expires", "app", mqtt.Success, keep)
		b.clock.move(2 * time.Hour)
		b.visit("expires", "pump", mqtt.Success)

		b.visit("app", "app", mqtt.Success, keep)
		b.m.opts.NoAuth = true
		b.visit("app", "", mqtt.Success)
	})
}

func TestIDThatBecomesAName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		b.isolateIDs("fleet", "meter")
		b.visit("other", "meter", mqtt.Success)
		b.visit("meter", "fleet", mqtt.Success)
		b.visit("meter", "", mqtt.Success)

		b.visit("meter", "meter", mqtt.Success)
		b.clock.move(1000 * time.Hour)
		b.ticks(2)
		b.crash()
		b.isolateIDs("fleet", "meter")
		b.visit("meter", "fleet", mqtt.NotAuthorized, keep)
		b.visit("meter", "", mqtt.NotAuthorized)
		if n := b.store.CountSessions(); n != 0 {
			t.Errorf("%d sessions are counted", n)
		}

		// A new holder of the name starts over.
		list := b.m.opts.Users
		b.deleteUser(list, "meter")
		b.enroll(list, "meter")
		b.visit("meter", "fleet", mqtt.Success)
		b.visit("meter", "meter", mqtt.Success)
		b.visit("meter", "fleet", mqtt.NotAuthorized)
	})
}

// After a shutdown, a CONNECT cancels the will of a clean session.
func TestIDWithPendingWill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, func(b *broker) { b.caps.Will, b.grace = true, time.Minute })
		b.connect(mqtt.V5, "backend", as("app"), func(p *mqtt.Connect) {
			p.HasWill, p.Will.Topic, p.Will.Payload = true, []byte("state"), []byte("offline")
		})
		b.restart()
		b.isolateIDs("app", "pump")
		watcher, _ := b.connect(mqtt.V5, "watcher")
		watcher.subscribe("state", 0)

		b.visit("backend", "pump", mqtt.NotAuthorized)
		b.clock.move(2 * time.Minute)
		watcher.wantPublish("state", "offline", 0)
		b.visit("backend", "pump", mqtt.Success)
	})
}

// laggingUsers is a users.Cluster whose state the test sets.
type laggingUsers struct {
	hasList, isCurrent bool
	err                error
	merge              func() // runs once, at the next CatchUp
}

func (l *laggingUsers) HasList() bool                               { return l.hasList }
func (*laggingUsers) AllSupportUsers() bool                         { return true }
func (*laggingUsers) Write(context.Context, iter.Seq[[]byte]) error { return nil }

func (l *laggingUsers) CatchUp(context.Context, bool) (bool, error) {
	if merge := l.merge; merge != nil {
		l.merge = nil
		merge()
	}
	return l.isCurrent, l.err
}

func TestIDWithoutCurrentUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, others := newBroker(t), &laggingUsers{}
		list := b.isolateIDs()
		b.visit("backend", "app", mqtt.Success, keep)
		list.Join(others)

		b.visit("backend", "pump", mqtt.ServerUnavailable)
		b.visit("unused", "pump", mqtt.Success)
		b.visit("pump", "pump", mqtt.Success)
		b.visit("", "pump", mqtt.Success)

		others.hasList = true
		for _, err := range []error{store.ErrUnavailable, nil} {
			others.err = err
			b.visit("backend", "pump", mqtt.ServerUnavailable)
			b.visit("unused", "pump", mqtt.Success)
		}

		others.isCurrent, others.merge = true, func() { b.enroll(list, "app") }
		b.visit("backend", "pump", mqtt.NotAuthorized)
		if !b.visit("backend", "app", mqtt.Success, keep) {
			t.Error("the owner has lost its session")
		}
	})
}

// A node whose view lacks the owner's session accepts a clean CONNECT without waiting. The session
// log then rejects it.
func TestIDAnnouncedOnAnotherNode(t *testing.T) {
	for name, change := range map[string]func(*mqtt.Connect){"clean": func(*mqtt.Connect) {}, "persistent": keep} {
		testutil.Simulate(t, name, func(t *testing.T) {
			c := newCluster(t, 2)
			owner, _ := c.nodes[0].connect(mqtt.V5, "backend", as("app"), change)
			c.nodes[1].Announce("backend", "pump")
			owner.nothing()
			c.nodes[1].Gone("backend")
			owner.nothing()
			owner.subscribe("t", 1)
		})
	}
}
