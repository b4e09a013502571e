package node_test

import (
	"encoding/json/v2"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session/renewal"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const (
	commandLMQs = "%LMQ%t%a%set%,%LMQ%t%+%set%,%LMQ%%p2p%direct%,%LMQ%%p2p%twice%,%LMQ%u%x%,%LMQ%t%b%set%,%LMQ%t%c%set%"
	qos2Command = "qosLevel\x012\x02"
)

// recipient is a persistent client, with filters of the form QOS:FILTER. It gets a command on the
// topic want, or on wantNamed if the command has originMqttTopic=t/all.
type recipient struct{ id, filters, want, wantNamed string }

var recipients = []recipient{
	{"first", "1:t/a/set", "t/a/set:1", "t/a/set:1"},
	{"exactly-once", "2:t/b/set", "t/b/set:2", "t/b/set:2"},
	{"last", "1:t/c/set", "t/c/set:1", "t/c/set:1"},
	{"slash", "1:t/a/set/", "t/a/set/:1", "t/a/set/:1"},
	{"other-first-level", "1:u/x", "u/x:1", "u/x:1"},
	{"unlisted", "1:t/d/set", "", ""},
	{"two", "1:t/a/set 1:t/b/set", "t/a/set:1", "t/a/set:1"},
	{"higher", "0:t/c/set 1:t/a/set 2:t/b/#", "t/b/set:2", "t/b/set:2"},
	{"wildcard", "1:t/+/set", "t/c/set:1", "t/a/set:1"},
	{"everything", "1:t/#", "t/c/set:1", "t/all:1"},
	{"many", "1:t/1 1:t/2 1:t/3 1:t/4 1:t/5 1:t/6 1:t/7 1:t/8 1:t/b/+", "t/b/set:1", "t/b/set:1"},
	{"direct", "", "/p2p/direct/:2", "t/all:2"},
	{"twice", "1:t/a/set", "/p2p/twice/:2", "t/all:2"},
	{"member", "1:$share/g/t/b/set", "t/b/set:1", "t/b/set:1"},
	{"ordered", "1:$share/ordered/t/+/set", "t/c/set:1", "t/a/set:1"},
	{"ordered-qos2", "2:$share/ordered/t/b/+", "t/b/set:2", "t/b/set:2"},
}

// expectCommand sends a command to persistent clients, and checks what each gets on one path.
func expectCommand(t *testing.T, path string, all []recipient, isNamed bool, moreSettings ...string) {
	settings, produce := startJavaProducer(t)
	settings = append(append(settings, "orderedGroups=ordered", "staticFirstTopics=t"), moreSettings...)
	n := simulate(t, settings...)
	clients := make([]*mqtttest.Client, len(all))
	for i, r := range all {
		clients[i] = n.Connect(r.id, mqtttest.Persistent, noKeepAlive)
		for filter := range strings.FieldsSeq(r.filters) {
			clients[i].Subscribe(filter[2:], filter[0]-'0')
		}
		if path != "live" && !strings.Contains(path, "resend") {
			clients[i].Disconnect()
		}
	}
	time.Sleep(10 * time.Second)
	if isNamed {
		produce(commandLMQs, qos2Command+"originMqttTopic\x01t/all\x02")
	} else {
		produce(commandLMQs, qos2Command)
	}

	if strings.Contains(path, "resend") {
		time.Sleep(10 * time.Second)
		for _, c := range clients {
			c.Drop()
		}
	}
	time.Sleep(time.Minute) // the command leaves the cache of recent messages
	switch {
	case strings.HasPrefix(path, "new node"):
		n.Stop()
		n = simulate(t, settings...)
	case strings.HasPrefix(path, "renewal"):
		n.startRenewer(renewal.DefaultLimits())
		time.Sleep(shortRetention / 4)
		if n.renewedBacklog(all[0].id).Size == 0 {
			t.Fatal("the command was not stored again")
		}
	case strings.HasPrefix(path, "import"):
		target := simulateOnNewRocketMQ(t, append(moreSettings, "orderedGroups=ordered")...)
		n.copyTo(target)
		n = target
	}

	for i, r := range all {
		if path != "live" {
			clients[i] = n.Connect(r.id, mqtttest.Persistent, noKeepAlive)
		}
		want := r.want
		if isNamed {
			want = r.wantNamed
		}
		if got := receivedBy(clients[i], true); got != want {
			t.Errorf("%s: got %q, want %q", r.id, got, want)
		}
	}
}

var commandPaths = []string{"live", "resend", "catch-up", "new node", "import", "import of a resend", "renewal", "renewal of a resend"}

func TestCommandReachesEveryLMQ(t *testing.T) {
	for _, path := range commandPaths {
		testutil.Simulate(t, path, func(t *testing.T) { expectCommand(t, path, recipients, false) })
		testutil.Simulate(t, path+", named", func(t *testing.T) { expectCommand(t, path, recipients, true) })
	}
}

// Each client may read only the branch of its own name, and subscribes to more.
func TestCommandIsCheckedForEachRecipient(t *testing.T) {
	acl := filepath.Join(t.TempDir(), "acl")
	testutil.Must(t, os.WriteFile(acl, []byte("pattern read t/%c/#\npattern read $share/g/#\n"), 0o600))
	all := []recipient{
		{id: "a", filters: "1:t/#", want: "t/a/set:1"},
		{id: "b", filters: "1:$share/g/t/+/set", want: "t/b/set:1"},
		{id: "d", filters: "1:t/#"},
		{id: "direct"},
	}
	for _, path := range commandPaths[:4] {
		testutil.Simulate(t, path, func(t *testing.T) { expectCommand(t, path, all, false, "aclFile="+acl) })
	}
}

func TestCommandReachesConsumersAndReplays(t *testing.T) {
	testutil.Simulate(t, "after an outage", func(t *testing.T) {
		settings, produce := startJavaProducer(t)
		n := simulate(t, append(settings, "staticFirstTopics=t", "webhook.w.url=http://127.0.0.1:9200/", "webhook.w.topics=t/a/#",
			"bridge.up.address=127.0.0.1:18830", "bridge.up.topics=t/b/# out 1")...)
		time.Sleep(10 * time.Second)
		produce(commandLMQs, "")
		time.Sleep(time.Minute)

		posted := make(chan any, 10)
		server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			var m map[string]any
			if err := json.UnmarshalRead(r.Body, &m); err != nil {
				t.Error(err)
			}
			posted <- m["topic"]
		})}
		l := memnet.Listen(t, "127.0.0.1:9200")
		go func() { _ = server.Serve(l) }()
		t.Cleanup(func() { _ = server.Close() })
		backEnd := simulate(t, "mqttPort=18830").Connect("back end", noKeepAlive)
		backEnd.Subscribe("t/#", 1)
		time.Sleep(2 * time.Minute)

		if got := receivedBy(backEnd, true); got != "t/b/set:1" {
			t.Errorf("the bridge forwards %q", got)
		}
		if len(posted) != 1 || <-posted != "t/a/set" {
			t.Error("the webhook does not post the command once, with its topic")
		}
		replay := n.Connect("replay", noKeepAlive)
		replay.Subscribe("t/a/set", 1, fromBeginning)
		if got := receivedBy(replay, true); got != "t/a/set:1" {
			t.Errorf("the replay has %q", got)
		}
	})
}

func TestCommandForAThousandLMQs(t *testing.T) {
	testutil.Simulate(t, "half of them offline", func(t *testing.T) {
		const devices, step = 1000, 37
		settings, produce := startJavaProducer(t)
		n := simulate(t, settings...)
		lmqs, clients := make([]string, devices), map[int]*mqtttest.Client{}
		for i := range lmqs {
			lmqs[i] = fmt.Sprintf("%%LMQ%%t%%%d%%set%%", i)
			if i%step == 0 {
				clients[i] = n.Connect(fmt.Sprint(i), mqtttest.Persistent, noKeepAlive)
				clients[i].Subscribe(fmt.Sprintf("t/%d/set", i), 1)
			}
			if i%(2*step) == 0 {
				clients[i].Disconnect()
			}
		}
		produce(strings.Join(lmqs, ","), "")
		time.Sleep(time.Minute)

		for i, c := range clients {
			if i%(2*step) == 0 {
				c = n.Connect(fmt.Sprint(i), mqtttest.Persistent, noKeepAlive)
			}
			if got, want := receivedBy(c, true), fmt.Sprintf("t/%d/set:1", i); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	})
}
