//go:build mosquitto || long

// Package permissions compares the decisions of package acl with mosquitto's for the same ACL
// files.
package permissions

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const (
	topicsPerClient = 100 // topics checked per client, for both publishing and reading
	admin           = "test administrator"
)

// files returns the ACL files to compare: the example that ships with mosquitto, and one that uses
// every kind of rule.
func files() map[string]string {
	return map[string]string{
		"mosquitto example": `
topic read $SYS/#
user roger
topic foo/bar
pattern write $SYS/broker/connection/%c/state
`,
		"all kinds of rules": `
topic read public/#
topic write in/+
topic deny public/secret
user roger
topic foo/#
topic deny foo/secret
topic read +/bar
user ann
topic read #
topic write foo/ann/#
topic deny $x/secret
pattern readwrite dev/%c/#
pattern read users/%u/+
pattern deny dev/%c/secret
pattern write p-%u/x
pattern read $x/%u
pattern write $x/#
pattern deny in/+
`,
	}
}

// testClient is a connected client with its ID and user name.
type testClient struct {
	id, user string
	*mqtttest.Client
}

// TestSameAsMosquitto checks that mosquitto and package acl agree on whether each client may
// publish to and read each topic. The clients and topics are the same on every run.
func TestSameAsMosquitto(t *testing.T) {
	for name, text := range files() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rand.New(rand.NewPCG(1, 1))
			file := filepath.Join(t.TempDir(), "acl.conf")
			own := fmt.Sprintf("user %s\ntopic #\ntopic $x/#\ntopic $SYS/#\n", admin)
			if err := os.WriteFile(file, []byte(text+own), 0o600); err != nil {
				t.Fatal(err)
			}
			rules, err := acl.Parse("acl.conf", []byte(text))
			if err != nil {
				t.Fatal(err)
			}
			b := broker.Start(t, broker.Options{
				Kind: broker.Mosquitto, Conf: []string{
					"acl_file " + file, "log_type error", "set_tcp_nodelay true", "max_queued_messages 100000", "max_inflight_messages 0",
				},
			})
			var clients []testClient
			users := []string{"", "roger", "ann", "a/b", "+", "%u", "$x"}
			for _, id := range []string{"c", "dev1", "a/b", "a/secret", "+", "#", "x+", "%c", "%u", "$x", ".*", "é x", "secret"} {
				for _, more := range []string{"", "2", "/", "/3"} {
					clients = append(clients, connect(t, b, id+more, users[len(clients)%len(users)]))
				}
			}
			names := topics(r, clients)
			tolerated := compare(t, rules, clients, names, "publish", published(t, b, clients, names))
			tolerated += compare(t, rules, clients, names, "read", delivered(t, b, clients, names))
			t.Logf("%d checks; in %d, mosquitto grants more because of special characters in a name", 2*len(clients)*len(names), tolerated)
		})
	}
}

// Package acl rejects these lines, because mosquitto accepts them and denies nothing.
func TestRejectedLinesDenyNothingInMosquitto(t *testing.T) {
	lines := []string{
		"topic deny write vault/#", "topic deny vault/*", `topic deny "vault/key"`, "topic readwrite !vault/key",
		"topic deny vault/key // keep out", "topic read vault/#", "pattern deny vault/#",
	}
	text := fmt.Sprintf("user %s\ntopic #\n", admin)
	for i, line := range lines {
		section := fmt.Sprintf("user u%d\ntopic #\n%s\n", i, line)
		if _, err := acl.Parse("acl.conf", []byte(section)); err == nil {
			t.Errorf("%q is accepted", line)
		}
		text += section
	}
	file := filepath.Join(t.TempDir(), "acl.conf")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	b := broker.Start(t, broker.Options{Kind: broker.Mosquitto, Conf: []string{"acl_file " + file, "log_type error"}})
	var clients []testClient
	for i := range lines {
		clients = append(clients, connect(t, b, fmt.Sprint("c", i), fmt.Sprint("u", i)))
	}
	for i, topics := range published(t, b, clients, []string{"vault/key"}) {
		if !topics["vault/key"] {
			t.Errorf("%q has an effect in mosquitto", lines[i])
		}
	}
}

func connect(t *testing.T, b *broker.Broker, id, user string) testClient {
	t.Helper()
	hello := mqtttest.Hello(id)
	hello.HasUsername, hello.Username = user != "", []byte(user)
	return testClient{id, user, mqtttest.Connect(t, b.TCP, hello)}
}

// topics generates topics that the rules cover, using the IDs and user names of the clients.
func topics(r *rand.Rand, clients []testClient) []string {
	known := map[string]bool{}
	var all []string
	for len(all) < topicsPerClient {
		a, b := clients[r.IntN(len(clients))], clients[r.IntN(len(clients))]
		forms := []string{
			"foo/bar", "foo", "foo/%/x", "foo/secret", "public/%", "public/secret", "in/%", "dev/%", "dev/%/x", "dev/%/secret",
			"users/%/1", "users/%", "p-%/x", "$x/%", "$x/secret", "$SYS/broker/connection/%/state", "%/bar", "%", "/%", "%/",
		}
		name := strings.ReplaceAll(forms[r.IntN(len(forms))], "%", []string{a.id, b.user, "x", ""}[r.IntN(4)])
		// the only part of $SYS that clients can publish to
		bridge := strings.HasPrefix(name, "$SYS/") && strings.Count(name, "/") == 4
		if name == "" || strings.ContainsAny(name, "+#") || known[name] || (name[0] == '$' && !bridge && !strings.HasPrefix(name, "$x/")) {
			continue
		}
		known[name] = true
		all = append(all, name)
	}
	return all
}

// published returns the topics that mosquitto lets each client publish to, as observed by a
// subscriber that may read everything.
func published(t *testing.T, b *broker.Broker, clients []testClient, names []string) (all []map[string]bool) {
	to := connect(t, b, "admin", admin)
	to.subscribe(t)
	for i := range clients {
		clients[i].publish(t, names)
		all = append(all, to.drain(t))
	}
	return all
}

// delivered subscribes each client to everything, and returns the topics that mosquitto delivers to
// it.
func delivered(t *testing.T, b *broker.Broker, clients []testClient, names []string) (all []map[string]bool) {
	for i := range clients {
		clients[i].subscribe(t)
	}
	from := connect(t, b, "admin", admin)
	from.publish(t, names)
	for i := range clients {
		all = append(all, clients[i].drain(t))
	}
	return all
}

func (a *testClient) subscribe(t *testing.T) {
	t.Helper()
	a.TrySubscribe(0, "#", "$x/#", "$SYS/broker/connection/#")
}

// publish publishes to each topic, and returns once mosquitto has processed all of the messages.
func (a *testClient) publish(t *testing.T, names []string) {
	t.Helper()
	var packets []wire.Packet
	for _, name := range names {
		packets = append(packets, &mqtt.Publish{Topic: []byte(name)})
	}
	a.MustSend(packets...)
	a.drain(t)
}

// drain sends a PINGREQ, and returns the topics that were delivered before the PINGRESP.
func (a *testClient) drain(t *testing.T) map[string]bool {
	t.Helper()
	a.MustSend(wire.Ping{})
	all := map[string]bool{}
	for {
		p, ok := a.Next().(*mqtt.Publish)
		if !ok {
			return all
		}
		all[string(p.Topic)] = true
	}
}

// compare fails the test for each decision that differs. It tolerates the cases in which mosquitto
// 2.0 is more permissive because a client ID or user name contains / or begins with $, and returns
// the number of such cases.
func compare(t *testing.T, rules *acl.Rules, clients []testClient, names []string, what string, theirs []map[string]bool) (tolerated int) {
	t.Helper()
	for i := range clients {
		a := &clients[i]
		p := rules.For(a.id, a.user, nil)
		for _, name := range names {
			ours := p.MayPublish(name)
			if what == "read" {
				ours = p.MayRead(name)
			}
			switch {
			case ours.Allowed == theirs[i][name]:
			case theirs[i][name] && (strings.ContainsAny(a.id+a.user, "/") || a.id[0] == '$' || strings.HasPrefix(a.user, "$")):
				tolerated++
			default:
				t.Errorf("client %q of user %q, %s %q: mosquitto allows = %v, but package acl returned %+v",
					a.id, a.user, what, name, theirs[i][name], ours)
			}
		}
	}
	return tolerated
}
