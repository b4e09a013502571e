//go:build rocketmq || long

package cluster

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A session belongs to the user who created it. No other user can take it over on any node, and
// such an attempt affects neither the owner's connection nor its pending messages.
func TestPrincipal(t *testing.T) {
	t.Parallel()
	cluster := rocketmqtest.Shared(t)
	const user, key, id = "owner", "a-secret-key", "principal-owned"
	nodes := startNodes(t, 3,
		nodeOptions(cluster, broker.NoFailover(), "username="+user, "secretKey="+key, "allowAnonymous=true", "bindAddress=127.0.0.1"))
	c := newWorkload(t, addresses(nodes))
	c.stable = true
	s := c.stream("principal", 2)
	r := newReader(id, mqtt.V5, 2, "principal", []*stream{s})
	r.user, r.password = user, auth.Password(key, id)
	c.addReader(r, 0)
	c.addWriter(newWriter("principal-writer", mqtt.V311, s), 1)
	c.publish(publishInterval, 1<<30)
	for _, at := range []int{0, 1, 2} {
		testutil.Must(t, c.moveTo(c.roamers[0], at, leaveDisconnect))
		for _, addr := range c.addrs {
			for _, v := range []mqtt.Version{mqtt.V311, mqtt.V5} {
				for _, clean := range []bool{false, true} {
					expectNotAuthorized(t, addr, v, id, clean)
				}
			}
		}
		c.awaitProgress("after the takeover attempts", 5)
		if got := r.connectedTimes(); got != at+2 {
			t.Errorf("the owner has connected %d times, want %d", got, at+2)
		}
	}
	c.drain()
}

// expectNotAuthorized connects anonymously with the given client ID, and checks that the CONNECT is
// refused.
func expectNotAuthorized(t *testing.T, addr string, v mqtt.Version, id string, clean bool) {
	t.Helper()
	c := mqtttest.Dial(t, addr, v)
	defer c.Close()
	c.MustSend(&mqtt.Connect{Version: v, ClientID: []byte(id), CleanStart: clean, RequestProblem: true, ReceiveMaximum: 10})
	if ack := mqtttest.Expect[mqtt.Connack](c); ack.Code != mqtt.NotAuthorized || ack.SessionPresent {
		t.Errorf("MQTT %d at %s, clean %t: got %+v, want Not Authorized", v, addr, clean, ack)
	}
}
