package migrate_test

// This file tests what format 7 adds to the samples. record_test.go in samples07 describes them.

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// prolongBans moves the ends of bans to the year 2286, because automatic ones last at most a day.
func prolongBans(text []byte) []byte {
	return regexp.MustCompile(`"(expires|keep|storeExpires)":\d+`).ReplaceAll(text, []byte(`"$1":9999999999999`))
}

// checkScopedBans checks that each ban keeps only its own user from the client ID.
func checkScopedBans(t *testing.T, addr string) {
	t.Helper()
	ann := asUser("ann", "secret")
	expectBanned(t, addr, "nameless")
	if _, _, err := mqtttest.Open(addr, mqtttest.Hello("flapping", ann)); !mqtttest.IsRefused(err, mqtt.Banned) {
		t.Errorf("the banned user got %v", err)
	}
	mqtttest.Connect(t, addr, mqtttest.Hello("nameless", ann))
	mqtttest.Connect(t, addr, mqtttest.Hello("flapping"))
}

func TestReleasedScopedBans(t *testing.T) {
	t.Parallel()
	o := standalone(t, "isolateUsers=true")
	unzip(t, samples07+"isolated.zip", o.Dir)
	file := filepath.Join(o.Dir, "bans.jsonl")
	_, unsealed, _ := bytes.Cut(readFile(t, file), []byte("\n"))
	testutil.Must(t, os.WriteFile(file, prolongBans(unsealed), 0o600))

	checkScopedBans(t, start05(t, o).TCP)
}

// A new node gets the bans from RocketMQ, and reads the idle heartbeats of a node and an export.
func TestReleasedScopedBansAndIdleHeartbeats(t *testing.T) {
	t.Parallel()
	n := &releasedNode{t: t, options: standalone(t,
		"isolateUsers=true", "localAddress=127.0.0.1", "bindAddress=127.0.0.1", "login=users,anonymous", "maxSessionExpiry=never")}
	dump := unzipRocketMQ(t, samples07+"isolated-rocketmq.zip", t.TempDir())
	system := dump["broker-system"]
	for i, m := range system["MQTT_SYS_TOPIC/0"] {
		system["MQTT_SYS_TOPIC/0"][i].Body = prolongBans(m.Body)
	}

	const exportHeartbeat = 18
	const idleStatus = "\x03\x00\x00\x01" // the length, two empty lists and the flag
	if body := system["MQTT_SYS_SESSION/0"][exportHeartbeat].Body; !bytes.HasSuffix(body, []byte(idleStatus)) {
		t.Fatalf("the sample has no idle heartbeat: %x", body)
	}
	n.useRocketMQ(dump)
	n.start()

	resume(t, n.node.TCP, "pump")
	checkScopedBans(t, n.node.TCP)
	n.expectText(get(t, "http://"+n.node.Exporter+"/metrics"), "rocketmqtt_rocketmq_session_records_unreadable_total 0\n")
}

func TestReleasedExportOfADeepTopic(t *testing.T) {
	t.Parallel()
	o := standalone(t, "maxSessionExpiry=never")
	importAll(t, o, samples07+"deep.jsonl")

	deep := "t" + strings.Repeat("/x", 128)
	pump := resume(t, start05(t, o).TCP, "pump")
	pump.ReceiveMessage(deep, "deep", 1)
	pump.Subscribe("t/x/#", 1)
	if !pump.ReceiveMessage(deep, "deep", 1).Retain {
		t.Error("the retained message has no RETAIN flag")
	}
}
