//go:build long

package rocketmq

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
)

// A flood stores exactly the messages that it was given, each with a unique ID, whether it sends
// them singly or in batches.
func TestFloodStoresItsMessages(t *testing.T) {
	rocketmqtest.Need(t, Version)
	c, err := Start(t.TempDir(), false, false)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	}()
	want := Small(256)
	for i := range want {
		want[i].before = append([]byte("TAGS\x01MQTT_COMMON\x02extData\x01{\"qosLevel\":\"1\"}\x02"), want[i].before...)
		want[i].after = fmt.Appendf(want[i].after, "originMqttTopic\x01t/%d\x02", i)
	}
	found := 0
	for _, size := range []int{1, 4} {
		if _, err := c.Flood(Flood{MaxInFlight: 2, Batch: size, Messages: want, Measure: time.Millisecond}); err != nil {
			t.Fatal(err)
		}
		found = checkStored(t, c, want, found+2*size)
	}
}

// checkStored checks that the queues contain at least minCount messages, all of which are among the
// expected ones. It returns the number of messages found.
func checkStored(t *testing.T, c *Cluster, want []Message, minCount int) (found int) {
	t.Helper()
	client, err := c.client()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := c.Settle(); err != nil {
		t.Fatal(err)
	}
	ids := map[string]bool{}
	for queue := range int32(Queues) {
		stored, err := c.stored(context.Background(), client, queue)
		if err != nil {
			t.Fatal(err)
		}
		for i := range stored {
			got := asSent(&stored[i])
			id, _ := message.Property(stored[i].Properties, idProperty)
			ids[string(id)] = true
			if !equal(got, want[queue]) || len(id) != idBytes {
				t.Fatalf("queue %d: %q, want %+v", queue, stored[i].Properties, want[queue])
			}
		}
		found += len(stored)
	}
	if len(ids) != found || found < minCount {
		t.Errorf("got %d messages with %d distinct IDs, want at least %d, all distinct", found, len(ids), minCount)
	}
	return found
}

// equal reports whether two messages are the same, ignoring the order of their properties.
func equal(a, b Message) bool {
	return a.queue == b.queue && string(a.body) == string(b.body) && maps.Equal(properties(a), properties(b))
}

func properties(m Message) map[string]string {
	all := map[string]string{}
	props := m.appendProperties(nil, []byte("id"))
	for name, value, rest, ok := message.Next(props); ok; name, value, rest, ok = message.Next(rest) {
		all[string(name)] = string(value)
	}
	return all
}
