package node_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const purgedGroup = "$share/workers/fleet/#"

// purge bans a client ID or a user with purge, and waits until the groups have noticed.
func (s *simulated) purge(kind, value string) {
	_, err := s.admin().Ban(s.t.Context(), admin.NewBan{Kind: kind, Value: value, Purge: true})
	testutil.Must(s.t, err)
	time.Sleep(spreadTime)
}

func TestPurgeReleasesTopics(t *testing.T) {
	for _, name := range []string{
		"ordered qos2 user connected", "ordered qos2 client offline", "ordered qos2 user unsubscribed",
		"ordered qos2 user restart", "ordered qos2 user connected cluster", "ordered qos2 client offline cluster",
		"ordered qos1 client connected", "ordered qos1 user connected cluster", "qos1 user connected", "qos2 client offline",
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			checkPurgeReleasesTopics(t, func(word string) bool { return strings.Contains(name, word) })
		})
	}
}

func checkPurgeReleasesTopics(t *testing.T, has func(word string) bool) {
	const topic = "fleet/7/level"
	settings := []string{"login=file,anonymous", "passwordFile=" + writeLogins(t, "", "pump")}
	if has("ordered") {
		settings = append(settings, "orderedGroups=workers")
	}
	qos, kind, value := byte(1), "user", "pump"
	if has("qos2") {
		qos = 2
	}
	if has("client") {
		kind, value = "client", "holder"
	}

	var home, other *simulated
	start := prepareRestarts(t, append(settings, "allowAnonymous=true")...)
	if has("cluster") {
		c := startOperatedCluster(t, append(settings, "aclFile=")...)
		home, other = c.nodes[0].simulated, c.nodes[1].simulated
	} else {
		home = start()
		other = home
	}

	holder := home.Connect("holder", loginAs("pump"), mqtttest.Persistent, func(p *mqtt.Connect) { p.ReceiveMaximum = 1 })
	holder.Subscribe(purgedGroup, qos)
	meter := other.Connect("meter")
	meter.Publish(topic, "held", qos)
	holder.ExpectMessage(topic, "held", qos)
	if has("restart") {
		home.Stop()
		home = start()
		other, meter = home, home.Connect("meter")
	}
	worker := other.Connect("worker", mqtttest.Persistent)
	worker.Subscribe(purgedGroup, 1)
	if has("unsubscribed") {
		holder.Unsubscribe(purgedGroup)
	}
	if has("offline") {
		holder.Drop()
	}
	if has("ordered qos2") {
		_, err := other.admin().Ban(t.Context(), admin.NewBan{Kind: "user", Value: "unrelated", Purge: true})
		testutil.Must(t, err)
		meter.Publish(topic, "blocked", 1)
		time.Sleep(spreadTime)
		worker.Ping()
	}

	other.purge(kind, value)
	if qos == 1 {
		worker.ReceiveMessage(topic, "held", 1)
	} else if has("ordered") {
		worker.ReceiveMessage(topic, "blocked", 1)
	}

	// The release outlasts the ban, and a started QoS 2 delivery stays with its session
	// [MQTT-4.8.2-4].
	testutil.Must(t, other.admin().LiftBan(t.Context(), kind, value))
	time.Sleep(spreadTime)
	if has("restart") {
		home.Stop()
		home = start()
		worker, meter = home.Connect("worker", mqtttest.Persistent), home.Connect("meter")
	}
	meter.Publish(topic, "later", 1)
	worker.ReceiveMessage(topic, "later", 1)
	holder = home.Connect("holder", loginAs("pump"), mqtttest.Persistent)
	if qos == 2 {
		holder.ReceiveMessage(topic, "held", 2)
	}
	holder.Ping()
	worker.Ping()
}

// The messages that only an offline member may read stop a group once they fill its memory.
func TestPurgeReleasesDeclinedMessages(t *testing.T) {
	for _, ordered := range []string{"orderedGroups=workers", "orderedGroups=others"} {
		testutil.Simulate(t, ordered, func(t *testing.T) {
			acl := filepath.Join(t.TempDir(), "acl")
			testutil.Must(t, os.WriteFile(acl, []byte("pattern read fleet/%u/#\npattern write fleet/#\n"), 0o600))
			n := simulate(t, ordered, "aclFile="+acl, "passwordFile="+writeLogins(t, "", "app", "pump"))
			holder, worker := n.Connect("holder", loginAs("pump"), mqtttest.Persistent), n.Connect("worker", loginAs("app"))
			holder.Subscribe(purgedGroup, 1)
			holder.Drop()
			worker.Subscribe(purgedGroup, 1)

			long, short := "fleet/pump/"+strings.Repeat("x", 32<<10), "fleet/app/"
			for store.TopicUnitOf(short) != store.TopicUnitOf(long) {
				short += "x"
			}
			meter := n.Connect("meter", loginAs("app"))
			for range 40 {
				meter.Publish(long, "declined", 1)
			}
			meter.Publish(short, "blocked", 1)
			_, err := n.admin().Ban(t.Context(), admin.NewBan{Kind: "user", Value: "pump"})
			testutil.Must(t, err)
			time.Sleep(spreadTime)
			worker.Ping()

			n.purge("user", "pump")
			worker.ReceiveMessage(short, "blocked", 1)
		})
	}
}
