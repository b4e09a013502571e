// Package permissions asks mosquitto what it makes of files with rules, and compares.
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
	questions = 100 // topics that each client is asked for, to publish and to read
	admin     = "the one who publishes"
)

// files are what people have: the example that mosquitto comes with, and more of the same kind.
func files() map[string]string {
	return map[string]string{
		"the example of mosquitto": `
topic read $SYS/#
user roger
topic foo/bar
pattern write $SYS/broker/connection/%c/state
`,
		"all forms": `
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

// asker is one client and what it is.
type asker struct {
	id, user string
	*mqtttest.Client
}

// TestSameAsMosquitto asks the same of mosquitto and of package acl: may this client publish to this topic, may it read it? The questions are the same every time.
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
			b := broker.Start(t, broker.Options{Kind: broker.Mosquitto, Conf: []string{"acl_file " + file, "log_type error", "set_tcp_nodelay true", "max_queued_messages 100000", "max_inflight_messages 0"}})
			var askers []asker
			users := []string{"", "roger", "ann", "a/b", "+", "%u", "$x"}
			for _, id := range []string{"c", "dev1", "a/b", "a/secret", "+", "#", "x+", "%c", "%u", "$x", ".*", "é x", "secret"} {
				for _, more := range []string{"", "2", "/", "/3"} {
					askers = append(askers, connect(t, b, id+more, users[len(askers)%len(users)]))
				}
			}
			names := topics(r, askers)
			wide := compare(t, rules, askers, names, "publish", published(t, b, askers, names))
			wide += compare(t, rules, askers, names, "read", delivered(t, b, askers, names))
			t.Logf("%d questions; %d answers of mosquitto depend on letters in a name", 2*len(askers)*len(names), wide)
		})
	}
}

func connect(t *testing.T, b *broker.Broker, id, user string) asker {
	t.Helper()
	hello := mqtttest.Hello(id)
	hello.HasUsername, hello.Username = user != "", []byte(user)
	return asker{id, user, mqtttest.Connect(t, b.TCP, hello)}
}

// topics are some that the rules speak of, for the names that the askers have.
func topics(r *rand.Rand, askers []asker) []string {
	known := map[string]bool{}
	var all []string
	for len(all) < questions {
		a, b := askers[r.IntN(len(askers))], askers[r.IntN(len(askers))]
		forms := []string{"foo/bar", "foo", "foo/%/x", "foo/secret", "public/%", "public/secret", "in/%", "dev/%", "dev/%/x", "dev/%/secret", "users/%/1", "users/%", "p-%/x", "$x/%", "$x/secret", "$SYS/broker/connection/%/state", "%/bar", "%", "/%", "%/"}
		name := strings.ReplaceAll(forms[r.IntN(len(forms))], "%", []string{a.id, b.user, "x", ""}[r.IntN(4)])
		bridge := strings.HasPrefix(name, "$SYS/") && strings.Count(name, "/") == 4 // nobody publishes elsewhere below $SYS
		if name == "" || strings.ContainsAny(name, "+#") || known[name] || name[0] == '$' && !bridge && !strings.HasPrefix(name, "$x/") {
			continue
		}
		known[name] = true
		all = append(all, name)
	}
	return all
}

// published says which of the topics mosquitto lets each client publish to: what arrives at one who may read everything.
func published(t *testing.T, b *broker.Broker, askers []asker, names []string) (all []map[string]bool) {
	to := connect(t, b, "admin", admin)
	to.subscribe(t)
	for i := range askers {
		askers[i].publish(t, names)
		all = append(all, to.got(t))
	}
	return all
}

// delivered says the messages of which topics mosquitto delivers to each client, which has subscribed to all.
func delivered(t *testing.T, b *broker.Broker, askers []asker, names []string) (all []map[string]bool) {
	for i := range askers {
		askers[i].subscribe(t)
	}
	from := connect(t, b, "admin", admin)
	from.publish(t, names)
	for i := range askers {
		all = append(all, askers[i].got(t))
	}
	return all
}

func (a *asker) subscribe(t *testing.T) {
	t.Helper()
	a.TrySubscribe(0, "#", "$x/#", "$SYS/broker/connection/#")
}

// publish returns when mosquitto has dealt with all of it.
func (a *asker) publish(t *testing.T, names []string) {
	t.Helper()
	var packets []wire.Packet
	for _, name := range names {
		packets = append(packets, &mqtt.Publish{Topic: []byte(name)})
	}
	a.MustSend(packets...)
	a.got(t)
}

// got is what was delivered up to the next PINGRESP.
func (a *asker) got(t *testing.T) map[string]bool {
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

// compare fails the test where the answers differ, but for those where mosquitto 2.0 lets a client have more since its name has certain letters. It returns how many these are.
func compare(t *testing.T, rules *acl.Rules, askers []asker, names []string, what string, theirs []map[string]bool) (wide int) {
	t.Helper()
	for i := range askers {
		a := &askers[i]
		p := rules.For(a.id, a.user, nil)
		for _, name := range names {
			ours := p.MayPublish(name)
			if what == "read" {
				ours = p.MayRead(name)
			}
			switch {
			case ours.Allowed == theirs[i][name]:
			case theirs[i][name] && (strings.ContainsAny(a.id+a.user, "/") || a.id[0] == '$' || strings.HasPrefix(a.user, "$")):
				wide++
			default:
				t.Errorf("client %q of user %q, %s %q: mosquitto says %v, here it is %+v", a.id, a.user, what, name, theirs[i][name], ours)
			}
		}
	}
	return wide
}
