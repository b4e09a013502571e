package admin_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

type unreadCluster struct{ users.Cluster }

// HasList implements users.Cluster.
func (unreadCluster) HasList() bool { return false }

func TestUnreadUsersAreUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		list, err := users.Open(users.Options{})
		testutil.Must(t, err)
		list.Join(unreadCluster{})
		n := admintest.Start(t, admintest.Options{
			Admin: func(o *admin.Options) { o.Users = list }, Session: func(o *session.Options) { o.Auth = auth.NewUsers(list, "") },
		})
		c := n.Dial()
		c.MustSend(mqtttest.Hello("refused", func(p *mqtt.Connect) { p.HasUsername, p.Username = true, []byte("pump") }))
		c.ReadToEnd()
		const want = "the list of users is unavailable"
		testutil.Eventually(t, "the refusal is explained", func() bool {
			e, err := n.Cluster().Explain(t.Context(), "", "refused", "")
			return err == nil && strings.Contains(e.Cause, want)
		})
		absent, err := n.Cluster().Explain(t.Context(), "", "absent", "")
		testutil.Must(t, err)
		_, listErr := n.Admin().StoredUsers("", "", 1)
		_, findErr := n.Cluster().User(t.Context(), "pump")
		for _, got := range []any{absent.Unknown, listErr, findErr} {
			if !strings.Contains(fmt.Sprint(got), want) {
				t.Errorf("got %v, want %q", got, want)
			}
		}
	})
}

func TestExplainByUser(t *testing.T) {
	const topic = "fleet/7/set"
	connect := func(id string, filters ...string) func(*admintest.Node) {
		return func(n *admintest.Node) {
			time.Sleep(time.Second)
			c := n.Connect(id, as("meter"))
			for _, f := range filters {
				c.Subscribe(f, 1)
			}
		}
	}
	visit := func(id string, change ...func(*mqtt.Connect)) func(*admintest.Node) {
		return func(n *admintest.Node) { subscribeAndDisconnect(n, id, change...) }
	}
	refused := func(id string) func(*admintest.Node) {
		return func(n *admintest.Node) {
			c := n.Dial()
			c.MustSend(mqtttest.Hello(id, as("bob")))
			c.ReadToEnd()
		}
	}
	type steps = []func(*admintest.Node)
	for name, c := range map[string]struct {
		client, user  string
		do            steps
		checked, want string // want is a regular expression
	}{
		"by user":   {"", "meter", steps{connect("r1", topic)}, "r1", `user "meter" is connected as "r1".*online.*cause="" unknown=""`},
		"by ID":     {"meter", "", steps{connect("r1", topic)}, "r1", `no client has the ID "meter".*connected as "r1".*cause=""`},
		"blocked":   {"meter", "", steps{connect("r1", "a")}, "r1", `cause="the topic matches none`},
		"ID exists": {"meter", "", steps{connect("r1", topic), connect("meter")}, "", `cause="the client has no subscriptions`},
		"ID has left": {
			"meter", "", steps{visit("meter", noSession), connect("r1", topic)}, "", `connected as "r1".*cause="the client disconnected`,
		},
		"the subscriber comes first": {
			"", "meter", steps{connect("r1", "fleet/#"), connect("r2")}, "r1", `as "r1", "r2".*cause="" unknown="only client`,
		},
		"then the newest": {
			"", "meter",
			steps{connect("1"), connect("2"), connect("3"), connect("4"), connect("5"), connect("6")},
			"6",
			`as "6", "5", "4", "3", "2" and 1 more`,
		},
		"a connection precedes a session": {"", "meter", steps{connect("r1", topic), visit("r0", as("meter"))}, "r1", `cause=""`},
		"offline":                         {"meter", "", steps{visit("r1", as("meter"))}, "r1", `last seen as "r1".*cause="the client is offline`},
		"refused":                         {"bob", "", steps{refused("r1")}, "r1", `cause="the client was refused`},
		"refused without an ID":           {"", "bob", steps{refused("")}, "*", `cause="the client was refused`},
		"unknown user":                    {"", "meter", nil, "", `cause="no client of user`},
		"unknown name":                    {"meter", "", nil, "", `cause="no client with this ID has connected`},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			n := admintest.Start(t, admintest.Options{Session: func(o *session.Options) { o.Auth = refuseBob{} }})
			for _, step := range c.do {
				step(n)
			}
			n.Connect("back end").Publish(topic, "on", 1)
			e, err := n.Admin().Cluster().Explain(t.Context(), topic, c.client, c.user)
			testutil.Must(t, err)
			got := fmt.Sprintf("%v cause=%q unknown=%q", e.Steps, e.Cause, e.Unknown)
			if (e.Client != c.checked && c.checked != "*") || !regexp.MustCompile(c.want).MatchString(got) {
				t.Errorf("checked %q: %s\nwant %q: %s", e.Client, got, c.checked, c.want)
			}
		})
	}
}

// After a restart, no event leads to the session.
func TestExplainFindsTheSessionOfAUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{Admin: func(o *admin.Options) { o.History = admin.NewHistory() }})
		n.Connect("r1", as("meter")).Disconnect()
		e, err := n.Admin().Cluster().Explain(t.Context(), "", "", "meter")
		if err != nil || e.Client != "r1" || !strings.Contains(e.Cause, "the client is offline") {
			t.Errorf("%+v, %v", e, err)
		}
		_, err = n.Admin().Cluster().Explain(t.Context(), "", "r1", "meter")
		mustFail(t, err, admin.Invalid)
	})
}
