package migrate_test

// This file tests what format 6 adds to the samples. record_test.go in samples06 describes them.

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// checkEndedFilter checks a session that has replaced a filter while three of its messages were
// pending. A fourth message is older than the new filter, and the old one did not match it.
func (n *releasedNode) checkEndedFilter() {
	c := resume(n.t, n.node.TCP, "widened")
	for i := range 3 {
		c.ReceiveMessage("t/site/1", fmt.Sprint(i), 1)
	}
	finish(c, publisher(n.t, n.node.TCP), "t/site/1/2")
}

// checkMarkedWills checks two retained wills, with QoS 0 and 1.
func (n *releasedNode) checkMarkedWills() {
	n.expectText(n.run("retained", "list", "t/will/+"), "lost-0 (will)", "lost-1 (will)")
}

// The seals and witnesses of version 0.6 reveal a list that has lost its end, or its file.
func TestReleasedSeals(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"users.tsv", "bans.jsonl"} {
		n := newUserNode(t)
		unzip(t, samples06+"standalone.zip", n.options.Dir)
		path := filepath.Join(n.options.Dir, file)
		loseLastLine(t, path)
		n.expectRefusal(file, "shorter")
		testutil.Must(t, os.Remove(path))
		n.expectRefusal(file, "missing")
	}
}

// Without the report of the repair, only holes.json keeps its hole from failing a backup.
func TestReleasedHoles(t *testing.T) {
	t.Parallel()
	n := newUserNode(t)
	unzip(t, samples06+"repaired.zip", n.options.Dir)
	testutil.Must(t, os.RemoveAll(filepath.Join(n.options.Dir, "damaged")))
	n.expect(0, []string{"backup", "-"})
}

// The export says that its broker was stopped, so the import keeps an open QoS 2 exchange.
func TestReleasedExportOfAStoppedBroker(t *testing.T) {
	t.Parallel()
	o := standalone(t, "maxSessionExpiry=never")
	importAll(t, o, samples06+"stopped.jsonl")
	addr := start05(t, o).TCP

	sender := resume(t, addr, "sender")
	sender.PublishPacket(&mqtt.Publish{Topic: []byte("t/cmd"), Payload: []byte("once"), QoS: 2, PacketID: 99, Dup: true})
	pump := resume(t, addr, "pump")
	pump.ReceiveMessage("t/cmd", "once", 1)
	finish(pump, sender, "t/cmd")
}

// A new node begins at the starting point, and an upgraded one at the checkpoint of its view.
// Neither reads the history, which the test makes unreadable.
func TestReleasedCompaction(t *testing.T) {
	t.Parallel()
	const obsolete = 100 // messages at the beginning of the retained message log
	for _, name := range []string{"new node", "upgraded node"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := &releasedNode{t: t, options: standalone(t, "localAddress=127.0.0.1", "enableMetaModule=true")}
			dump := unzipRocketMQ(t, samples06+"compacted.zip", n.options.Dir)
			if name == "new node" {
				n.options.Dir = t.TempDir()
			}
			for _, m := range dump["broker-system"]["MQTT_SYS_RETAINED/0"][:obsolete] {
				clear(m.Body)
			}
			n.useRocketMQ(dump)
			n.start()

			c := connect(t, n.node.TCP, "reader")
			c.Subscribe("t/deleted", 1)
			for topic, payload := range map[string]string{"t/cold": "stays", "t/hot": "99", "t/late": "follows"} {
				c.Subscribe(topic, 1)
				c.ReceiveMessage(topic, payload, 1)
			}
			n.expectText(get(t, "http://"+n.node.Exporter+"/metrics"), "rocketmqtt_rocketmq_retained_records_unreadable_total 0\n")
		})
	}
}
