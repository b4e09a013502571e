//go:build mosquitto || long

package migrate_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// mosquitto_passwd has written these lines. Both passwords are "secret".
const swapPasswords = `ann:$7$101$uX89Op3z9CjDAYh8$fBpPpY0yfXE+AMI7gI5DZMUhpbc1hPf6e7oWeARpB783o/g4Icm2iWSlT8NhxYb38XVeSqk/sHod9vxRa80z3g==
app:$7$101$H+d/nJ9zV6aAtIit$qu754iTPHoXXoEXE+VyAIja1uLHo5Te8ga2oedm4GlJOXpPEQ/v8nDUeHOSM2/1Amm48T4juhWjugOVWewjUnA==
`

const swapACL = "user ann\ntopic read cmd/#\ntopic read state\nuser app\ntopic readwrite #\n"

// fileLine returns a directive that names a file with the given text.
func fileLine(t *testing.T, directive, text string) string {
	path := filepath.Join(t.TempDir(), directive)
	testutil.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return directive + " " + path
}

// After a restart, mosquitto 2.0.11 saves an anonymous client with another client's user name.
func TestSwapWithAnonymousDevice(t *testing.T) {
	t.Parallel()
	b := broker.Start(t, broker.Options{Kind: broker.Mosquitto, NoRace: true, Conf: []string{fileLine(t, "password_file", swapPasswords)}})
	named := connect(t, b.TCP, "named", asUser("ann", "secret"), mqtttest.Persistent)
	named.Subscribe("cmd", 1)
	named.Disconnect()
	subscribeAndLeave(t, b.TCP, "anonymous", "cmd")
	b.Stop()
	b.Start()
	publisher(t, b.TCP).Publish("cmd", "on", 1)
	b.Stop()

	b.Swap()
	resume(t, b.TCP, "anonymous").ReceiveMessage("cmd", "on", 1)
	resume(t, b.TCP, "named", asUser("ann", "secret")).ReceiveMessage("cmd", "on", 1)
}

// TestSwap stops a gateway's mosquitto during an outage of its hub, and starts rocketmqtt with the
// same file and no other step.
func TestSwap(t *testing.T) {
	t.Parallel()
	hub := broker.Start(t, broker.Options{Kind: broker.Mosquitto})
	subscribeAndLeave(t, hub.TCP, "backend", "site/#")
	gateway := broker.Start(t, broker.Options{Kind: broker.Mosquitto, NoRace: true, Conf: []string{
		fileLine(t, "password_file", swapPasswords), fileLine(t, "acl_file", swapACL), "queue_qos0_messages true",
		"connection up", "address " + hub.TCP, "topic site/# out 1", "topic cmd/# in 1", "notifications false",
	}})
	ann, app := asUser("ann", "secret"), asUser("app", "secret")

	// The bridge has subscribed at the hub once a retained command has crossed it.
	publisher(t, hub.TCP).PublishRetained("cmd/first", "x", 1)
	device := connect(t, gateway.TCP, "pump", ann, mqtttest.V311, mqtttest.Persistent)
	device.Subscribe("cmd/#", 1)
	device.ReceiveMessage("cmd/first", "x", 1)
	device.Ping()
	device.Disconnect()
	hub.Stop()

	pub := connect(t, gateway.TCP, "app", app, mqtttest.V311)
	pub.PublishRetained("state", "idle", 1)
	qosOf := func(i int) byte { return byte(i % 2) }
	for i := range 30 {
		pub.Publish("cmd/local", number(i), qosOf(i))
		pub.Publish("site/a", number(i), qosOf(i))
	}
	gateway.Stop()
	database := filepath.Join(gateway.Dir(), "mosquitto.db")
	saved, err := os.ReadFile(database)
	testutil.Must(t, err)

	hub.Start()
	publisher(t, hub.TCP).Publish("cmd/remote", "meanwhile", 1)
	backend := resume(t, hub.TCP, "backend")
	gateway.Swap()

	for i := range 30 {
		if p := backend.Receive(); string(p.Topic) != "site/a" || string(p.Payload) != number(i) {
			t.Fatalf("message %d at the hub is %q on %s", i, p.Payload, p.Topic)
		}
	}
	if conn, _, err := mqtttest.Open(gateway.TCP, mqtttest.Hello("pump", mqtttest.Persistent)); err == nil {
		_ = conn.Close()
		t.Error("an anonymous client got the client ID of ann's session")
	}
	device = resume(t, gateway.TCP, "pump", ann, mqtttest.V311)
	for i := range 30 {
		device.ReceiveMessage("cmd/local", number(i), qosOf(i))
	}
	device.ReceiveMessage("cmd/remote", "meanwhile", 1)
	reader := connect(t, gateway.TCP, "reader", ann)
	reader.Subscribe("state", 1)
	reader.ReceiveMessage("state", "idle", 1)

	if now, err := os.ReadFile(database); err != nil || string(now) != string(saved) {
		t.Errorf("mosquitto.db has changed: %v", err)
	}
	if log := gateway.Log(); strings.Contains(log, "left out") {
		t.Errorf("the import was not complete:\n%s", log)
	}
}
