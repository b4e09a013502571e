package admin_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/topictree"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// explain calls Explain and returns the cause.
func explain(t *testing.T, n *admintest.Node, topic, client string) (cause string) {
	t.Helper()
	e, err := n.Cluster().Explain(t.Context(), topic, client, "")
	if err != nil {
		t.Fatal(err)
	}
	if (e.Cause == "") != (e.Remedy == "") {
		t.Errorf("cause %q, remedy %q", e.Cause, e.Remedy)
	}
	return e.Cause
}

// refuseBob accepts every user except bob.
type refuseBob struct{}

// Authenticate implements auth.Authenticator.
func (refuseBob) Authenticate(r *auth.Request) (auth.Identity, auth.Result) {
	if r.Username == "bob" {
		return auth.Identity{}, auth.WrongPassword
	}
	return auth.Identity{Principal: r.Username}, auth.Allowed
}

func as(name string) func(*mqtt.Connect) {
	return func(p *mqtt.Connect) { p.HasUsername, p.Username = true, []byte(name) }
}

// Explain names each possible cause of a missing message, and reports no cause if delivery works.
func TestExplain(t *testing.T) {
	const topic = "fleet/7/set"
	publish := func(n *admintest.Node) { n.Connect("back end").Publish(topic, "on", 1) }
	subscribed := func(filters ...string) func(*admintest.Node) {
		return func(n *admintest.Node) {
			c := n.Connect("7")
			if len(filters) > 0 {
				c.TrySubscribe(1, filters...)
			}
			n.Connect("back end").Publish("other", "on", 1)
			n.Connect("back end 2").Publish(topic, "on", 1)
		}
	}
	for name, c := range map[string]struct {
		topic, client string
		do            func(*admintest.Node)
		want          string
	}{
		"no problem":                       {topic, "7", subscribed("fleet/+/set"), ""},
		"topic only":                       {topic, "", publish, ""},
		"a filter":                         {"fleet/+/set", "", nil, `"fleet/+/set" is a topic filter, not a topic name`},
		"a reserved topic":                 {"$SYS/a", "", nil, "clients may not publish to this topic"},
		"nothing published":                {"fleet/7/get", "", publish, "nothing was published to this topic since the node started"},
		"QoS 0 only":                       {topic, "", publishQoS0(topic), ""},
		"published with a trailing space":  {topic, "", publishQoS0(topic + " "), `"fleet/7/set " (only one of them has a trailing space)`},
		"published with a leading slash":   {topic, "", publishQoS0("/" + topic), `"/fleet/7/set" (only one of them has a leading slash)`},
		"published with a trailing slash":  {topic, "", publishQoS0(topic + "/"), `"fleet/7/set/" (only one of them has a trailing slash)`},
		"published in another case":        {topic, "", publishQoS0("Fleet/7/set"), `"Fleet/7/set" (topics are case-sensitive)`},
		"published with a typo":            {topic, "", publishQoS0("fleet/7/ste"), `"fleet/7/ste" (the spelling differs)`},
		"subscribed with a trailing space": {topic, "7", subscribed(topic + " "), `"fleet/7/set " (only one of them has a trailing space)`},
		"second denied topic": {
			"secret/b", "", func(n *admintest.Node) { c := n.Connect("7"); tryPublish(c, "secret/a"); tryPublish(c, "secret/b") },
			"the client may not publish to this topic (no matching rule)",
		},
		"second denied filter": {
			"secret/b", "7", func(n *admintest.Node) { n.Connect("7").TrySubscribe(1, "secret/a", "$share/g/secret/b") },
			"the client's subscription was refused",
		},
		"offline, QoS 0": {
			topic, "7", func(n *admintest.Node) { subscribeAndDisconnect(n, "7"); publishQoS0(topic)(n) }, "the last message had QoS 0",
		},
		"publish denied": {
			"secret/a", "", func(n *admintest.Node) { tryPublish(n.Connect("7"), "secret/a") },
			`a publish to this topic by client "7" was refused 0 s ago: `,
		},
		"unknown client": {topic, "7", publish, "no client with this ID has connected"},
		"disconnected": {
			topic, "7", func(n *admintest.Node) { publish(n); subscribeAndDisconnect(n, "7", noSession) },
			"the client disconnected 0 s ago",
		},
		"refused": {
			topic, "7", func(n *admintest.Node) { publish(n); connectRefused(t, n, "7") }, "the client was refused 0 s ago: ",
		},
		"no subscription": {topic, "7", subscribed(), "the client has no subscriptions"},
		"different level": {
			topic, "7", subscribed("fleet/+/temp"),
			`the topic matches none of the client's filters: fleet/+/temp (level 3 of the topic is "set", not "temp")`,
		},
		"leading slash": {
			topic, "7", subscribed("x", "/fleet/7/set"), "/fleet/7/set (only one of them has a leading slash), and 1 more",
		},
		"case":      {topic, "7", subscribed("Fleet/#"), "Fleet/# (topics are case-sensitive)"},
		"too short": {topic, "7", subscribed("fleet/+"), "fleet/+ (the filter ends after 2 levels, but the topic has 3"},
		"read denied": {"secret/b", "7", func(n *admintest.Node) {
			n.Connect("7").TrySubscribe(1, "#")
			n.Connect("all", as("all")).Publish("secret/b", "x", 1)
		}, "the client is not allowed to read this topic"},
		"subscription refused": {"secret/b", "7", func(n *admintest.Node) {
			n.Connect("7").TrySubscribe(1, "secret/b")
			n.Connect("all", as("all")).Publish("secret/b", "x", 1)
		}, "the client's subscription was refused 0 s ago"},
		"subscription refused, then disconnected": {"secret/b", "7", func(n *admintest.Node) {
			c := n.Connect("7", noSession)
			c.TrySubscribe(1, "secret/b")
			c.MustSend(&mqtt.Disconnect{})
			n.AwaitEnd("7")
			n.Connect("all", as("all")).Publish("secret/b", "x", 1)
		}, "the client's subscription was refused 0 s ago"},
		"offline": {
			topic, "7", func(n *admintest.Node) { publish(n); subscribeAndDisconnect(n, "7") },
			"the client is offline, so its messages are kept in its session",
		},
		"shared": {topic, "7", func(n *admintest.Node) {
			subscribed("$share/g/fleet/#")(n)
			n.Connect("8").TrySubscribe(1, "$share/g/fleet/#")
		}, "the client shares $share/g/fleet/# with other clients (1, including 8)"},
		"does not acknowledge": {
			topic, "7", func(n *admintest.Node) { n.Connect("7", receiveMaximumOne).TrySubscribe(1, "fleet/#"); publish(n) },
			"the client has too many unacknowledged messages (1)",
		},
		"duplicate client ID": {topic, "7", func(n *admintest.Node) {
			publish(n)
			for range 4 {
				n.Connect("7").TrySubscribe(1, "fleet/#")
			}
		}, "the session was taken over 3 times within a minute"},
		"client only": {"", "7", subscribed("a"), ""},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			n := admintest.Start(t, admintest.Options{Session: func(o *session.Options) {
				o.Auth = refuseBob{}
				rules, err := acl.Parse("acl.conf",
					[]byte("topic fleet/#\ntopic x\ntopic other\ntopic a\ntopic Fleet/#\ntopic /fleet/#\nuser all\ntopic #\n"))
				if err != nil {
					t.Fatal(err)
				}
				o.Rules = rules
			}})
			if c.do != nil {
				c.do(n)
			}
			got := ""
			testutil.Eventually(t, fmt.Sprintf("the cause is %q", c.want), func() bool {
				got = explain(t, n, c.topic, c.client)
				return strings.Contains(got, c.want) && (got == "") == (c.want == "")
			})
		})
	}
}

func publishQoS0(topic string) func(*admintest.Node) {
	return func(n *admintest.Node) {
		c := n.Connect("sensor")
		c.Publish(topic, "21.5", 0)
		c.Ping()
	}
}

// If the node would not have seen a QoS 0 message, it says so and names no cause.
func TestExplainUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		e, err := n.Cluster().Explain(t.Context(), strings.Repeat("a", topictree.MaxName+1), "", "")
		if err != nil || e.Cause != "" || !strings.Contains(e.Unknown, "QoS 0 messages are not stored") {
			t.Errorf("%+v, %v", e, err)
		}
	})
}

func receiveMaximumOne(p *mqtt.Connect) { p.ReceiveMaximum = 1 }

// subscribeAndDisconnect connects a client, subscribes it to fleet/#, and disconnects it.
func subscribeAndDisconnect(n *admintest.Node, id string, change ...func(*mqtt.Connect)) {
	c := n.Connect(id, change...)
	c.TrySubscribe(1, "fleet/#")
	c.MustSend(&mqtt.Disconnect{})
	n.AwaitEnd(id)
}

// connectRefused connects as a user that the node refuses.
func connectRefused(t *testing.T, n *admintest.Node, id string) {
	t.Helper()
	c := n.Dial()
	c.MustSend(&mqtt.Connect{Version: mqtt.V5, ClientID: []byte(id), HasUsername: true, Username: []byte("bob"), ReceiveMaximum: 1})
	if a := mqtttest.Await[mqtt.Connack](c); a.Code == mqtt.Success {
		t.Error("the connection was accepted")
	}
}

// tryPublish sends a publish that is expected to be refused.
func tryPublish(c *mqtttest.Client, topic string) {
	c.MustSend(&mqtt.Publish{PacketID: 7, QoS: 1, Topic: []byte(topic)})
	mqtttest.Await[mqtt.Ack](c)
}

// A store that accepts no messages is reported as the cause, regardless of the topic.
func TestExplainFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{Admin: func(o *admin.Options) {
			o.Accepting = func() error {
				return &health.Error{Problem: health.Problem{Text: "the disk is full: 1 byte is free", Hint: "free space"}}
			}
		}})
		n.Connect("back end").Publish("fleet/7/set", "on", 1)
		e, err := n.Cluster().Explain(t.Context(), "fleet/7/set", "", "")
		if err != nil || e.Cause != "this node is not accepting messages: the disk is full: 1 byte is free" || e.Remedy != "free space" {
			t.Errorf("%+v, %v", e, err)
		}
	})
}

// fullStore claims that the disk is full.
type fullStore struct{ store.Store }

// Accepting implements store.Store.
func (fullStore) Accepting() error { return store.ErrFull }

func TestExplainHeldSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{Session: func(o *session.Options) {
			o.Store = fullStore{o.Store}
		}})
		n.Connect("7", mqtttest.Persistent).MustSend(mqtttest.Subscription(1, 1, "fleet/7/+"))
		n.Connect("back end").Publish("fleet/7/set", "on", 1)
		for _, topic := range []string{"", "fleet/7/set"} {
			if got := explain(t, n, topic, "7"); !strings.HasSuffix(got, `"fleet/7/+" is waiting, because the disk is full`) {
				t.Error(got)
			}
		}
		events := admintest.Events(t, n.Admin(), admin.EventQuery{Client: "7"}).Events
		if len(events) != 1 || events[0].What != "subscription delayed" || events[0].Reason != "the store is full" {
			t.Errorf("%+v", events)
		}
	})
}

// Explain fails if neither a topic nor a client is given.
func TestExplainNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := admintest.Start(t, admintest.Options{}).Cluster().Explain(t.Context(), "", "", "")
		mustFail(t, err, admin.Invalid)
	})
}

func TestExplainNamesADrop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ahead atomic.Int64
		n := admintest.Start(t, admintest.Options{Session: func(o *session.Options) {
			o.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		}})
		subscribeAndDisconnect(n, "7")
		pub := n.Connect("back end")
		p := pub.Message("fleet/7/set", "on", 1)
		p.HasMessageExpiry, p.MessageExpiry = true, 1
		pub.PublishPacket(p)
		ahead.Store(int64(2 * time.Second))
		n.Connect("7")
		testutil.Eventually(t, "the expiry is the cause", func() bool {
			return strings.HasSuffix(explain(t, n, "fleet/7/set", "7"), "the message has expired")
		})
	})
}
