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

// A broker drops all of its log but the newest file, as when its disk is nearly full: what a node that runs knows is written again, and a new node has it.
func TestLogIsDropped(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{Version: rocketmqtest.V540, BrokerConf: map[string]string{
		"fileReservedTime": "1", "mappedFileSizeCommitLog": "4194304", "cleanResourceInterval": "1000",
		"deleteWhen": "00;01;02;03;04;05;06;07;08;09;10;11;12;13;14;15;16;17;18;19;20;21;22;23",
	}})
	old := broker.Start(t, nodeOptions(c, "enableMetaModule=true"))
	device := mqtttest.ConnectAsync(t, old.TCP, "dropped-device", &mqtttest.Inbox{})
	const sessions = 10
	boxes, kept := make([]mqtttest.Inbox, sessions), map[string]string{}
	for i := range boxes {
		away := mqtttest.ConnectAsync(t, old.TCP, fmt.Sprint("dropped-away-", i), &boxes[i], mqtttest.Persistent)
		testutil.Must(t, away.Subscribe(1, fmt.Sprintf("dropped-%d/#", i)))
		away.Disconnect()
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
			t.Errorf("session %d is gone", i)
		}
		_, err := boxes[i].Await(fmt.Sprint("new ", i))
		testutil.Must(t, err)
	}
	_, err := first.Await("new 0")
	testutil.Must(t, err)
	retains(t, "dropped", "+/kept", kept, fresh)
	for i := range boxes { // the names of topics are there once the other node has written them again
		later := fmt.Sprint("later ", i)
		testutil.Eventually(t, fmt.Sprintf("+ finds dropped-%d", i), func() bool {
			testutil.Must(t, device.Publish(fmt.Sprintf("dropped-%d/later", i), later, 1))
			return all.Count(later) > 0
		})
	}
}

// dropLog has the broker of c drop all that it has by now: it is made old, since brokers go by the time of a file. Brokers look first when they have run for a minute.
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
	for range 10 { // the rest of this file, and some of the next one
		testutil.Must(t, device.Publish("dropped-filler", filler, 1))
	}
	files, err := filepath.Glob(filepath.Join(c.Broker(0).StoreDir(), "commitlog", "*"))
	testutil.Must(t, err)
	slices.Sort(files)
	testutil.Eventually(t, "what was written is dropped", func() bool {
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
