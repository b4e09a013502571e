//go:build long

package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// expiredCertificate returns the settings for a TLS listener whose certificate has expired.
func expiredCertificate(t testing.TB) []string {
	dir, leaf := t.TempDir(), certtest.Root(t, "root").Issue("broker", certtest.Expired)
	return []string{
		"enableTlsServer=true", "mqttTlsPort=" + porttest.Port(t),
		"sslServerCertFile=" + certtest.Write(t, dir, "cert.pem", certtest.PEM(leaf)),
		"sslServerKeyFile=" + certtest.Write(t, dir, "key.pem", leaf.KeyPEM()),
	}
}

// A healthy node names the ones that have an expired certificate or other permissions, or were
// killed, and stays healthy itself. A node that was stopped leaves the list.
func TestFaultyNodesAreNamed(t *testing.T) {
	t.Parallel()
	aclFile := func(rules string) string { return "aclFile=" + certtest.Write(t, t.TempDir(), "acl", rules) }
	o := nodeOptions(rocketmqtest.Shared(t), broker.Failover(), aclFile("topic read #\n"))
	healthy, op := startWithConsole(t, "mqtt-0", o)
	expired := startNamed(t, "mqtt-1", o, expiredCertificate(t)...)
	lax := startNamed(t, "mqtt-2", o, aclFile("topic readwrite #\n"))
	killed := startNamed(t, "mqtt-3", o)
	broker.AwaitSettled(t, healthy, expired, lax, killed)
	op.awaitRunning("mqtt-1", "mqtt-2", "mqtt-3")

	killed.Kill()
	for _, command := range []string{"nodes", "status"} {
		op.await(command, 0, "mqtt-1 .*certificate.* expired", "differs +aclFile", `rules \w+ on mqtt-2 \S+\n`, "mqtt-3 .* dead")
	}
	op.await("events", 0, "another node died.*mqtt-3")
	for _, n := range []*broker.Broker{healthy, expired, lax} {
		testutil.Eventually(t, "each node logs the death and the difference", func() bool {
			return strings.Contains(n.Log(), "deadNodeName=mqtt-3") && strings.Contains(n.Log(), "key=aclFile")
		})
	}

	lax.Stop()
	op.await("events", 0, "another node stopped.*mqtt-2")
	testutil.Eventually(t, "the node and its difference are gone", func() bool {
		got := op.run("nodes")
		return got.matches(0, "mqtt-3 .* dead") && !got.matches(0, "mqtt-2|aclFile")
	})
}

// A node that was paused beyond the deadline of a request finds it in its socket, and ignores it.
func TestPausedNodeIgnoresLateRequest(t *testing.T) {
	t.Parallel()
	o := nodeOptions(rocketmqtest.Shared(t), broker.NoFailover())
	_, op := startWithConsole(t, "mqtt-0", o)
	owner := startNamed(t, "mqtt-1", o)
	pump := mqtttest.Connect(t, owner.TCP, mqtttest.Hello("pump-7", mqtttest.Persistent))
	op.await("clients list --node mqtt-1", 0, "pump-7")

	owner.Pause()
	op.require("clients disconnect pump-7 --yes", 1, "the outcome is unknown", "mqtt-1")
	op.require("clients show pump-7", 0, "mqtt-1.*(did not answer|announce)")
	op.require("clients list", 0, "pump-7", "mqtt-1.*(did not answer|announce)")
	op.require("explain --client pump-7", 0, "UNKNOWN.*mqtt-1")
	owner.Resume()

	// The only queue delivers this request after the late one.
	op.await("clients show pump-7", 0, `127\.0\.0\.1:\d+`)
	pump.Ping()
	if strings.Contains(owner.Log(), "action=disconnect") {
		t.Error("the node has run the request after its deadline")
	}
	op.disconnect("pump-7", pump)
}

// The nodes answer each other while either of two brokers is down, and list nobody as dead.
func TestNodesAnswerWithOneBroker(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{Brokers: 2})
	o := nodeOptions(c, broker.Failover())
	o.AllowErrors = true // about the broker
	first, op := startWithConsole(t, "mqtt-0", o)
	owner := startNamed(t, "mqtt-1", o)
	broker.AwaitSettled(t, first, owner)
	op.awaitRunning("mqtt-1")

	for down := range c.Brokers() {
		// Each broker has eight queues of the session log. The client needs the one with its own.
		id := "pump"
		for i := 0; sessionlog.QueueOf(id, 16)/8 == down; i++ {
			id = fmt.Sprint("pump-", i)
		}
		pump := mqtttest.Connect(t, owner.TCP, mqtttest.Hello(id, mqtttest.Persistent))

		testutil.Must(t, c.Broker(down).Kill())
		op.await("clients show "+id, 0, "mqtt-1", `127\.0\.0\.1:\d+`)
		// If both nodes report the same problem, its text is printed only once.
		name := c.Broker(down).Name
		op.await("nodes", 0, "mqtt-1 .* running", name, "mqtt-1 .*("+name+"|RocketMQBrokerUnavailable, as above)")
		op.disconnect(id, pump)

		testutil.Must(t, c.Broker(down).Start())
		op.await("nodes", 0, "mqtt-0 .* healthy", "mqtt-1 .* healthy")
	}
	if got := op.run("events"); got.status != 0 || got.matches(0, "another node died") {
		t.Error(got)
	}
}
