//go:build mosquitto || long

package migrate_test

import (
	"fmt"
	"maps"
	"path/filepath"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// observeAccess returns which users are admitted, and which topics they can write and read.
func observeAccess(t *testing.T, addr string) map[string]bool {
	seen := map[string]bool{}
	for id, user := range map[string]string{
		"1": "sensor", "device-9": "bound", "device-8": "bound", "": "pump", "2": "gone", "3": "nobody",
	} {
		conn, _, err := mqtttest.Open(addr, mqtttest.Hello(id, asUser(user, "secret")))
		seen["connect "+id] = err == nil
		if err == nil {
			_ = conn.Close()
		}
	}
	admin := connect(t, addr, "admin", mqtttest.V311, asUser("admin", "secret"))
	admin.Subscribe("#", 0)
	for user, login := range map[string][]mqtttest.Option{
		"sensor": {asUser("sensor", "secret")}, "viewer": {asUser("viewer", "secret")}, "anonymous": nil,
	} {
		for i, name := range []string{"site/a", "site/config/x", "site/config/y", "site/secret", "site/public", "other"} {
			// mosquitto 2.0.11 may answer a denied request by closing the connection.
			writer := connect(t, addr, fmt.Sprint(user, "-writer-", i), append(login, mqtttest.V311)...)
			writer.MustSend(writer.Message(name, "write", 1))
			_, _ = writer.Read(testutil.Timeout)
			seen[fmt.Sprint(user, " writes ", name)] = receivedBeforeMark(admin)

			reader := connect(t, addr, fmt.Sprint(user, "-reader-", i), append(login, mqtttest.V311)...)
			_, err := mqtttest.Call[mqtt.Suback](reader.Conn, mqtttest.Subscription(1, 0, name))
			admin.Publish(name, "read", 1)
			receivedBeforeMark(admin)
			seen[fmt.Sprint(user, " reads ", name)] = err == nil && receivedBeforePing(reader)
			_ = reader.Close()
		}
	}
	return seen
}

// receivedBeforeMark reports whether c receives anything before a message that it publishes now.
func receivedBeforeMark(c *mqtttest.Client) (received bool) {
	c.Publish("mark", "mark", 1)
	for string(c.Receive().Payload) != "mark" {
		received = true
	}
	return received
}

// receivedBeforePing reports whether c receives anything before the answer to a PINGREQ.
func receivedBeforePing(c *mqtttest.Client) (received bool) {
	c.MustSend(wire.Ping{})
	for c.Next() != any(wire.Ping{}) {
		received = true
	}
	return received
}

// TestDynamicSecurity compares the converted files with the real plugin.
func TestDynamicSecurity(t *testing.T) {
	t.Parallel()
	plugins, _ := filepath.Glob("/usr/lib/*/mosquitto_dynamic_security.so")
	if len(plugins) == 0 {
		t.Fatal("mosquitto's dynamic security plugin is not installed; get it with: make tools")
	}
	file := writeFile(t, readFile(t, "../../internal/ops/transfer/dynsec/testdata/dynamic-security.json"))
	old := broker.Start(t, broker.Options{
		Kind: broker.Mosquitto, Conf: []string{"set_tcp_nodelay true", "plugin " + plugins[0], "plugin_opt_config_file " + file},
	})
	dir := t.TempDir()
	to := standalone(t, "passwordFile="+dir+"/passwords", "aclFile="+dir+"/acl.conf", "allowAnonymous=true", "bindAddress=127.0.0.1")
	for range 2 { // repeating it is harmless
		cmd := command(t, to, "import", file)
		cmd.Dir = dir
		testutil.Must(t, cmd.Run())
	}
	want, got := observeAccess(t, old.TCP), observeAccess(t, broker.Start(t, to).TCP)
	if !want["connect device-9"] || !want["sensor writes site/a"] || !want["viewer reads site/a"] || !maps.Equal(got, want) {
		t.Fatalf("the plugin allows\n%v\nand the files allow\n%v", want, got)
	}
	cmd := command(t, to, "import", file, "--acl-file", file)
	cmd.Dir = dir
	if cmd.Run() == nil {
		t.Fatal("the import replaced existing files")
	}
}
