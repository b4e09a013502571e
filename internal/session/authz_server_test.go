package session

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// fakeAuthorizer is an authorization server that denies topics that begin with one of the prefixes
// in its denied field. It never denies the user "all".
type fakeAuthorizer struct {
	mu          sync.Mutex
	denied      []string
	abstain     bool
	unavailable bool
	asked       []string
	hold        chan struct{} // if not nil, responses wait until it is closed
	until       time.Duration
}

func (j *fakeAuthorizer) Name() string { return "http://authz/acl" }

func (j *fakeAuthorizer) Authorize(ctx context.Context, q *auth.AuthzRequest) (auth.AuthzResult, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.asked = append(j.asked, fmt.Sprintf("%s %s %d %s", q.Client.ClientID, q.Client.Username, q.Action, q.Topic))
	if hold := j.hold; hold != nil {
		j.mu.Unlock()
		select {
		case <-hold:
		case <-ctx.Done():
		}
		j.mu.Lock()
	}
	if j.unavailable || ctx.Err() != nil {
		return auth.AuthzResult{Allowed: true}, errors.New("no answer")
	}
	for _, word := range j.denied {
		if q.Client.Username != "all" && strings.HasPrefix(q.Topic, word) {
			return auth.AuthzResult{}, nil
		}
	}
	return auth.AuthzResult{Allowed: !j.abstain, Abstained: j.abstain, Until: time.Now().Add(j.until)}, nil
}

func (j *fakeAuthorizer) set(change func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	change()
}

func (j *fakeAuthorizer) takeRequests() []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	all := j.asked
	j.asked = nil
	return all
}

func authorizedBy(j auth.Authorizer) func(*broker) { return func(b *broker) { b.authorizer = j } }

// On every delivery path, a client receives messages only while the authorization server allows its
// filter. A revocation also applies to a connected client.
func TestAuthorizerControlsDeliveries(t *testing.T) {
	all := []string{"+", "$SYS", "/+"}
	for _, w := range deliveryPaths() {
		for _, c := range []struct {
			name          string
			before, after []string
		}{{"allowed", nil, nil}, {"denied", all, all}, {"withdrawn", nil, all}} {
			if c.before != nil && (strings.HasPrefix(w.name, "resent") || w.name == "late retained") {
				continue // with no permission, there would be no first delivery or no subscription
			}
			testutil.Simulate(t, w.name+", "+c.name, func(t *testing.T) {
				j := &fakeAuthorizer{denied: c.before}
				b := newBroker(t, meta, withP2P, authorizedBy(j))
				cl := w.send(b, w.topics, func() {
					j.set(func() { j.denied = c.after })
					b.m.reauthorizeDue(true)
				})
				if c.after == nil {
					cl.wantTopics(w.topics[:]...)
				} else {
					cl.wantTopics()
				}
			})
		}
	}
}

// A publish must be allowed by both the rules and the authorization server. While the server is
// unavailable, publishes without a cached decision fail, and no client gets a successful
// acknowledgment for them.
func TestAuthorizerControlsPublish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &fakeAuthorizer{denied: []string{"no"}, until: time.Hour}
		log := &testutil.LogBuffer{}
		b := newBroker(t, meta, authorizedBy(j), ruled(rulesOf(t, "user me", "topic write ok", "topic write no")), logTo(log))
		watch, _ := b.connect(mqtt.V5, "watch", as("all"))
		watch.subscribe("#", 1)
		me, _ := b.connect(mqtt.V5, "me", as("me"))
		j.takeRequests()
		me.send("ok", "1", 1)
		me.send("ok", "2", 1)
		me.publish("other", "", 1, 1) // the rules deny it, so the server is not asked
		me.wantAck(mqtt.PUBACK, 1, mqtt.NotAuthorized)
		log.Take()
		me.publish("no", "", 1, 1)
		me.wantAck(mqtt.PUBACK, 1, mqtt.NotAuthorized)
		wantLine(t, log, `msg="publish refused" reason="the client may not publish to this topic" client=me user=me`,
			"topic=no", "rule=http://authz/acl")
		if asked := strings.Join(j.takeRequests(), ", "); asked != "me me 1 ok, me me 1 no" {
			t.Errorf("unexpected requests: %s", asked)
		}
		watch.wantTopics("ok", "ok")

		j.set(func() { j.unavailable = true })
		me.publish("ok", "", 1, 2, func(p *mqtt.Publish) { p.Retain = false })
		me.wantAck(mqtt.PUBACK, 2, mqtt.Success) // the cached decision still applies
		watch.wantTopics("ok")
		log.Take()
		me.publish("no", "", 1, 3)
		me.wantAck(mqtt.PUBACK, 3, mqtt.ImplementationSpecific)
		wantLine(t, log, `msg="publish refused" reason="the authorization server is unavailable" client=me`, "topic=no", `err="no answer"`)
		me.publish("no", "", 0, 0)
		me.publish("no", "", 2, 4)
		me.wantAck(mqtt.PUBREC, 4, mqtt.ImplementationSpecific)
		j.set(func() { j.unavailable = false })
		old, _ := b.connect(mqtt.V311, "old", as("me"))
		j.set(func() { j.unavailable = true })
		old.publish("ok", "", 1, 1)
		old.wantClosed()
		if _, ack := b.tryConnect(mqtt.V5, "will", as("me"),
			withWill(0, func(w *mqtt.Will) { w.Topic = []byte("ok") })); ack.Code != mqtt.ServerUnavailable {
			t.Errorf("CONNECT with a will while the authorization server is unavailable: %v", ack.Code)
		}
		watch.nothing()
	})
}

// If the authorization server abstains, the rules decide, and without rules the request is denied.
// The server is not asked about permissions that come with the credentials.
func TestAuthorizerAbstains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, want := range map[string]mqtt.ReasonCode{"rules": mqtt.Success, "none": mqtt.NotAuthorized, "login": mqtt.Success} {
			j := &fakeAuthorizer{abstain: true}
			b := newBroker(t, authorizedBy(j), func(b *broker) {
				switch name {
				case "rules":
					b.rules = rulesOf(t)
				case "login":
					b.auth = withOwnRules{{Allow: true, Actions: acl.Publish | acl.Read, All: true, Source: "token"}}
				}
			})
			me, _ := b.connect(mqtt.V5, "me", as("all"))
			me.publish("a", "", 1, 1)
			me.wantAck(mqtt.PUBACK, 1, want)
			if code := me.subscribe("a", 0); code != want {
				t.Errorf("%s: SUBACK %v, want %v", name, code, want)
			}
			if asked := j.takeRequests(); name == "login" && asked != nil {
				t.Errorf("unexpected requests: %q", asked)
			}
		}
	})
}

// Each filter in a SUBSCRIBE is authorized separately. While the authorization server is
// unavailable, new subscriptions are refused, and a session with subscriptions cannot be resumed.
func TestAuthorizerControlsSubscribe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &fakeAuthorizer{denied: []string{"no"}}
		b := newBroker(t, authorizedBy(j))
		me, _ := b.connect(mqtt.V5, "me", as("me"), keep)
		filters := []mqtt.SubscribeFilter{
			{Filter: []byte("a"), QoS: 1}, {Filter: []byte("no/#")}, {Filter: []byte("$share/g/no")}, {Filter: []byte("b")},
		}
		wantCodes := func(want ...mqtt.ReasonCode) {
			t.Helper()
			me.packet(&mqtt.Subscribe{PacketID: 1, Filters: filters})
			ack := &mqtt.Suback{Type: mqtt.SUBACK}
			me.next(mqtt.SUBACK, ack)
			if !slices.Equal(ack.Codes, want) {
				t.Errorf("SUBACK %v, want %v", ack.Codes, want)
			}
		}
		wantCodes(1, mqtt.NotAuthorized, mqtt.NotAuthorized, 0)
		j.set(func() { j.unavailable = true })
		wantCodes(mqtt.ImplementationSpecific, mqtt.ImplementationSpecific, mqtt.ImplementationSpecific, mqtt.ImplementationSpecific)
		b.m.reauthorizeDue(true) // earlier decisions remain in effect
		pub, _ := b.connect(mqtt.V5, "pub", as("all"))
		j.set(func() { j.unavailable = false })
		pub.send("a", "m", 1)
		me.wantTopics("a")
		me.gone()
		j.set(func() { j.unavailable = true })
		if _, ack := b.tryConnect(mqtt.V5, "me", as("me"), keep); ack.Code != mqtt.ServerUnavailable {
			t.Errorf("CONNACK %v", ack.Code)
		}
		j.set(func() { j.unavailable = false })
		pub.send("a", "m", 1)
		again, ack := b.connect(mqtt.V5, "me", as("me"), keep)
		if !ack.SessionPresent {
			t.Error("the session is gone")
		}
		again.wantTopics("a")
	})
}

// Revoking a permission pauses an existing subscription, and restoring it resumes delivery. A will
// is not published if its permission was revoked.
func TestPeriodicReauthorization(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &fakeAuthorizer{}
		log := &testutil.LogBuffer{}
		b := newBroker(t, meta, authorizedBy(j), logTo(log), runningClock,
			func(b *broker) { b.reauthorizeInterval = 20 * time.Millisecond })
		me, _ := b.connect(mqtt.V5, "me", as("me"), withWill(0, func(w *mqtt.Will) { w.Topic = []byte("a/will") }))
		me.subscribe("a/#", 1)
		pub, _ := b.connect(mqtt.V5, "pub", as("all"))
		pub.subscribe("a/will", 1)
		allowed := func() bool { return len(me.c.authz.perms.Load().DeniedFilters()) == 0 }
		j.set(func() { j.denied = []string{"a"} })
		testutil.Eventually(t, "the permission is revoked", func() bool { return !allowed() && me.c.authz.remote.willDenied.Load() })
		wantLine(t, log, `msg="subscription refused"`, "filter=a/#", "rule=http://authz/acl")
		pub.send("a/1", "m", 1)
		j.set(func() { j.denied = nil })
		testutil.Eventually(t, "the permission is restored", func() bool { return allowed() && !me.c.authz.remote.willDenied.Load() })
		pub.send("a/2", "m", 1)
		me.wantTopics("a/2")
		j.set(func() { j.denied = []string{"a"} })
		testutil.Eventually(t, "the permission is revoked", func() bool { return me.c.authz.remote.willDenied.Load() })
		me.gone()
		pub.nothing()
	})
}

// ReauthorizeNow reauthorizes connected clients even if no interval is configured.
func TestReauthorizeNow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &fakeAuthorizer{}
		b := newBroker(t, authorizedBy(j))
		me, _ := b.connect(mqtt.V5, "me", as("me"))
		me.subscribe("a", 1)
		j.set(func() { j.denied = []string{"a"} })
		b.m.ReauthorizeNow()
		testutil.Eventually(t, "the permission is revoked", func() bool { return len(me.c.authz.perms.Load().DeniedFilters()) == 1 })
	})
}

// A client that waits for the authorization server does not block other clients, and ending its
// connection cancels the request.
func TestSlowAuthorizer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &fakeAuthorizer{}
		b := newBroker(t, authorizedBy(j))
		slow, _ := b.connect(mqtt.V5, "slow", as("me"))
		other, _ := b.connect(mqtt.V5, "other", as("me"))
		other.subscribe("a", 1)
		j.set(func() { j.hold = make(chan struct{}) })
		done := make(chan struct{})
		go func() {
			defer close(done)
			slow.publish("a", "m", 1, 1)
		}()
		testutil.WhenIdle(t, "the authorization server is asked", func() bool { return len(j.takeRequests()) > 0 })
		other.bytes([]byte{0xC0, 0})
		other.next(mqtt.PINGRESP, &pingreq{})
		b.m.RecheckLogins()
		slow.c.end(mqtt.AdministrativeAction, "test")
		<-done
		other.nothing()
	})
}
