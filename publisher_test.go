package rocketmqtt_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/rocketmqtt/rocketmqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A new field would break the programs that convert a Message, or write it without field names.
var _ = rocketmqtt.Message(struct {
	Topic   string
	Payload []byte
	QoS     byte
	Retain  bool
}{})

func TestHandlerLearnsThePublisher(t *testing.T) {
	b := start(t, rocketmqtt.Options{Authenticate: func(context.Context, rocketmqtt.Client, []byte) error { return nil }})
	hello := mqtttest.Hello("pump")
	hello.HasUsername, hello.Username = true, []byte("ann")
	hello.HasWill, hello.Will.Topic, hello.Will.Payload = true, []byte("t"), []byte("will")
	c := mqtttest.Connect(t, b.Addr(), hello)
	c.PublishRetained("t", "retained", 1)
	got := make(chan string, 10)
	testutil.Must(t, b.Subscribe(t.Context(), "t", "", func(ctx context.Context, m rocketmqtt.Message) error {
		p, ok := rocketmqtt.PublisherFromContext(ctx)
		got <- fmt.Sprintf("%s %v %v", m.Payload, p, ok)
		return nil
	}))
	expect := func(want string) {
		t.Helper()
		if line := testutil.Receive(t, got); line != want {
			t.Errorf("got %q, want %q", line, want)
		}
	}
	expect("retained {pump ann} true")
	for qos := range byte(3) {
		c.Publish("t", "live", qos)
		expect("live {pump ann} true")
	}
	c.Drop()
	expect("will {pump ann} true")
	publish(t, b, "t", "own")
	expect("own { } false")
}
