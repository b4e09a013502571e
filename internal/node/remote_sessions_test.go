package node_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// passwordFileWith returns the setting for a password file that admits loggedInAs(name).
func passwordFileWith(t *testing.T, name string) string {
	hash, err := auth.HashPassword("secret", 1)
	testutil.Must(t, err)
	path := filepath.Join(t.TempDir(), "passwords")
	testutil.Must(t, os.WriteFile(path, fmt.Appendf(nil, "%s:%s\n", name, hash), 0o600))
	return "passwordFile=" + path
}

func loggedInAs(name string) mqtttest.Option {
	return func(p *mqtt.Connect) {
		p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte(name), true, []byte("secret")
	}
}

func TestSessionsOfAllNodesAreDeletedTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Nothing listens on that port of the in-memory network.
		c := startOperatedCluster(t, "webhook.w.url=http://127.0.0.1:9200/", "webhook.w.topics=fleet/7/#")
		var connected []*mqtttest.Client
		for i, n := range c.nodes {
			n.Connect(fmt.Sprint("old-", i), mqtttest.Persistent).Disconnect()
			connected = append(connected, n.Connect(fmt.Sprint("live-", i), mqtttest.Persistent))
		}
		time.Sleep(time.Second)

		// The other nodes do not answer, like those of a version that cannot be asked.
		c.lost.Store(regexp.MustCompile("sessions.delete"))
		c.nodes[0].expectOutput("sessions delete --offline -y", "^deleted 3 sessions\n<nil>$")
		c.nodes[0].expectOutput("sessions delete --search * -y", "^deleted 1 session\n", "Node mqtt-1 .* is not covered",
			"has not confirmed the deletion of 2 sessions")
		connected[1].Ping()

		c.lost.Store(nil)
		c.nodes[0].expectOutput("sessions delete --search * -y", "^deleted 2 sessions\n<nil>$")
		for _, client := range connected {
			client.ReadToEnd()
		}
		time.Sleep(time.Second)
		c.nodes[2].expectOutput("sessions", `\$bridge/webhook/w`, "!old-", "!live-")
	})
}

func TestSelectedSessionsSurviveAReturnOnAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t)
		for _, id := range []string{"gone", "returns", "visits"} {
			c.nodes[1].Connect(id, mqtttest.Persistent).Disconnect()
		}
		time.Sleep(time.Second)
		selected, err := c.nodes[0].admin().SelectSessions(&admin.SessionQuery{Offline: true})
		testutil.Must(t, err)

		returned := c.nodes[2].Connect("returns", mqtttest.Persistent)
		c.nodes[2].Connect("visits", mqtttest.Persistent).Disconnect()
		// A load balancer may send the second request to another node.
		done, err := c.nodes[1].admin().Cluster().DeleteSessions(t.Context(), selected.Sessions)
		if err != nil || done.Deleted != 1 || done.Changed != 2 {
			t.Errorf("%+v, %v", done, err)
		}
		returned.Ping()
		time.Sleep(time.Second)
		c.nodes[0].expectOutput("sessions", "returns", "visits", "!gone")
	})
}

// Lower limits leave the stored sessions alone, so the remedy for too many is to delete them.
func TestLoweredLimitsKeepSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		n := nodetest.Start(t, nodetest.Config(t, dir), nodetest.Options{})
		for _, id := range []string{"a", "b", "c"} {
			c := n.Connect(id, mqtttest.Persistent)
			c.TrySubscribe(1, "fleet/set", "fleet/get")
			c.Disconnect()
		}
		n.Connect("writer").Publish("fleet/set", "on", 1)
		lowered := nodetest.Config(t, dir, "maxSessions=1", "maxSessionExpiry=10s", "maxSubscriptions=1")
		n.Reload(lowered)
		time.Sleep(time.Minute)
		n.Stop()

		n = nodetest.Start(t, lowered, nodetest.Options{})
		time.Sleep(time.Minute)
		resumed := n.Connect("a", mqtttest.Persistent)
		resumed.ReceiveMessage("fleet/set", "on", 1)
		resumed.Disconnect()
		refused := n.Dial(mqtt.V5)
		refused.MustSend(mqtttest.Hello("new", mqtttest.Persistent))
		refused.ExpectClose()
		if !strings.Contains(n.Log(), "rocketmqtt sessions delete --offline") {
			t.Error("the log lacks the remedy")
		}

		a := n.Node().Admin()
		selected, err := a.SelectSessions(&admin.SessionQuery{Offline: true})
		testutil.Must(t, err)
		if done, err := a.Cluster().DeleteSessions(t.Context(), selected.Sessions); err != nil || done.Deleted != 3 {
			t.Errorf("%+v, %v", done, err)
		}
		n.Connect("new", mqtttest.Persistent)
	})
}
