package server

import (
	"bytes"
	"io"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// What a loop is writing at the moment does not wait for the client: a client that reads all it is sent is not full, however long the
// loop is kept from noting that the kernel took it.
func TestFullCountsWhatWaits(t *testing.T) {
	const size, high = 1000, 64 << 10
	h := start(t, Options{HighWater: high, LowWater: 1 << 10}, nil)
	client, r := h.connect()
	c := r.conn.(*conn)
	testutil.Eventually(t, "the loop that wrote CONNACK is done, and this test is the next one", func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.wantWriterLocked()
	})

	packet := frame(mqtt.PUBLISH, 0, make([]byte, size))
	sent := 0
	queue := func() { // almost as much as may wait
		for n := 0; n+len(packet) < high; n += len(packet) {
			r.conn.SendPublish(packet, nil)
			sent += len(packet)
		}
	}
	queue()
	op := newWriteOp()
	if !c.gatherOutput(&op) {
		t.Fatal("dead")
	}
	n, _, err := c.writeAttached(&op)
	testutil.Must(t, err)
	got := make([]byte, n)
	if _, err := io.ReadFull(client, got); err != nil {
		t.Fatal(err)
	}
	queue()
	if r.conn.Full() {
		t.Error("full, with less than HighWater that waits")
	}
	r.conn.SendPublish(packet, nil)
	r.conn.SendPublish(packet, nil)
	sent += 2 * len(packet)
	if !r.conn.Full() {
		t.Error("not full, with more than HighWater that waits")
	}
	if c.settle(n, nil) {
		c.startWriter()
	}
	rest := make([]byte, sent-len(got))
	if _, err := io.ReadFull(client, rest); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(append(got, rest...), bytes.Repeat(packet, sent/len(packet))) {
		t.Error("damaged")
	}
}
