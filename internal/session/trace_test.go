package session

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/trace"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// newTracedBroker returns a broker that traces the messages matching r.
func newTracedBroker(t *testing.T, r trace.Rule) (*broker, *trace.Tracer) {
	t.Helper()
	b := newBroker(t)
	f := trace.New(time.Now, func(*trace.Step) {})
	b.m.opts.Tracer = f
	if _, err := f.Start(r); err != nil {
		t.Fatal(err)
	}
	return b, f
}

// stepsOf waits until the newest message has the given number of steps, and returns them sorted.
func stepsOf(t *testing.T, f *trace.Tracer, steps int) []string {
	t.Helper()
	var all []string
	for end := time.Now().Add(testutil.Timeout); len(all) < steps; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out with the steps %v", all)
		}
		all = nil
		for _, m := range f.Messages(1) {
			for _, s := range m.Steps {
				all = append(all, fmt.Sprintf("%s %s", s.Kind, s.Client))
			}
		}
	}
	slices.Sort(all)
	return all
}

// A trace records every step of a message, from its publisher to each subscriber, including why a
// subscriber did not receive it.
func TestTraceMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, f := newTracedBroker(t, trace.Rule{Filter: "f/#"})
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.subscribe("f/1", 1, func(s *mqtt.SubscribeFilter) { s.NoLocal = true })
		near, _ := b.connect(mqtt.V5, "near")
		near.subscribe("f/+", 1)
		slow, _ := b.connect(mqtt.V5, "slow", func(p *mqtt.Connect) { p.ReceiveMaximum = 1 })
		slow.subscribe("f/#", 1)
		for i := range 2 {
			pub.send("other", "not traced", 1)
			pub.send("f/1", fmt.Sprint(i), 1)
			near.ack(mqtt.PUBACK, near.wantPublish("f/1", fmt.Sprint(i), 1).PacketID)
		}
		want := []string{"acknowledged near", "excluded pub", "received pub", "sent near", "stored pub", "waits slow"}
		if got := stepsOf(t, f, len(want)); !slices.Equal(got, want) {
			t.Errorf("got steps %v, want %v", got, want)
		}
		if all := f.Messages(10); len(all) != 2 || all[0].Topic != "f/1" || all[0].From != "pub" || all[0].At.Offset <= all[1].At.Offset {
			t.Errorf("messages: %+v", all)
		}
	})
}

// Tracing a client records the messages that it publishes, their deliveries, and the reasons why
// its requests were refused.
func TestTraceClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, f := newTracedBroker(t, trace.Rule{Client: "pub"})
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribe("#", 0)
		pub.send("t", "x", 0)
		sub.wantPublish("t", "x", 0)
		var all []string
		for _, s := range f.Steps() {
			all = append(all, fmt.Sprintf("%s %s", s.Kind, s.Client))
		}
		slices.Sort(all)
		if want := []string{"received pub", "sent sub", "stored pub"}; !slices.Equal(all, want) {
			t.Errorf("got steps %v, want %v", all, want)
		}

		pub.subscribe("a/#/b", 1)
		steps := f.Steps()
		if last := steps[len(steps)-1]; last.Kind != trace.Refused ||
			last.Detail != "subscription refused: the topic filter is invalid, or its first level is reserved" {
			t.Errorf("the last step is %+v", last)
		}
		f.Stop("pub", "")
		pub.send("t", "x", 0)
		sub.wantPublish("t", "x", 0)
		if f.Enabled() || len(f.Steps()) != len(steps) {
			t.Errorf("steps were recorded after the trace was stopped: %v", f.Steps())
		}
	})
}
