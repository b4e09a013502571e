package migrate_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// releasedNode is a current broker that runs on a sample of a release.
type releasedNode struct {
	recording
	t       *testing.T
	options broker.Options
	node    *broker.Broker
	posted  chan string      // the bodies that the webhook has posted
	remote  *mqtttest.Client // a subscriber on the bridge's remote broker
}

func newReleasedNode(t *testing.T, r recording) *releasedNode {
	n := &releasedNode{recording: r, t: t, posted: make(chan string, 100)}
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		n.posted <- string(body)
	}))
	t.Cleanup(receiver.Close)
	remote := broker.Start(t, standalone(t)).TCP
	n.remote = connect(t, remote, "watcher")
	n.remote.Subscribe("t/mirror", 0)
	n.options = standalone(t, "localAddress=127.0.0.1", "enableMetaModule=true", "maxSessionExpiry=never", "retentionTime=never",
		"willGrace=0s", "showPublishersTo=*", "orderedGroups=workers", "clientEventTopic=events",
		"webhook.app.url="+receiver.URL, "webhook.app.topics=t/data",
		"bridge.cloud.address="+remote, "bridge.cloud.notifications=false", "bridge.cloud.topics=t/mirror out 0")
	if n.hasUsers() {
		n.options.Set = append(n.options.Set, "login=users,anonymous", "bindAddress=127.0.0.1")
	}
	return n
}

func (n *releasedNode) start() {
	n.node = broker.Start(n.t, n.options)
	if damaged, err := filepath.Glob(filepath.Join(n.options.Dir, "*.damaged-*")); err != nil || len(damaged) > 0 {
		n.t.Errorf("a view was rebuilt: %v, %v", damaged, err)
	}
}

// run runs a command, which must succeed, and returns its output.
func (n *releasedNode) run(args ...string) string {
	n.t.Helper()
	out, err := command(n.t, n.options, args...).CombinedOutput()
	if err != nil {
		n.t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return string(out)
}

func (n *releasedNode) expectText(got string, parts ...string) {
	n.t.Helper()
	for _, want := range parts {
		if !strings.Contains(got, want) {
			n.t.Errorf("%s lacks %s", got, want)
		}
	}
}

func (n *releasedNode) checkAll() {
	monitor := resume(n.t, n.node.TCP, "monitor")
	if n.repeatsConnect {
		n.expectText(string(monitor.Receive().Payload), `"event":"connect"`, `"clientId":"panel"`)
	}
	// "panel" was connected at the crash, so its disconnect event was stored in advance.
	n.expectText(string(monitor.Receive().Payload), `"clientId":"panel"`, "the node failed")

	n.checkMessages()
	n.checkReceipts()
	n.checkUsers()
	if n.format >= 6 {
		n.checkMarkedWills()
	}
	if n.format >= 8 {
		n.checkCopies()
	}

	expectBanned(n.t, n.node.TCP, "stolen")
	n.expectText(n.run("bans", "list", "--json"), `"purge":true`)

	// A retained message was cleared while the bridge was down. Its rule has QoS 0 and thus no
	// backlog, so only the bridge's state remembers the deletion.
	n.remote.ReceiveMessage("t/mirror", "", 0)
}

func (r *recording) hasUsers() bool { return r.format >= 5 }

func (n *releasedNode) checkUsers() {
	if n.hasUsers() {
		checkUsers05(&userNode{Broker: n.node, t: n.t, options: n.options}, n.generated)
	}
}

// checkMessages checks the pending and retained messages, which an export has too.
func (n *releasedNode) checkMessages() {
	n.checkPublishers()
	n.checkOrderedGroup()
	if n.format >= 6 {
		n.checkEndedFilter()
	}

	// The session had received this message, and was then rewound.
	resume(n.t, n.node.TCP, "rewound").ReceiveMessage("t/once", "again", 2)

	// The webhook's server had refused all requests.
	for _, payload := range []string{"first", "second"} {
		n.expectText(testutil.Receive(n.t, n.posted), `"payload":"`+payload+`"`, `"clientid":"panel"`, `"username":"ann"`)
	}
}

// checkPublishers checks the messages of the client "panel" and its user "ann". The stored
// subscription of "backend" asks for publishers.
func (n *releasedNode) checkPublishers() {
	c := resume(n.t, n.node.TCP, "backend")
	receive := func(topic, payload string) *mqtt.Publish {
		p := c.ReceiveMessage(topic, payload, 1)
		n.expectText(fmt.Sprintf("%s", p.User), "{rocketmqtt-client panel}", "{rocketmqtt-user ann}")
		return p
	}
	p := receive("t/data", "first")
	n.expectText(fmt.Sprintf("%s %s %x %s", p.ContentType, p.ResponseTopic, p.CorrelationData, p.User),
		"text/plain t/reply 0001ff ", "{unit bar}")
	receive("t/data", "second")
	c.Subscribe("t/state", 1, func(p *mqtt.Subscribe) {
		p.User = []mqtt.UserProperty{{Key: []byte("rocketmqtt-publisher"), Value: []byte("1")}}
	})
	if !receive("t/state", "on").Retain {
		n.t.Error("the retained message has no RETAIN flag")
	}
}

// checkOrderedGroup checks a group whose topics each got the messages 1, 2 and 3. One member
// acknowledged all of its messages, which must not be repeated, and the other acknowledged none.
func (n *releasedNode) checkOrderedGroup() {
	const topics = 6
	worker, pub := resume(n.t, n.node.TCP, "worker"), publisher(n.t, n.node.TCP)
	for i := range topics {
		pub.Publish(fmt.Sprint("t/jobs/", i), "4", 1)
	}
	got := map[string]string{}
	for range topics + 3*len(n.stalledJobs) {
		p := worker.Receive()
		got[string(p.Topic)] += string(p.Payload)
	}
	for i := range topics {
		topic, want := fmt.Sprint("t/jobs/", i), "4"
		if slices.Contains(n.stalledJobs, i) {
			want = "1234"
		}
		if got[topic] != want {
			n.t.Errorf("the group got the messages %q of %s, want %q", got[topic], topic, want)
		}
	}
}

// checkReceipts checks two commands that asked for receipts. "pump" had acknowledged the first.
func (n *releasedNode) checkReceipts() {
	n.expectText(n.run("messages", "receipt", "pump", n.acknowledged), "acknowledged")
	resume(n.t, n.node.TCP, "pump").ReceiveMessage("t/cmd", "stop", 1)
	testutil.Eventually(n.t, "the second command has a receipt", func() bool {
		out, err := command(n.t, n.options, "messages", "receipt", "pump", n.pending).Output()
		return err == nil && strings.HasPrefix(string(out), "acknowledged")
	})
}
