package node_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestIDStaysWithItsUserInACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t, "login=users,anonymous", "isolateUsers=true")
		home, other := c.nodes[0], c.nodes[1]
		for _, name := range []string{"app", "pump"} {
			home.expectResponse(`alice POST /api/v1/users/add {"username":"`+name+`","password":"secret"}`, `"created"`)
		}
		time.Sleep(spreadTime)
		home.visit("app", "app", mqtt.Success)
		for _, id := range []string{"freed", "banned", "deleted"} {
			home.visit(id, "app", mqtt.Success, mqtttest.Persistent)
		}

		ack := other.visit("freed", "pump", mqtt.NotAuthorized, func(p *mqtt.Connect) { p.RequestProblem = true })
		other.expectText(ack.Reason, "another user", "!app")
		other.expectText(other.Log(), `client=freed user=pump .* owner=app hint=.*rocketmqtt sessions delete CLIENT`)
		other.expectOutput("sessions delete freed --yes", "<nil>")
		other.visit("freed", "pump", mqtt.Success)

		other.expectOutput("bans add user app --yes", "<nil>")
		other.visit("banned", "pump", mqtt.Success)
		other.visit("app", "pump", mqtt.Success)
		other.expectOutput("bans delete user app --yes", "<nil>")
		other.visit("deleted", "pump", mqtt.NotAuthorized)
		other.visit("app", "pump", mqtt.NotAuthorized)

		_, err := other.admin().DeleteUsers(t.Context(), []string{"app"})
		testutil.Must(t, err)
		other.visit("deleted", "pump", mqtt.Success)
		other.visit("app", "pump", mqtt.Success)
	})
}

func TestIDFollowsPasswordFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := writeLogins(t, "", "app", "pump", "meter", "valve", `tied clientid="meter"`)
		n := simulate(t, "passwordFile="+file)

		n.visit("valve", "pump", mqtt.Success)
		n.visit("valve", "valve", mqtt.Success)
		n.visit("valve", "pump", mqtt.NotAuthorized)
		if !strings.Contains(n.Log(), `owner=valve hint="the ID is the owner's user name; give the client its own ID`) {
			t.Errorf("the log lacks the owner and the remedy:\n%s", n.Log())
		}
		n.visit("pump", "pump", mqtt.Success)

		// clientid= takes precedence over a name.
		n.visit("meter", "meter", mqtt.Success, mqtttest.Persistent)
		n.visit("meter", "tied", mqtt.Success, mqtttest.Persistent)
		n.visit("meter", "meter", mqtt.NotAuthorized)
		n.visit("tied", "pump", mqtt.Success)

		n.visit("backend", "app", mqtt.Success, mqtttest.Persistent)
		n.visit("backend", "pump", mqtt.NotAuthorized)
		writeLogins(t, file, "pump", "new")
		time.Sleep(spreadTime)
		n.visit("backend", "pump", mqtt.Success)
		n.visit("valve", "pump", mqtt.Success)
	})
}

func TestIDAfterARestart(t *testing.T) {
	for setting, want := range map[string]mqtt.ReasonCode{
		"bindClientId=off": mqtt.NotAuthorized, "bindClientId=prefix": mqtt.Success, "isolateUsers=false": mqtt.Success,
	} {
		testutil.Simulate(t, setting, func(t *testing.T) {
			start := prepareRestarts(t, "isolateUsers=true", "passwordFile="+writeLogins(t, "", "app", "pump"))
			n := start()
			n.visit("pump:1", "app", mqtt.Success, mqtttest.Persistent)
			n.Stop()
			start(setting).visit("pump:1", "pump", want)
		})
	}
}

func TestIDStaysWithAFlappingOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := simulate(t, "isolateUsers=true", "flappingLimit=1", "passwordFile="+writeLogins(t, "", "app", "pump"))
		for _, want := range []mqtt.ReasonCode{mqtt.Success, mqtt.Success, mqtt.Banned} {
			n.visit("backend", "app", want, mqtttest.Persistent)
		}
		n.visit("backend", "pump", mqtt.NotAuthorized)
	})
}

// A clean session leaves nothing but its owner in the session log.
func TestOwnLoginReplacesCleanSessionOnAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t, "passwordFile="+writeLogins(t, "", "fleet", "pump"))
		home, other := c.nodes[0], c.nodes[1]
		former := home.Dial(mqtt.V5)
		former.Handshake(mqtttest.Hello("pump", loginAs("fleet")))
		time.Sleep(time.Second)

		heir := other.Dial(mqtt.V5)
		heir.Handshake(mqtttest.Hello("pump", loginAs("pump")))
		if d := mqtttest.Expect[mqtt.Disconnect](former); d.Code != mqtt.SessionTakenOver {
			t.Errorf("the former user got %v", d.Code)
		}
		time.Sleep(time.Second)
		heir.Ping()
		heir.Disconnect()
		home.visit("pump", "fleet", mqtt.NotAuthorized)
	})
}
