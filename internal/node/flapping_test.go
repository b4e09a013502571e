package node_test

import (
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

func TestFlappingBansOnlyItsUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t, "isolateUsers=true", "flappingLimit=2", "login=file,anonymous",
			"passwordFile="+writeLogins(t, "", "app", "pump"))
		home, other := c.nodes[0], c.nodes[1]
		flappers := []string{"pump", ""}
		for _, user := range flappers {
			home.visit("backend", user, mqtt.Success)
			home.visit("backend", user, mqtt.Success)
		}
		home.visit("backend", "app", mqtt.Success)
		home.expectOutput("bans list", "!backend")

		for _, user := range flappers {
			home.Connect("backend", loginAs(user)).ReadToEnd()
		}
		backend := home.Connect("backend", loginAs("app"))
		time.Sleep(spreadTime)
		backend.Ping()
		backend.Disconnect()
		for _, user := range flappers {
			other.visit("backend", user, mqtt.Banned)
			other.visit("another", user, mqtt.Success)
		}

		other.expectOutput("bans list", "backend .*only to the user pump", "backend .*only to anonymous clients")
		other.expectResponse("bob GET /api/v1/bans?after="+url.QueryEscape(other.admin().Bans("", 1).Next), "pump", "!anonymous")
		other.expectOutput("bans delete client backend --yes", "<nil>")
		time.Sleep(spreadTime)
		for _, user := range flappers {
			home.visit("backend", user, mqtt.Success)
		}
	})
}

func TestFlappingBansTheIDWithoutIsolation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := simulate(t, "isolateUsers=false", "flappingLimit=1", "passwordFile="+writeLogins(t, "", "app", "pump"))
		n.visit("app", "pump", mqtt.Success)
		n.visit("app", "pump", mqtt.Success)
		n.visit("app", "app", mqtt.Banned)
	})
}
