package node_test

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// listedNode is a node of a cluster, whose link to RocketMQ can be cut.
type listedNode struct {
	*harness
	t    *testing.T
	link *memnet.Host
}

func startRosterRocketMQ(t *testing.T) *testkit.FakeCluster {
	t.Cleanup(func() { time.Sleep(time.Minute) })
	f := testkit.StartFakeCluster(t, 2)
	f.Topics = map[string]int{"MQTT_DEFAULT": 1, "MQTT_SYS_TOPIC": 1, "MQTT_SYS_SESSION": 1, channelTopic: 1}
	return f
}

func startListed(t *testing.T, f *testkit.FakeCluster, name string, settings ...string) *listedNode {
	n := &listedNode{t: t, link: memnet.Localhost(t).Neighbor()}
	settings = append(settings, "NAMESRV_ADDR="+f.NameServer.Addr(), "localAddress="+name, "consolePort=0", "enableMetaModule=false")
	control := node.Control{Host: node.Host{Dial: n.link.Dial}}
	n.harness = nodetest.Start(t, nodetest.Config(t, "", settings...), nodetest.Options{Control: control})
	t.Cleanup(n.link.PlugIn)
	return n
}

func (n *listedNode) self() admin.Node { return n.Node().Admin().Cluster().Nodes()[0] }

func (n *listedNode) get(path string, want ...string) []byte {
	n.t.Helper()
	response, err := memnet.HTTPClient(n.t).Get(n.self().Console + path)
	testutil.Must(n.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	testutil.Must(n.t, err)
	for _, text := range want {
		if !strings.Contains(string(body), text) {
			n.t.Errorf("%s lacks %q:\n%s", path, text, body)
		}
	}
	return body
}

// expect waits, and then checks the other nodes' states and all events about them.
func (n *listedNode) expect(after time.Duration, states string, events ...string) (others []admin.Node) {
	n.t.Helper()
	time.Sleep(after)
	var gotStates, gotEvents []string
	for _, e := range slices.Backward(admintest.Events(n.t, n.Node().Admin(), admin.EventQuery{What: "node ", Limit: 50}).Events) {
		gotEvents = append(gotEvents, strings.TrimPrefix(e.What, "another node "))
	}

	var all []admin.Node
	testutil.Must(n.t, json.Unmarshal(n.get("/api/v1/nodes"), &all))
	for _, other := range all[1:] {
		gotStates = append(gotStates, other.NodeName+":"+string(other.State))
	}
	if strings.Join(gotStates, " ") != states || !slices.Equal(gotEvents, events) {
		n.t.Fatalf("got %q and the events %q, want %q and %q", gotStates, gotEvents, states, events)
	}
	return all[1:]
}

func TestKilledNodeIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRosterRocketMQ(t)
		a, b := startListed(t, f, "a"), startListed(t, f, "b")
		a.Connect("on-a", noKeepAlive)
		b.Connect("on-b", noKeepAlive)
		id := a.expect(6*time.Second, "b:running")[0].ID
		a.get("/api/v1/overview", `"clients":1,`, `"cluster":{"nodes":2,"unhealthy":0,"dead":0,"clients":2,`)

		b.link.Unplug()
		dead := a.expect(8*time.Second, "b:dead", "died")[0]
		if dead.ID != id || dead.Name != id || !dead.Stale || dead.Health != "" {
			t.Errorf("node %s is listed as %+v", id, dead)
		}
		a.get("/api/v1/overview", `"health":"well"`, `"cluster":{"nodes":1,"unhealthy":0,"dead":1,"clients":1,`)
		a.get("/nodes", id, "Last report")
		if strings.Count(a.Log(), "declared dead") != 1 || !strings.Contains(a.Log(), "deadNode="+id+" deadNodeName=b") {
			t.Error("want one log line with the ID and the name")
		}
		if a.Node().Metric("rocketmq_node_deaths_total") != 1 || a.Node().Metric("rocketmq_nodes", "dead") != 1 {
			t.Error("the metrics do not count the death")
		}

		startListed(t, f, "b").expect(10*time.Second, "a:running")
		a.expect(0, "b:running b:dead", "died")
		b.expect(0, "a:silent")

		b.link.PlugIn()
		a.expect(30*time.Second, "b:running b:running", "died", "returned")
		b.expect(0, "a:running b:running")
		if b.self().ID == id {
			t.Error("the node has kept its ID")
		}
	})
}

func TestQuickRestartDoesNotHideADeath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRosterRocketMQ(t)
		a, b := startListed(t, f, "a"), startListed(t, f, "b")
		a.expect(100*time.Millisecond, "b:running")
		b.link.Unplug()
		startListed(t, f, "b")
		a.expect(10*time.Second, "b:running b:dead", "died")
		if strings.Contains(a.Log(), "a running node timed out") {
			t.Error("the death was also logged as a timeout")
		}
	})
}

func TestKilledImpairedNodeIsDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRosterRocketMQ(t)
		a, b := startListed(t, f, "a"), startListed(t, f, "b")
		a.expect(10*time.Second, "b:running")
		defer b.link.Cut(f.Brokers[1].Server.Addr())()
		a.expect(40*time.Second, "b:impaired")
		if got := strings.Count(a.Log(), "slowNodeName=b"); got != 1 {
			t.Errorf("%d log lines report its timeout on one broker, want 1", got)
		}

		b.link.Unplug()
		a.expect(20*time.Second, "b:dead", "died")
	})
}

func TestExpiredCertificateIsNamedOnOtherNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, dir := startRosterRocketMQ(t), t.TempDir()
		cert := certtest.Root(t, "root").Issue("b", func(c *certtest.Cert) { c.NotAfter = time.Now().Add(10 * time.Second) })
		a := startListed(t, f, "a")
		startListed(t, f, "<b>", "enableTlsSever=true", "sslServerCertFile="+certtest.Write(t, dir, "c.pem", certtest.PEM(cert)),
			"sslServerKeyFile="+certtest.Write(t, dir, "k.pem", cert.KeyPEM()))

		a.expect(16*time.Second, "<b>:running")
		a.get("/nodes", "Problems of &lt;b&gt;", "CertificateExpired", "loopback only")
		a.get("/", "The cluster needs attention", "2 nodes, 1 with problems", ">healthy<", `data-problem="CertificateExpired"`, "On &lt;b&gt;")
		node.ExpectProblemSeries(t, a.Node())
	})
}

func TestStoppingNodeAnswersAndThenLeavesTheList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRosterRocketMQ(t)
		a, b := startListed(t, f, "a"), startListed(t, f, "b", "drainTime=30s")
		for i := range 60 {
			b.Connect(fmt.Sprint("client", i), noKeepAlive)
		}
		a.expect(3*time.Second, "b:running")

		b.BeginStop()
		a.expect(time.Second, "b:stopping")
		a.get("/api/v1/overview", `"unhealthy":0`)
		a.get("/api/v1/events?node=all", `"complete":true`, `"client":"client`)
		b.Stop()
		a.expect(2*time.Second, "", "stopped")
	})
}

func TestOutageKillsNoNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRosterRocketMQ(t)
		a, b := startListed(t, f, "a"), startListed(t, f, "b")
		a.expect(3*time.Second, "b:running")

		a.link.Unplug()
		b.link.Unplug()
		a.expect(time.Minute, "b:silent")
		a.get("/api/v1/overview", `"omitted":[{"nodeId":"`+b.self().ID, `"error":"this node`)

		a.link.PlugIn()
		b.link.PlugIn()
		a.expect(30*time.Second, "b:running")
	})
}

// The other nodes fence an impaired node on the broker that it has lost, before it leaves.
func TestImpairedNodeIsListedOnce(t *testing.T) {
	for lost, events := range [][]string{{"died", "returned"}, nil} {
		testutil.Simulate(t, fmt.Sprint("broker ", lost), func(t *testing.T) {
			f := startRosterRocketMQ(t)
			a, b := startListed(t, f, "a"), startListed(t, f, "b")
			a.expect(10*time.Second, "b:running")

			heal := b.link.Cut(f.Brokers[lost].Server.Addr())
			a.expect(40*time.Second, "b:impaired", events[:len(events)/2]...)
			heal()
			a.expect(30*time.Second, "b:running", events...)
			b.expect(0, "a:running")
		})
	}
}

func TestDeathIsSeenWithoutTheChannel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRosterRocketMQ(t)
		delete(f.Topics, channelTopic)
		for _, broker := range f.Brokers {
			broker.Hook = func(r *remotingtest.Request) bool {
				denied := r.Fields["topic"] == channelTopic
				if denied {
					r.Reply(remoting.CodeNoPermission, "no permission", nil, nil)
				}
				return denied
			}
		}
		a, b := startListed(t, f, "a"), startListed(t, f, "b")
		a.expect(10*time.Second, ":silent")
		a.get("/nodes", "cannot hear or ask", channelTopic)

		b.link.Unplug()
		a.expect(8*time.Second, ":dead", "died")
		b.link.PlugIn()
		a.expect(30*time.Second, ":silent", "died", "returned")
	})
}
