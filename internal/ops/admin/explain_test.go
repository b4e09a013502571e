package admin_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// explain asks for the cause.
func explain(t *testing.T, n *admintest.Node, topic, client string) (cause string) {
	t.Helper()
	e, err := n.Admin.Explain(topic, client)
	if err != nil {
		t.Fatal(err)
	}
	if (e.Cause == "") != (e.Remedy == "") {
		t.Errorf("cause %q, remedy %q", e.Cause, e.Remedy)
	}
	return e.Cause
}

// onlyAlice lets alice log in, and no user bob.
type onlyAlice struct{}

// Authenticate implements auth.Authenticator.
func (onlyAlice) Authenticate(r *auth.Request) (auth.Identity, auth.Result) {
	if r.Username == "bob" {
		return auth.Identity{}, auth.WrongPassword
	}
	return auth.Identity{Principal: r.Username}, auth.Allowed
}

func as(name string) func(*mqtt.Connect) {
	return func(p *mqtt.Connect) { p.HasUsername, p.Username = true, []byte(name) }
}

// Each thing that keeps a message from a client is named, and nothing is where all is well.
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
		"all is well":       {topic, "7", subscribed("fleet/+/set"), ""},
		"the topic alone":   {topic, "", publish, ""},
		"a filter":          {"fleet/+/set", "", nil, `"fleet/+/set" is a filter, no topic`},
		"a reserved topic":  {"$SYS/a", "", nil, "clients may not publish to this topic"},
		"nothing published": {"fleet/7/get", "", publish, "nothing was published to this topic lately"},
		"may not publish":   {"secret/a", "", func(n *admintest.Node) { tryPublish(n.Connect("7"), "secret/a") }, `a message of client "7" to it was refused 0 s ago: `},
		"nobody":            {topic, "7", publish, "no client with this id was here"},
		"left":              {topic, "7", func(n *admintest.Node) { publish(n); leave(n, "7", noSession) }, "the client left 0 s ago"},
		"refused":           {topic, "7", func(n *admintest.Node) { publish(n); refuse(t, n, "7") }, "the client was refused 0 s ago: "},
		"no subscription":   {topic, "7", subscribed(), "the client has subscribed to nothing"},
		"another level":     {topic, "7", subscribed("fleet/+/temp"), `none of its filters matches: fleet/+/temp (level 3 is "set", not "temp")`},
		"a slash":           {topic, "7", subscribed("x", "/fleet/7/set"), "/fleet/7/set (a slash at the beginning makes another topic), and 1 more"},
		"case":              {topic, "7", subscribed("Fleet/#"), "Fleet/# (upper and lower case differ)"},
		"too short":         {topic, "7", subscribed("fleet/+"), "fleet/+ (it ends after 2 levels, the topic has 3"},
		"may not read": {"secret/b", "7", func(n *admintest.Node) {
			n.Connect("7").TrySubscribe(1, "#")
			n.Connect("all", as("all")).Publish("secret/b", "x", 1)
		}, "the client may not read this topic"},
		"subscription refused": {"secret/b", "7", func(n *admintest.Node) {
			n.Connect("7").TrySubscribe(1, "secret/b")
			n.Connect("all", as("all")).Publish("secret/b", "x", 1)
		}, "its subscription was refused 0 s ago"},
		"subscription refused, then left": {"secret/b", "7", func(n *admintest.Node) {
			c := n.Connect("7", noSession)
			c.TrySubscribe(1, "secret/b")
			c.MustSend(&mqtt.Disconnect{})
			n.AwaitEnd("7")
			n.Connect("all", as("all")).Publish("secret/b", "x", 1)
		}, "its subscription was refused 0 s ago"},
		"away": {topic, "7", func(n *admintest.Node) { publish(n); leave(n, "7") }, "the client is away: its messages wait in its session"},
		"shared": {topic, "7", func(n *admintest.Node) {
			subscribed("$share/g/fleet/#")(n)
			n.Connect("8").TrySubscribe(1, "$share/g/fleet/#")
		}, "it shares $share/g/fleet/# with 1 others, such as 8"},
		"does not acknowledge": {topic, "7", func(n *admintest.Node) { n.Connect("7", narrow).TrySubscribe(1, "fleet/#"); publish(n) }, "it has not acknowledged 1 messages"},
		"two clients have an id": {topic, "7", func(n *admintest.Node) {
			publish(n)
			for range 4 {
				n.Connect("7").TrySubscribe(1, "fleet/#")
			}
		}, "its connection was taken over 3 times within a minute"},
		"a client alone": {"", "7", subscribed("a"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			n := admintest.Start(t, admintest.Options{Session: func(o *session.Options) {
				o.Auth = onlyAlice{}
				rules, err := acl.Parse("acl.conf", []byte("topic fleet/#\ntopic x\ntopic other\ntopic a\ntopic Fleet/#\ntopic /fleet/#\nuser all\ntopic #\n"))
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

func narrow(p *mqtt.Connect) { p.ReceiveMaximum = 1 }

// leave has a client connect, subscribe to all of a fleet, and go.
func leave(n *admintest.Node, id string, change ...func(*mqtt.Connect)) {
	c := n.Connect(id, change...)
	c.TrySubscribe(1, "fleet/#")
	c.MustSend(&mqtt.Disconnect{})
	n.AwaitEnd(id)
}

// refuse has a client connect that may not.
func refuse(t *testing.T, n *admintest.Node, id string) {
	t.Helper()
	c := n.Dial()
	c.MustSend(&mqtt.Connect{Version: mqtt.V5, ClientID: []byte(id), HasUsername: true, Username: []byte("bob"), ReceiveMaximum: 1})
	if a := mqtttest.Await[mqtt.Connack](c); a.Code == mqtt.Success {
		t.Error("it was let in")
	}
}

// tryPublish publishes what will be refused.
func tryPublish(c *mqtttest.Client, topic string) {
	c.MustSend(&mqtt.Publish{PacketID: 7, QoS: 1, Topic: []byte(topic)})
	mqtttest.Await[mqtt.Ack](c)
}

// A store that takes no messages is the cause, whatever their topic.
func TestExplainFullDisk(t *testing.T) {
	n := admintest.Start(t, admintest.Options{Admin: func(o *admin.Options) {
		o.Accepting = func() error { return fmt.Errorf("1 byte is free; free space: %w", store.ErrFull) }
	}})
	n.Connect("back end").Publish("fleet/7/set", "on", 1)
	e, err := n.Admin.Explain("fleet/7/set", "")
	if err != nil || e.Cause != "this node takes no messages: the disk is full: 1 byte is free" || e.Remedy != "free space" {
		t.Errorf("%+v, %v", e, err)
	}
}

// Without a topic and a client there is nothing to explain.
func TestExplainNothing(t *testing.T) {
	_, err := admintest.Start(t, admintest.Options{}).Admin.Explain("", "")
	mustFail(t, err, admin.Invalid)
}
