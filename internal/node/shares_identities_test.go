package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestSoleIdentityGetsWholeLimits(t *testing.T) {
	for _, l := range append(storedLimits(), sharedLimit{"maxConn=20", grabClients(), nil}) {
		testutil.Simulate(t, l.setting, func(t *testing.T) {
			l.expect(simulate(t, "delayedPublish=true", l.setting), "pump", "a", 20, 20)
		})
	}
}

func TestIdentitiesOfAllListenersCount(t *testing.T) {
	l := storedLimits()[1]
	for settings, want := range map[string]int{
		"username=pump password=secret":                                                            20,
		"username=pump password=secret allowAnonymous=true":                                        16,
		"username=pump password=secret mqttPort=1883 listener.x.port=1 listener.x.login=anonymous": 16,
		"username=pump password=secret mqttPort=1883 listener.x.port=1 listener.x.login=users":     20,
	} {
		testutil.Simulate(t, settings, func(t *testing.T) {
			l.expect(simulate(t, append(strings.Fields(settings), l.setting)...), "pump", "a", 20, want)
		})
	}
}

func TestSharesFollowTheIdentities(t *testing.T) {
	testutil.Simulate(t, "standalone", func(t *testing.T) {
		l, file := storedLimits()[1], writeLogins(t, "", "pump")
		n, step := simulate(t, "passwordFile="+file, l.setting), 0
		expect := func(want int) {
			t.Helper()
			step++
			time.Sleep(3 * time.Second)
			l.grab = grabMessages(fmt.Sprint("step", step, "/"), true, 1)
			l.expect(n, "pump", "a", 20, want)
		}
		store := func(name string) {
			_, err := n.admin().SetUsers(t.Context(), []users.Change{{Name: name, Password: "secret"}})
			testutil.Must(t, err)
		}

		expect(20)
		writeLogins(t, file, "pump", "meter")
		expect(16)
		writeLogins(t, file, "meter")
		time.Sleep(3 * time.Second)
		store("pump")
		expect(16)
		writeLogins(t, file, "pump")
		expect(20)
		store("meter")
		expect(16)
		_, err := n.admin().DeleteUsers(t.Context(), []string{"meter"})
		testutil.Must(t, err)
		expect(20)
	})
}

func TestIdentitiesOfOtherNodesCount(t *testing.T) {
	testutil.Simulate(t, "cluster", func(t *testing.T) {
		cluster, l := startUnevenCluster(t), storedLimits()[1]
		cluster.Topics["MQTT_SYS_NODES"] = 1
		fleet := []string{"username=pump", "password=secret", l.setting}
		a := cluster.start(0, fleet...).simulated
		cluster.start(0, fleet...)
		time.Sleep(10 * time.Second)
		l.expect(a, "pump", "a", 18, 18)

		cluster.start(0, append(fleet, "listener.x.port=1", "listener.x.login=anonymous")...)
		time.Sleep(10 * time.Second)
		l.expect(a, "pump", "b", 2, 0)
	})
}
