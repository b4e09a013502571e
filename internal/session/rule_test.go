package session

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// knownUsers makes the ACL file the only source of permissions, so the broker knows what offline
// sessions may read.
func knownUsers(b *broker) {
	b.chains = map[string]*auth.Chain{"": auth.NewChain(auth.Method{Authenticator: &auth.Anonymous{TrustUsername: true}})}
}

func TestEveryUseOfTheRuleAgrees(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, knownUsers, ruled(rulesOf(t, "pattern readwrite %u/#", "pattern deny +/secret")))
		me, _ := b.connect(mqtt.V5, "me", as("me"), keep)
		me.subscribe("#", 1, func(f *mqtt.SubscribeFilter) { f.NoLocal = true })
		pub, _ := b.connect(mqtt.V5, "pub", as("all"))
		names := []string{"me/secret", "you/1", "me/1"}
		send := func() {
			for _, name := range names {
				pub.send(name, "m", 1)
			}
		}
		send()
		me.wantTopics("me/1")
		b.awaitDropped(drop.Denied, 2)
		me.gone()
		send()

		s, err := b.m.opts.Store.Load("me")
		testutil.Must(t, err)
		filters, wants := b.m.narrow(s, &s.Subscriptions[0])
		if !slices.Equal(filters, []string{"me/#"}) || wants(&store.Record{Topic: "me/1", Origin: xxhash.Sum64String("me")}) {
			t.Errorf("retention keeps %q, or the client's own messages", filters)
		}
		for _, name := range names {
			rec, want := &store.Record{Position: store.Position{Offset: 1000}, Topic: name, QoS: 1}, name == "me/1"
			_, _, unsent := b.m.Stored(s).Unsent(rec)
			_, _, ifUnknown := StoredWithoutNode(Options{})(s).Unsent(rec)
			if imported := b.m.Stored(s).UnsentImported(rec); unsent != want || imported != want || wants(rec) != want || !ifUnknown {
				t.Errorf("%s: backlog %v, imported %v, retention %v, without permissions %v", name, unsent, imported, wants(rec), ifUnknown)
			}
		}
		me, _ = b.connect(mqtt.V5, "me", as("me"), keep)
		me.wantTopics("me/1")
		b.awaitDropped(drop.Denied, 4)

		// a lagging client sees a message both live and in the log
		me.full.Store(true)
		send()
		send()
		me.gone()
		me, _ = b.connect(mqtt.V5, "me", as("me"), keep)
		me.wantTopics("me/1", "me/1")
		b.awaitDropped(drop.Denied, 8)
	})
}

func TestPermissionsOfOfflineSessions(t *testing.T) {
	chain := func(a auth.Authenticator) *auth.Chain { return auth.NewChain(auth.Method{Authenticator: a}) }
	for name, tt := range map[string]struct {
		user   string
		second auth.Authenticator
		rules  *acl.Rules // of the second listener
		want   string
	}{
		"open listener for others": {"me", &auth.Anonymous{}, nil, "a"},
		"open listener":            {"me", &auth.Certificate{}, nil, "abc"},
		"two files":                {"me", &auth.Certificate{}, rulesOf(t, "pattern read b"), "ab"},
		"credentials with rules":   {"me", everybody{}, rulesOf(t), "abc"},
		"no listener":              {"", &auth.Certificate{}, rulesOf(t, "pattern read b"), "ab"},
		"bridge":                   {store.ConsumerPrincipal, &auth.Anonymous{}, nil, "abc"},
		"imported":                 {store.AnyUser, &auth.Anonymous{}, nil, "abc"},
	} {
		m := new(Manager)
		m.opts = Options{
			Rules: rulesOf(t, "pattern read a"), Listeners: map[string]*Listener{"second": {Rules: tt.rules}},
			Chains: map[string]*auth.Chain{"tcp": chain(&auth.Certificate{}), "second": chain(tt.second)},
		}
		m.policies = newPolicies(&m.opts)
		s := m.Stored(&store.Session{Client: "c", Principal: tt.user, Subscriptions: []store.Subscription{{Filter: "#", QoS: 1}}})
		got := slices.DeleteFunc([]string{"a", "b", "c"}, func(name string) bool { return !s.MayReceive(name, "") })
		if strings.Join(got, "") != tt.want {
			t.Errorf("%s: may read %v, want %s", name, got, tt.want)
		}
		// With any doubt, the first messages might be ones that the session cannot read.
		m.opts.Limits.QueuedMessages = 5
		if limit := m.queueLimits()(s.Session); (limit == 5) != (tt.want == "a") {
			t.Errorf("%s: the store may apply the queue limit %d", name, limit)
		}
	}
}

// The session of a deleted user keeps the permissions and the queue limit that it had.
func TestSessionOfADeletedUserStaysBounded(t *testing.T) {
	m := new(Manager)
	m.opts = Options{
		Rules: rulesOf(t, "pattern read a"), Listeners: map[string]*Listener{"local": {}}, Limits: Limits{QueuedMessages: 5},
		Chains: map[string]*auth.Chain{
			"tcp":   auth.NewChain(auth.Method{Name: auth.LoginUsers, Authenticator: &auth.Signature{Username: "other"}}),
			"local": auth.NewChain(auth.Method{Name: auth.LoginAnonymous, Authenticator: &auth.Anonymous{}}),
		},
	}
	m.policies = newPolicies(&m.opts)
	s := m.Stored(&store.Session{Client: "c", Principal: "deleted", Subscriptions: []store.Subscription{{Filter: "#", QoS: 1}}})
	if !s.MayReceive("a", "") || s.MayReceive("b", "") {
		t.Error("the ACL file no longer applies")
	}
	if limit := m.queueLimits()(s.Session); limit != 5 {
		t.Errorf("the queue limit is %d", limit)
	}
}

// groupAuthorizer allows the topic t, except through the group "closed".
type groupAuthorizer struct{ revoked *atomic.Bool }

func (groupAuthorizer) Name() string { return "http://authz/acl" }

func (a groupAuthorizer) Authorize(_ context.Context, q *auth.AuthzRequest) (auth.AuthzResult, error) {
	return auth.AuthzResult{Allowed: q.Group != "closed" && q.Topic == "t" && (!q.Delivery || !a.revoked.Load())}, nil
}

func TestServerDecidesAboutGroupsAndResends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		var revoked atomic.Bool
		b := newBroker(t, authorizedBy(groupAuthorizer{&revoked}), func(b *broker) { b.checkDeliveries = true })
		me, _ := b.connect(mqtt.V5, "me", keep)
		got := []mqtt.ReasonCode{me.subscribe("t", 1), me.subscribe("$share/closed/t", 1), me.subscribe("$share/open/t", 1)}
		if !slices.Equal(got, []mqtt.ReasonCode{1, mqtt.NotAuthorized, 1}) {
			t.Fatalf("SUBACK %v", got)
		}
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "m", 1)
		me.wantPublish("t", "m", 1)
		me.wantPublish("t", "m", 1)
		me.gone()
		revoked.Store(true)
		me, _ = b.connect(mqtt.V5, "me", keep)
		b.awaitDropped(drop.DeniedByServer, 1)
		b.awaitDropped(drop.NoReader, 1)
		me.nothing()
	})
}
