//go:build slow || long

package migrate_test

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// The copies hold a packet ID whose PUBREL has not arrived. Unless the copy is final, the publisher
// may have released it since, and its next message with that ID is a new one.
func TestPacketIDsOfACopy(t *testing.T) {
	t.Parallel()
	must := func(t *testing.T, on broker.Options, args ...string) {
		t.Helper()
		if out, err := command(t, on, args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	reading := func(payload string) *mqtt.Publish {
		return &mqtt.Publish{Topic: []byte("meter"), Payload: []byte(payload), QoS: 2, PacketID: 7}
	}
	from, archive := standalone(t), filepath.Join(t.TempDir(), "backup.tar")
	source := broker.Start(t, from)
	meter := connect(t, source.TCP, "meter", mqtttest.Persistent)
	meter.MustSend(reading("old"))
	meter.ExpectAck(mqtt.PUBREC, 7)
	must(t, from, "backup", archive)
	if !bytes.Contains(readFile(t, archive), []byte("data/restore.done")) {
		t.Error("a directory that is unpacked with tar would keep the packet IDs")
	}
	running := export(t, from)
	source.Stop()
	stopped, restored := export(t, from), standalone(t)
	must(t, restored, "restore", archive)

	for name, c := range map[string]struct {
		args  []string
		isNew bool
	}{
		"restore":                           {[]string{"restore", archive}, true},
		"export of a running broker":        {[]string{"import", running}, true},
		"export of a restored directory":    {[]string{"import", export(t, restored)}, true},
		"export of a stopped broker":        {[]string{"import", stopped}, false},
		"export of a stopped broker, again": {[]string{"import", "--again", stopped}, true},
	} {
		t.Run(name, func(t *testing.T) {
			to := standalone(t)
			must(t, to, c.args...)
			addr := broker.Start(t, to).TCP
			app, meter := connect(t, addr, "app"), resume(t, addr, "meter")
			app.Subscribe("meter", 1)
			meter.PublishPacket(reading("next"))
			if c.isNew {
				app.ReceiveMessage("meter", "next", 1)
			}
			finish(app, meter, "meter")
		})
	}
}

func TestRestoreKeepsBans(t *testing.T) {
	t.Parallel()
	n, dir := newUserNode(t).start(), t.TempDir()
	empty, full := filepath.Join(dir, "empty.tar"), filepath.Join(dir, "full.tar")
	n.expect(0, []string{"backup", empty})
	n.expect(0, []string{"bans", "add", "--yes", "user", "early"})
	n.expect(0, []string{"backup", full})
	n.expect(0, []string{"bans", "add", "--yes", "user", "late"})
	n.Stop()
	newUserNode(t).expect(0, []string{"restore", full}, "banned since then can connect again", "rocketmqtt bans")
	n.expect(0, []string{"restore", "--force", full}, "bans since the backup: 1 added")
	n.expect(0, []string{"restore", "--force", empty}, "bans since the backup: 2 added")
	n.Start()
	n.expect(0, []string{"bans", "list"}, "early", "late")
}
