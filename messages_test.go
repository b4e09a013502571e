package rocketmqtt_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func publish(t *testing.T, b *rocketmqtt.Broker, topic, payload string) {
	t.Helper()
	testutil.Must(t, b.Publish(t.Context(), rocketmqtt.Message{Topic: topic, Payload: []byte(payload), QoS: 1}))
}

// subscribe returns a channel. Receiving a message from it acknowledges the message.
func subscribe(ctx context.Context, t *testing.T, b *rocketmqtt.Broker, filter, name string) <-chan rocketmqtt.Message {
	t.Helper()
	messages := make(chan rocketmqtt.Message)
	testutil.Must(t, b.Subscribe(ctx, filter, name, func(ctx context.Context, m rocketmqtt.Message) error {
		select {
		case messages <- m:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}))
	return messages
}

func TestProgramAndClientsExchangeMessages(t *testing.T) {
	b := start(t, rocketmqtt.Options{})
	c := mqtttest.Connect(t, b.Addr(), mqtttest.Hello("device"))
	c.Subscribe("down", 2)
	c.PublishRetained("up/state", "on", 1)
	up := subscribe(t.Context(), t, b, "up/#", "")
	if m := testutil.Receive(t, up); m.Topic != "up/state" || string(m.Payload) != "on" || !m.Retain {
		t.Errorf("got %+v", m)
	}
	for qos := range byte(3) {
		c.Publish("up/value", "1", qos)
		m := testutil.Receive(t, up)
		m.Topic = "down"
		testutil.Must(t, b.Publish(t.Context(), m))
		c.ReceiveMessage("down", "1", qos)
	}
}

func TestHandlerGetsAMessageUntilItSucceeds(t *testing.T) {
	b := start(t, rocketmqtt.Options{})
	calls, script := make(chan string, 4), []string{"panic", "error", "", ""}
	testutil.Must(t, b.Subscribe(t.Context(), "t", "", func(_ context.Context, m rocketmqtt.Message) error {
		how := script[0]
		script = script[1:]
		calls <- string(m.Payload)
		clear(m.Payload)
		return decide(how)
	}))
	publish(t, b, "t", "a")
	publish(t, b, "t", "b")
	for _, want := range []string{"a", "a", "a", "b"} {
		if got := testutil.Receive(t, calls); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}

// Whatever the order of publishes, cancellations and restarts, no message is skipped. The backlog
// grows beyond the window and the memory of a subscription.
func TestDurableSubscriptionMissesNothing(t *testing.T) {
	random := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	o := rocketmqtt.Options{Dir: t.TempDir(), Set: map[string]string{"maxQueuedMessages": "10"}}
	b := start(t, o)
	sent, next := 0, 0
	send := func(n int) {
		for range n {
			publish(t, b, "t/"+strconv.Itoa(sent), strings.Repeat("x", random.IntN(40_000)))
			sent++
		}
	}
	for round := range 8 {
		ctx, cancel := context.WithCancel(t.Context())
		messages := subscribe(ctx, t, b, "t/+", "worker")
		send(30 + random.IntN(30))
		until := next + random.IntN(20)
		if round == 7 {
			until = sent
		}
		for next < until {
			got, _ := strconv.Atoi(testutil.Receive(t, messages).Topic[2:])
			if got > next {
				t.Fatalf("got message %d before message %d", got, next)
			}
			next = max(next, got+1)
		}
		if random.IntN(3) == 0 {
			testutil.Must(t, b.Close())
			b = start(t, o)
		}
		cancel()
		send(random.IntN(20))
	}
}

func TestHandlerMayCloseTheBroker(t *testing.T) {
	o := rocketmqtt.Options{Dir: t.TempDir()}
	b, closed := start(t, o), make(chan error)
	testutil.Must(t, b.Subscribe(t.Context(), "t", "worker", func(context.Context, rocketmqtt.Message) error {
		closed <- b.Close()
		return nil
	}))
	publish(t, b, "t", "stop")
	testutil.Must(t, testutil.Receive(t, closed))
	if m := testutil.Receive(t, subscribe(t.Context(), t, start(t, o), "t", "worker")); string(m.Payload) != "stop" {
		t.Errorf("got %+v", m)
	}
}

func TestMessagesRejectBadInput(t *testing.T) {
	b, ctx := start(t, rocketmqtt.Options{Set: map[string]string{"maxPacketSizeInByte": "1MB"}}), t.Context()
	ignore := func(context.Context, rocketmqtt.Message) error { return nil }
	testutil.Must(t, b.Subscribe(ctx, "t", "taken", ignore))
	expectConnack(t, b, mqtttest.Hello("$bridge/go/taken"), mqtt.NotAuthorized)
	refuses := func(err error, want string) {
		t.Helper()
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	refuses(b.Subscribe(ctx, "t", "taken", ignore), "has this name")
	refuses(b.Subscribe(ctx, "t", "a/b", ignore), "invalid durable name")
	refuses(b.Subscribe(ctx, "t", "", nil), "handler")
	refuses(b.Subscribe(ctx, "$share/g/t", "", ignore), "shared")
	for _, filter := range []string{"", "#/t", "a\x00", "\xff", strings.Repeat("t", 1<<16)} {
		refuses(b.Subscribe(ctx, filter, "", ignore), "invalid topic filter")
		refuses(b.Publish(ctx, rocketmqtt.Message{Topic: filter}), "invalid topic name")
	}
	refuses(b.Publish(ctx, rocketmqtt.Message{Topic: "t", QoS: 3}), "QoS")
	refuses(b.Publish(ctx, rocketmqtt.Message{Topic: "t", Payload: make([]byte, 5<<20)}), "maxPacketSizeInByte")
	testutil.Must(t, b.Close())
	refuses(b.Publish(ctx, rocketmqtt.Message{Topic: "t", Retain: true}), "stopped")
	refuses(b.Subscribe(ctx, "t", "", ignore), "stopped")
}
