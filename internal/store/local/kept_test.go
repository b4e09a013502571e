package local_test

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A rewind skips whatever lies before the result of At.
func TestSearchFindsKeptMessageInFlight(t *testing.T) {
	onDevice(t, 1<<30, local.Options{RetentionTime: time.Minute}, func(d *device) {
		subscribeOffline(d.T, d.Store, "away", "t")
		sent, err := publish(d.Store, &store.Message{Topic: "t", QoS: 1, Payload: []byte("unacknowledged")})
		testutil.Must(d.T, err)
		d.send("t", 1)
		testutil.Must(d.T, change(d.Store, &store.Change{
			Kind: store.Detach, Client: "away", Expiry: 1 << 20,
			Cursor: []store.Position{{Offset: d.Next(0)}}, Inflight: []store.Inflight{{PacketID: 1, QoS: 1, At: sent}},
		}))
		d.pass(5 * time.Minute)
		search := func() {
			d.Helper()
			offset, err := d.At(0, 1)
			testutil.Must(d.T, err)
			if got := readAll(d.T, d.Store, store.Position{Offset: offset}, "t"); len(got) != 1 || got[0] != "unacknowledged" {
				d.Fatalf("read %.20q from offset %d, want only the message at %d", got, offset, sent.Offset)
			}
		}
		search()
		testutil.Must(d.T, d.RaiseFloor())
		d.crash()
		search()
	})
}

func TestSearchSkipsOlderKeptMessages(t *testing.T) {
	onDevice(t, 1<<30, local.Options{RetentionTime: time.Minute}, func(d *device) {
		subscribeOffline(d.T, d.Store, "away", "t")
		const count, interval = 7, 10 * time.Second
		began := time.Now()
		for i := range count {
			d.send("t", 1)
			d.send("unwanted", i%3)
			d.pass(interval)
		}
		d.pass(5 * time.Minute)
		for i := range count + 1 {
			offset, err := d.At(0, began.Add(time.Duration(i)*interval).UnixMilli())
			testutil.Must(d.T, err)
			if got := len(readAll(d.T, d.Store, store.Position{Offset: offset}, "t")); got != count-i {
				d.Errorf("read %d messages from the time of message %d, want %d", got, i, count-i)
			}
		}
	})
}
