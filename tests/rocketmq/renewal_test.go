//go:build long

package rocketmq

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A device sleeps while the broker deletes its commands, then their copies, and then the copies of
// those. One of the two nodes is killed along the way.
func TestSleepingDeviceOutlastsThreeDeletions(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{BrokerConf: map[string]string{
		"fileReservedTime": "1", "mappedFileSizeCommitLog": "1048576", "cleanResourceInterval": "1000",
		"deleteWhen": "00;01;02;03;04;05;06;07;08;09;10;11;12;13;14;15;16;17;18;19;20;21;22;23",
	}})
	nodes := []*broker.Broker{broker.Start(t, nodeOptions(c)), broker.Start(t, nodeOptions(c))}
	backend := mqtttest.ConnectAsync(t, nodes[1].TCP, "backend", &mqtttest.Inbox{})
	awaitDeletion(t, c, backend) // from which the nodes learn the retention

	hello := mqtttest.Hello("sleeper", mqtttest.Persistent)
	device := mqtttest.Connect(t, nodes[0].TCP, hello)
	device.Subscribe("sleep/cmd", 2)
	device.Disconnect()

	const deletions, perDeletion = 3, 20
	for round := range deletions {
		for i := round * perDeletion; i < (round+1)*perDeletion; i++ {
			testutil.Must(t, backend.Publish("sleep/cmd", fmt.Sprint(i), byte(1+i%2)))
		}
		if round == 1 {
			nodes[0].Kill()
			nodes[0].Start()
		}
		awaitDeletion(t, c, backend)
	}

	// The offsets count every message that the consumers of the topic have been offered.
	if first, end := extentOf(t, c, "sleep"); first != deletions*perDeletion || end != first {
		t.Errorf("the topic has got %d messages and lost %d, want %d for both", end, first, deletions*perDeletion)
	}
	device = mqtttest.Connect(t, nodes[0].TCP, hello)
	for i := range deletions * perDeletion {
		device.ReceiveMessage("sleep/cmd", fmt.Sprint(i), byte(1+i%2))
	}
	device.Ping()
	if log := nodes[0].Log() + nodes[1].Log(); strings.Contains(log, "messages expired from the log") {
		t.Errorf("a node has reported a loss:\n%s", log)
	}
}

// awaitDeletion keeps the commit log growing, and has the broker delete each of its files after
// 40 s, until all that was stored before the call is gone. fileReservedTime counts in hours, but
// brokers go by the modification time.
func awaitDeletion(t *testing.T, c *rocketmqtest.Cluster, filler *mqtttest.Async) {
	t.Helper()
	const retention = 40 * time.Second
	payload, expired := string(make([]byte, 128<<10)), time.Now().Add(-2*time.Hour)
	testutil.Must(t, filler.Publish("filler", payload, 1))
	_, end := extentOf(t, c, "filler")

	for deadline := time.Now().Add(4 * retention); ; time.Sleep(time.Second / 2) {
		if first, _ := extentOf(t, c, "filler"); first >= end {
			return
		} else if time.Now().After(deadline) {
			t.Fatalf("the broker has deleted only %d of %d messages", first, end)
		}

		testutil.Must(t, filler.Publish("filler", payload, 1))
		files, err := filepath.Glob(filepath.Join(c.Broker(0).StoreDir(), "commitlog", "*"))
		testutil.Must(t, err)
		for _, file := range files {
			if info, err := os.Stat(file); err == nil && time.Since(info.ModTime()) > retention {
				_ = os.Chtimes(file, expired, expired) // the file may be gone by now
			}
		}
	}
}

// extentOf returns the sums of the first offsets and of the ends of a topic's queues.
func extentOf(t *testing.T, c *rocketmqtest.Cluster, topic string) (first, end int64) {
	t.Helper()
	client, addr := admin(t, c), c.Broker(0).Addr
	defer client.Close()
	for queue := range int32(8) {
		from, err := client.MinOffset(t.Context(), addr, topic, queue)
		testutil.Must(t, err)
		to, err := client.MaxOffset(t.Context(), addr, topic, queue)
		testutil.Must(t, err)
		first, end = first+from, end+to
	}
	return first, end
}
