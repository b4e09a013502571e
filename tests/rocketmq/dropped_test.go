//go:build long

package rocketmq

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A RocketMQ broker deletes all of its commit log except the newest file, as it does when its disk
// is nearly full. A running node then writes its state to RocketMQ again, so a node that starts
// later still finds that state.
func TestLogIsDropped(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{BrokerConf: map[string]string{
		"fileReservedTime": "1", "mappedFileSizeCommitLog": "4194304", "cleanResourceInterval": "1000",
		"deleteWhen": "00;01;02;03;04;05;06;07;08;09;10;11;12;13;14;15;16;17;18;19;20;21;22;23",
	}})
	old := broker.Start(t, nodeOptions(c, "enableMetaModule=true"))
	device := mqtttest.ConnectAsync(t, old.TCP, "dropped-device", &mqtttest.Inbox{})
	const sessions = 10
	boxes, kept := make([]mqtttest.Inbox, sessions), map[string]string{}
	for i := range boxes {
		offline := mqtttest.ConnectAsync(t, old.TCP, fmt.Sprint("dropped-away-", i), &boxes[i], mqtttest.Persistent)
		testutil.Must(t, offline.Subscribe(1, fmt.Sprintf("dropped-%d/#", i)))
		offline.Disconnect()
		topic := fmt.Sprintf("dropped-%d/kept", i)
		device.MustRetain(t, topic, "kept", 1)
		kept[topic] = "kept"
	}
	dropLog(t, c, device)

	fresh := broker.Start(t, nodeOptions(c, "enableMetaModule=true"))
	var all, first mqtttest.Inbox
	testutil.Must(t, mqtttest.ConnectAsync(t, fresh.TCP, "dropped-new", &first, mqtttest.Persistent).Subscribe(1, "dropped-0/new"))
	testutil.Must(t, mqtttest.ConnectAsync(t, fresh.TCP, "dropped-all", &all).Subscribe(1, "+/later"))
	for i := range boxes {
		testutil.Must(t, device.Publish(fmt.Sprintf("dropped-%d/new", i), fmt.Sprint("new ", i), 1))
		back := mqtttest.ResumeAsync(t, fresh.TCP, fmt.Sprint("dropped-away-", i), &boxes[i])
		if !back.SessionPresent {
			t.Errorf("session %d was lost", i)
		}
		_, err := boxes[i].Await(fmt.Sprint("new ", i))
		testutil.Must(t, err)
	}
	_, err := first.Await("new 0")
	testutil.Must(t, err)
	expectRetained(t, "dropped", "+/kept", kept, fresh)
	// The new node learns the topic names once the old node has rewritten them.
	for i := range boxes {
		later := fmt.Sprint("later ", i)
		testutil.Eventually(t, fmt.Sprintf("a + filter matches dropped-%d", i), func() bool {
			testutil.Must(t, device.Publish(fmt.Sprintf("dropped-%d/later", i), later, 1))
			return all.Count(later) > 0
		})
	}
}

// dropLog makes the broker delete everything that it has stored so far. It backdates the commit log
// files, because brokers expire files by modification time. A broker first checks for expired files
// one minute after startup.
func dropLog(t *testing.T, c *rocketmqtest.Cluster, device *mqtttest.Async) {
	t.Helper()
	rmq := admin(t, c)
	addr := c.Broker(0).Addr
	begins := func(topic string) int64 {
		first, err := rmq.MinOffset(t.Context(), addr, topic, 0)
		testutil.Must(t, err)
		return first
	}
	ends := map[string]int64{}
	for _, topic := range []string{"MQTT_SYS_TOPIC", "MQTT_SYS_SESSION", "MQTT_SYS_RETAINED"} {
		end, err := rmq.MaxOffset(t.Context(), addr, topic, 0)
		testutil.Must(t, err)
		ends[topic] = end
	}
	filler := string(make([]byte, 512<<10))
	for range 10 { // fill the current commit log file and start the next one
		testutil.Must(t, device.Publish("dropped-filler", filler, 1))
	}
	files, err := filepath.Glob(filepath.Join(c.Broker(0).StoreDir(), "commitlog", "*"))
	testutil.Must(t, err)
	slices.Sort(files)
	testutil.Eventually(t, "the broker deletes the old files", func() bool {
		for _, file := range files[:len(files)-1] {
			long := time.Now().Add(-2 * time.Hour)
			if err := os.Chtimes(file, long, long); err != nil && !os.IsNotExist(err) {
				t.Fatal(err)
			}
		}
		for topic, end := range ends {
			if begins(topic) < end {
				return false
			}
		}
		return true
	})
}
